"""Drills: inject a real fault, let the agents or a simple script fix it, and measure the result."""

from engine._compat.import_hook import offering

__getattr__ = offering("chaos.drill.run")
