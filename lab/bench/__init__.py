"""Benchmarks for ``main.py bench``. Each result is compared with an alternative or a target."""
