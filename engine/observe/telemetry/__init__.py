"""Telemetry ingestion: sources, parsers, and the sliding windows that the agents query."""
