"""Chaos engineering: the demo fleet, the faults injected into it, and the drills."""
