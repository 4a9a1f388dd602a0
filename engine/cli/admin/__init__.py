"""The ``admin`` commands."""
