"""The ``change`` commands."""
