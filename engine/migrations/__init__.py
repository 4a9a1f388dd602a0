"""One-time conversions of what earlier releases have stored."""
