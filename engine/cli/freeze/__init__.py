"""The ``freeze`` command."""
