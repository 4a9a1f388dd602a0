"""The ``policy`` commands."""
