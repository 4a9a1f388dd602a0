"""Observers that read the current release, configuration and other parts of services."""
