"""The ``maintenance`` commands."""
