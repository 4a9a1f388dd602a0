"""The benchmark, simulation and evaluation commands of ``main.py``, one module each."""
