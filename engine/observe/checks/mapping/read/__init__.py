"""Reads the sockets, settings and containers from which the map is built."""
