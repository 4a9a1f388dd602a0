"""Converts what earlier releases stored: settings, command lines, snapshots and texts.

No other package knows a former spelling. ``docs/reference/stored-data.md`` lists what is converted.
"""
