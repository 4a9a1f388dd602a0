"""The name by which users run this copy of the program."""

import os
from pathlib import Path

INSTALLED = (Path(__file__).resolve().parents[2] / "__init__.py").exists()
"""Whether this copy was installed from a wheel. Only then is the whole tree one package."""
PACKAGE = "incident-commander"
"""The name of the package and of its installed command."""
_DEPLOYMENT = os.environ.get("IC_ENVIRONMENT", "")
_IN_CHECKOUT = os.environ.get("INCIDENT_COMMANDER_COMMAND") or "main.py"
"""The Makefile sets this variable, because its users have not typed a command that they could repeat."""
COMMAND = PACKAGE if INSTALLED or _DEPLOYMENT else _IN_CHECKOUT
"""The command that messages tell the user to run."""
CONSOLE_COMMAND = f"{COMMAND} deploy screens {_DEPLOYMENT}" if _DEPLOYMENT else f"{COMMAND} console"
"""The command that opens this engine's console. On AWS, that needs a tunnel."""
