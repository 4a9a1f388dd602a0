"""Keeps the map of this machine current, and checks the external dependencies on it."""
