"""The ``serve`` commands."""
