"""Direct, read-only checks of real traffic, the host and the data stores.

A collector reads one subject, and a pure function turns the readings into findings. ``model``
defines the types, ``registry`` lists all checks, and ``runner`` runs the collectors on a schedule.
"""
