"""Those who are told, on loopback: small services that keep the rules of the real ones.

``python -m tests.receivers`` starts them all, for a rehearsal (``docs/how-to/notifications.md``).
"""
