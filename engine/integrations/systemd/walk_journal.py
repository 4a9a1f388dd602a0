"""Reads the end of the journal for a walk."""

import errno
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec

from engine.walk.read.platforms import MAX_LINES, query_tool

_NO_JOURNAL = re.compile(rb"No journal files|not seeing messages")


class JournalLine(NamedTuple):
    """One line of a message in the journal."""

    unit: str
    at_s: float
    text: str


def read_journal(matches: Sequence[str], limit: int = MAX_LINES) -> list[JournalLine]:
    """Return the last lines of the journal that match.

    Raises:
        OSError: There is no journal, or this user cannot read it.
    """
    fields = "--output-fields=MESSAGE,_SYSTEMD_UNIT,_SYSTEMD_USER_UNIT"
    options = ("--no-pager", "--all", "--output=json", fields, f"--lines={limit}")
    found: list[JournalLine] = []
    done = query_tool("journalctl", *options, *matches)
    if not done.stdout and (done.returncode or _NO_JOURNAL.search(done.stderr)):
        reason = done.stderr.decode(errors="replace").partition("\n")[0].rstrip(".")
        raise OSError(errno.EIO, reason[:100] or "journalctl has failed")
    for row in done.stdout.splitlines():
        with suppress(msgspec.DecodeError, ValueError, TypeError, KeyError):
            entry = msgspec.json.decode(row)
            message, at_s = entry.get("MESSAGE") or "", int(entry["__REALTIME_TIMESTAMP"]) / 1e6
            # The journal gives a message with control characters as a list of bytes.
            text = message if isinstance(message, str) else bytes(message).decode(errors="replace")
            # Any user can give a unit the name of one of the system's.
            own = entry.get("_SYSTEMD_USER_UNIT")
            unit = f"user/{own}" if own else str(entry.get("_SYSTEMD_UNIT"))
            found += (JournalLine(unit, at_s, it) for it in text.splitlines())
    return found
