"""Reads the end of the journal for walks and scheduled jobs."""

import errno
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec

from engine.observe.walk.read.platforms import MAX_LINES, query_tool

_NO_JOURNAL = re.compile(rb"No journal files|not seeing messages")


class JournalLine(NamedTuple):
    """One line of a message in the journal."""

    unit: str
    at_s: float
    text: str


class JournalEntry(NamedTuple):
    """One message in the journal."""

    at_s: float
    text: str
    fields: dict[str, str]


def read_journal(matches: Sequence[str], limit: int = MAX_LINES) -> list[JournalLine]:
    """Return the last lines of the journal that match, or raise the error of ``journal_entries``."""
    found: list[JournalLine] = []
    for at_s, text, fields in journal_entries(
        matches, ("_SYSTEMD_UNIT", "_SYSTEMD_USER_UNIT"), limit
    ):
        # Any user can give a unit the name of one of the system's.
        own = fields.get("_SYSTEMD_USER_UNIT")
        unit = f"user/{own}" if own else str(fields.get("_SYSTEMD_UNIT"))
        found += (JournalLine(unit, at_s, it) for it in text.splitlines())
    return found


def journal_entries(
    matches: Sequence[str], names: Sequence[str], limit: int = MAX_LINES
) -> list[JournalEntry]:
    """Return the last messages that match, with the fields in ``names``.

    Raises:
        OSError: There is no journal, or this user cannot read it.
    """
    fields = ",".join(("--output-fields=MESSAGE", *names))
    options = ("--no-pager", "--all", "--output=json", fields, f"--lines={limit}")
    found: list[JournalEntry] = []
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
            found.append(
                JournalEntry(at_s, text, {it: str(entry[it]) for it in names if it in entry})
            )
    return found
