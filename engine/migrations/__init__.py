"""Converts what earlier releases stored: settings, command lines, snapshots and texts.

``docs/reference/stored-data.md`` lists what is converted.
"""
