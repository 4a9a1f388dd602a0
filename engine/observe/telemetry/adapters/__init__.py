"""Adapters that convert between external telemetry protocols and internal records."""
