"""The ``connect`` command."""
