"""The notifier: decides which notifications are due and delivers them (``docs/how-to/notifications.md``)."""
