"""Fake notification services on loopback that enforce the rules of the real ones.

``python -m tests.receivers`` starts them all for a trial run (``docs/how-to/notifications.md``).
"""
