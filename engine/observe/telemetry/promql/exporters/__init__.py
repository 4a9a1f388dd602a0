"""Conversion of exporters' metrics into the readings that the direct checks evaluate."""
