"""Snapshots of a real cluster with one injected fault each, and of the healthy cluster."""
