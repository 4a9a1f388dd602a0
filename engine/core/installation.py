"""The name by which users run this copy of the program."""

from pathlib import Path

__all__ = ["COMMAND", "INSTALLED", "PACKAGE"]

INSTALLED = (Path(__file__).resolve().parents[2] / "__init__.py").exists()
"""Whether this copy was installed from a wheel. Only then is the whole tree one package."""
PACKAGE = "incident-commander"
"""The name of the package and of its installed command."""
COMMAND = PACKAGE if INSTALLED else "main.py"
"""The command that messages tell the user to run."""
