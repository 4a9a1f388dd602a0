"""The ``incident`` commands."""
