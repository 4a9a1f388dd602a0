"""Measures a service before and after a change, and judges the change by these readings."""
