"""The program's name as its user calls it, in all that it says.

The code says ``main.py``. In an installed copy nobody can call that, so there it is replaced where
it leaves the process: in every line on standard output and standard error.
"""

import io
import re
import sys
from collections.abc import Iterable
from typing import TextIO

from engine import VERSION
from engine.installation import INSTALLED, NAME, PACKAGE

__all__ = ["INSTALLED", "NAME", "PACKAGE", "VERSION", "Renaming", "rename_output", "unsuitable"]

ANYWHERE = frozenset(
    {
        *("ask", "console", "doctor", "freeze", "incident", "models", "operator", "pause"),
        *("policy", "report", "resume", "runbook", "thaw", "trust", "verify", "window"),
    }
)
"""The commands for people, who may sit at a Mac or at Windows; all others work beside the services."""


class Renaming(io.TextIOWrapper):
    """A text stream in which ``main.py COMMAND`` gets the program's other name."""

    def __init__(self, stream: TextIO, name: str, commands: Iterable[str]) -> None:
        """Write to what ``stream`` writes to, in the same way."""
        super().__init__(
            stream.buffer,
            encoding=stream.encoding,
            errors=stream.errors,
            line_buffering=stream.isatty(),
        )
        self._name = name
        words = "|".join(map(re.escape, commands))
        self._call = re.compile(rf"(?<![\w./-])main\.py(?=\s+(?:--[a-z]|(?:{words})\b))")

    def write(self, text: str) -> int:
        """Write ``text``; how long it was."""
        super().write(self._call.sub(self._name, text))
        return len(text)


def rename_output(commands: Iterable[str]) -> None:
    """Have this process name the program as it is called here, in letters that every reader can have."""
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            stream.reconfigure(encoding="utf-8")  # A pipe would get those of one country.
    if not INSTALLED:
        return
    names = tuple(commands)
    sys.stdout = Renaming(sys.stdout, NAME, names)
    sys.stderr = Renaming(sys.stderr, NAME, names)


def unsuitable(platform: str, version: tuple[int, int], command: str | None = "up") -> str:
    """Why ``command`` cannot run on this platform and Python, with the remedy; empty if it can."""
    if platform != "linux" and command is not None and command not in ANYWHERE:
        here = {"darwin": "macOS", "win32": "Windows"}.get(platform, platform)
        return (
            f"this needs Linux, and here is {here}: run it on a server or in a container, "
            "and look at it from here: main.py console --connect"
        )
    if not (3, 11) <= version < (3, 15):
        found = ".".join(map(str, version))
        return f"this needs Python 3.11 to 3.14, and here is {found}: run it with one of these"
    return ""
