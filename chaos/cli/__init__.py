"""The ``main.py up`` command and the helpers that it shares with ``main.py drill``."""
