"""Benchmarks, simulators and evaluation tools. Production code never imports this package."""

from engine._compat.import_hook import install

install()
