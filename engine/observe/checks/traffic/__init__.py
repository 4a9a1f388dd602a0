"""Checks of real traffic, read from access logs."""
