"""The program's name, its output encoding and the platforms that it supports."""

import sys

from engine.core.installation import COMMAND

NAME = COMMAND
PORTABLE_COMMANDS = frozenset(
    {
        *("ask", "console", "doctor", "fleet", "freeze", "incident", "maintenance", "policy"),
        *("unfreeze", "window", "admin llm-usage", "admin verify"),
        *("access accept", "access add-device", "access authorize", "access enrol"),
        *("access forget", "access invite", "access list", "access revoke"),
    }
)
"""The commands and groups that also work on macOS and Windows. All others need Linux."""


def is_portable(command: str) -> bool:
    """Check whether the command with this name works on macOS and Windows."""
    return command in PORTABLE_COMMANDS or command.partition(" ")[0] in PORTABLE_COMMANDS


def use_utf8_output() -> None:
    """Switch standard output and error to UTF-8 on Windows, where a pipe uses the locale's code page."""
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            stream.reconfigure(encoding="utf-8")


def platform_error(platform: str, command: str | None = "demo") -> str:
    """Return why ``command`` cannot run on this platform, or "" if it can."""
    if platform != "linux" and command is not None and not is_portable(command):
        here = {"darwin": "macOS", "win32": "Windows"}.get(platform, platform)
        return (
            f"this command needs Linux, but this machine runs {here}. Run it on a server "
            f"or in a container, and connect from here with: {COMMAND} console --connect"
        )
    return ""
