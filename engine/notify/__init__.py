"""The notifier: decides which notifications are due and delivers them (``docs/telling.md``)."""
