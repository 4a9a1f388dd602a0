"""Synthetic clusters with one cause each, built from the parts in ``tests/reported_clusters``."""
