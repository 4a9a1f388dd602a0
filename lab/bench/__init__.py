"""Benchmarks for ``lab bench``. Each result is compared with an alternative or a target."""
