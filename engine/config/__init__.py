"""The settings file, its reloading, and the discovery that writes it."""
