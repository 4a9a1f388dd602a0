"""The program's name, its output encoding and the platforms that it supports.

``ProgramNameRewriter`` and ``rename_output`` remain only because they were released. The program does
not use them: its messages contain ``engine.core.installation.COMMAND``.
"""

import io
import re
import sys
from collections.abc import Iterable
from typing import TextIO

from engine import VERSION
from engine.core.installation import COMMAND, INSTALLED, PACKAGE

__all__ = [
    "INSTALLED",
    "NAME",
    "PACKAGE",
    "VERSION",
    "ProgramNameRewriter",
    "platform_error",
    "rename_output",
    "use_utf8_output",
]

NAME = COMMAND
PORTABLE_COMMANDS = frozenset(
    {
        *("ask", "console", "doctor", "freeze", "incident", "models", "operator", "pause"),
        *("policy", "report", "resume", "runbook", "thaw", "trust", "verify", "window"),
        *("access", "fleet"),
    }
)
"""Client commands that also work on macOS and Windows, by their released names. All others need Linux."""


class ProgramNameRewriter(io.TextIOWrapper):
    """A text stream that replaces ``main.py`` in printed commands with the installed program's name."""

    def __init__(self, stream: TextIO, name: str, commands: Iterable[str]) -> None:
        """Wrap the buffer of ``stream``, with the same encoding and error handling."""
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
        """Write ``text`` with ``main.py`` replaced by the program's name, and return the original length."""
        super().write(self._call.sub(self._name, text))
        return len(text)


def use_utf8_output() -> None:
    """Switch standard output and error to UTF-8 on Windows, where a pipe uses the locale's code page."""
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            stream.reconfigure(encoding="utf-8")


def rename_output(commands: Iterable[str]) -> None:
    """Make standard output and error print the installed program's name instead of ``main.py``.

    On Windows, also switch both streams to UTF-8.
    """
    use_utf8_output()
    if not INSTALLED:
        return
    names = tuple(commands)
    sys.stdout = ProgramNameRewriter(sys.stdout, NAME, names)
    sys.stderr = ProgramNameRewriter(sys.stderr, NAME, names)


def platform_error(platform: str, command: str | None = "up") -> str:
    """Return why ``command`` cannot run on this platform, or "" if it can."""
    if platform != "linux" and command is not None and command not in PORTABLE_COMMANDS:
        here = {"darwin": "macOS", "win32": "Windows"}.get(platform, platform)
        return (
            f"this command needs Linux, but this machine runs {here}. Run it on a server "
            f"or in a container, and connect from here with: {COMMAND} console --connect"
        )
    return ""
