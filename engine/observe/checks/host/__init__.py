"""Checks of the host and its containers."""
