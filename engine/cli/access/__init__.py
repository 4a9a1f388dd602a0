"""The ``access`` commands."""
