"""Benchmarks, simulators and evaluation tools. Production code never imports this package."""
