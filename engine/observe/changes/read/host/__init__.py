"""The observers of services that run on this machine without a container."""
