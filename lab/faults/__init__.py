"""The seeded fault generator for the reference fleets, and its scoring of ``inspect``."""
