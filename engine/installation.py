"""The name by which users run this copy of the program."""

from pathlib import Path

__all__ = ["INSTALLED", "NAME", "PACKAGE"]

INSTALLED = (Path(__file__).resolve().parents[1] / "__init__.py").exists()
"""Whether this is a wheel's copy: only there the whole tree is a package."""
PACKAGE = "incident-commander"
"""By this name it is installed, and then called."""
NAME = PACKAGE if INSTALLED else "main.py"
