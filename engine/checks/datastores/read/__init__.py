"""Shells that find data stores, connect to them and read their state."""
