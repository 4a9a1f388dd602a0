"""The terminal console: text rendering (``draw``), a widget that displays lines, and the app."""
