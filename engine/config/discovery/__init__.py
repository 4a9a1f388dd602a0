"""Read-only discovery of running services, by querying their orchestrators."""
