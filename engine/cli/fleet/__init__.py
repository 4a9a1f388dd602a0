"""The ``fleet`` commands."""
