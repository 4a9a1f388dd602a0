"""The ``node`` commands."""
