"""Reads machines and receives telemetry: the map, checks, changes and failing requests."""
