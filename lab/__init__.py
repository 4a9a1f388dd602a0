"""Benchmarks, simulators and evaluation tools. Production code never imports this package."""

from engine.former_names import install

install()
