"""Probes of the sites on the map, and of the services that speak other protocols."""
