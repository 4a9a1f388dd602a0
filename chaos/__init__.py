"""Chaos engineering: the demo fleet, the faults injected into it, and the drills."""

from engine._compat.import_hook import install

install()
