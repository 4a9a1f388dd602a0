"""Reads the warnings that systemd has logged about timers, and about units that it cannot load."""

import re
from collections.abc import Iterator, Sequence

from engine.integrations.systemd.timers import Unit, UnitWarning
from engine.integrations.systemd.walk_journal import JournalEntry, journal_entries
from engine.observe.host import files

MAX_WARNINGS, MAX_UNIT_BYTES = 400, 64 << 10
_MANAGER = ("_PID=1", "+", "_TRANSPORT=kernel", "SYSLOG_PID=1")
"""At boot, systemd loads the units before the journal runs, and logs through the kernel."""
_SUBJECT = re.compile(r"([^\s:]+)(?::(\d{1,6}))?: ")
"""A unit, or a file with the number of a line."""


def read_warnings(units: Sequence[Unit]) -> list[UnitWarning]:
    """Return the distinct warnings about ``units`` since their files were changed, oldest first."""
    subjects = [name for unit in units for name in (unit.get("Id", ""), *_files_of(unit)) if name]
    if not subjects:
        return []
    pattern = f"--grep=^({'|'.join(map(re.escape, subjects))}):"
    try:
        entries = journal_entries(
            ("--boot", "--priority=warning", pattern, *_MANAGER), (), MAX_WARNINGS
        )
    except OSError:  # journalctl also fails if nothing matches.
        return []
    entries.sort(key=lambda entry: entry.at_s)
    return list(dict.fromkeys(it for unit in units for it in _warnings_of(unit, entries)))


def _files_of(unit: Unit) -> list[str]:
    return [*unit.get("FragmentPath", "").split(), *unit.get("DropInPaths", "").split()]


def _warnings_of(unit: Unit, entries: Sequence[JournalEntry]) -> Iterator[UnitWarning]:
    name = unit.get("Id", "")
    changed_s = {
        path: at.st_mtime for path in _files_of(unit) if (at := files.status_or_none(path))
    }
    changed_s[name] = max(changed_s.values(), default=0)
    for entry in entries:
        subject = _SUBJECT.match(entry.text)
        if subject and subject[1] in changed_s and entry.at_s >= changed_s[subject[1]]:
            yield UnitWarning(name, entry.text, _line(subject[1], int(subject[2] or 0)))


def _line(path: str, number: int) -> str:
    lines = (files.regular_text(path, MAX_UNIT_BYTES) or "").split("\n") if number else []
    return "".join(lines[number - 1 : number])
