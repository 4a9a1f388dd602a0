"""Installs the engine or a node as a service, starts it and removes it."""
