"""Queries on what one agent's telemetry shows. Detection, diagnosis and verification share them."""
