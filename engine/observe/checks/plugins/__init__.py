"""Checks that users add as Nagios plugins."""
