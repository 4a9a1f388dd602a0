"""The ``demo`` command and the helpers that it shares with ``lab drill``."""
