"""Keeps the map of this machine current, and tests the external dependencies on it."""
