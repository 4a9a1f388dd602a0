"""The notifier process."""
