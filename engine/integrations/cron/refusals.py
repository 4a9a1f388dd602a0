"""Keeps what cron has logged about the tables and the starts that it refused. No I/O.

cron has only a few routine messages, so every other one counts, whatever its words are.
"""

import posixpath
import re
from collections import deque
from typing import NamedTuple

from engine.observe.work.model import MAX_JOBS, MAX_RUNS, START_GRACE_MS

MAIN_TABLE = "/etc/crontab"
SAME_LOAD_MS = 2_000
"""The messages about one attempt to load a table come within this time."""
_EVENT = re.compile(r"\((\S+)\) (\w+)")
_ROUTINE = frozenset({"CMD", "CMDEND", "CMDOUT", "END", "INFO", "MAIL", "RELOAD", "STARTUP"})
_DAEMON_TAG, _SYSTEM_TAG = "CRON", "*system*"
_SYSTEM_TABLE = re.compile(r"/etc/(?:crontab\b|cron\.d/[^\s()]+)")
_USER_TABLE = re.compile(
    r"(?:crontab for user |crontabs/|/var/spool/cron/(?:tabs/)?)([\w.@-]+)\)?$"
)


class CronMessage(NamedTuple):
    """One line of cron's log."""

    at_ms: int
    pid: int
    text: str


class TableRefusal(NamedTuple):
    """The daemon's first message about its last attempt to load a table."""

    message: CronMessage
    is_whole: bool
    """False if the daemon has left out only one line, as cronie does."""


class Refusals:
    """The refusals of one daemon and of the processes that it forks for its jobs."""

    def __init__(self, daemon_pid: int = 0) -> None:
        self.daemon_pid = daemon_pid
        self._tables: dict[str, TableRefusal] = {}
        """By the path of a system table, or by the name of a user."""
        self._starts = deque[CronMessage](maxlen=MAX_RUNS)

    def add(self, message: CronMessage) -> None:
        """Take a message that belongs to no run. Messages may be repeated in their order."""
        tag, event = _tag_and_event(message.text)
        if message.pid != self.daemon_pid:
            if event not in _ROUTINE:
                self._starts.append(message)
        elif event == "RELOAD":
            self._tables.pop(_table_in(message.text, tag), None)
        elif event not in _ROUTINE and (table := _table_in(message.text, tag)):
            known = self._tables.pop(table, None)
            if known and abs(message.at_ms - known.message.at_ms) < SAME_LOAD_MS:
                message = known.message
            self._tables[table] = TableRefusal(message, is_whole=tag != _DAEMON_TAG)
            if len(self._tables) > MAX_JOBS:
                del self._tables[next(iter(self._tables))]

    def of_table(self, path: str, edited_ms: int) -> TableRefusal | None:
        """Return why the daemon has refused a table, unless that has been edited or loaded since."""
        found = self._tables.get(path if path.startswith("/etc/") else posixpath.basename(path))
        # Syslog's times may have whole seconds.
        return found if found and found.message.at_ms >= edited_ms // 1_000 * 1_000 else None

    def of_start(self, user: str, due_ms: int) -> CronMessage | None:
        """Return what a forked process has logged instead of the start of a user's job."""
        for message in reversed(self._starts):
            is_own = _tag_and_event(message.text)[0] in ("", _DAEMON_TAG, user)
            if is_own and 0 <= message.at_ms - due_ms < START_GRACE_MS:
                return message
        return None


def _tag_and_event(text: str) -> tuple[str, str]:
    """Split a message of the form ``(TAG) EVENT (DETAIL)``. Both are empty for any other."""
    found = _EVENT.match(text)
    return (found[1], found[2].upper()) if found else ("", "")


def _table_in(text: str, tag: str) -> str:
    if path := _SYSTEM_TABLE.search(text):
        return path[0]
    if tag.startswith(_SYSTEM_TAG):
        name = tag.removeprefix(_SYSTEM_TAG)
        return f"/etc/cron.d/{name}" if name else MAIN_TABLE
    if user := _USER_TABLE.search(text):
        return user[1]
    return "" if tag == _DAEMON_TAG else tag
