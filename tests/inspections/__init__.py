"""Recorded inspections of the reference fleets, and the conclusions that a replay must reach."""
