"""Benchmarks for ``main.py bench``. Each result is compared with a peer or a limit."""
