"""Follows the logs of many units with one ``journalctl`` process."""

import re
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial

from engine.core.clock import Clock
from engine.integrations.systemd.logs import journalctl, recent_journal_line
from engine.observe.telemetry.log_commands import MAX_WAITING, CommandLog, LogOpener

_UNIT = re.compile(rb'"_?(?:SYSTEMD_)?(?:USER_)?UNIT":"([^"]+)"')
"""Matches journald's unit fields only, because quotes inside a message are escaped."""


class JournalFollower:
    """One ``journalctl`` process for many units, whose lines are split by journald's unit fields."""

    def __init__(
        self,
        units: Sequence[str],
        clock: Clock,
        *,
        user: bool = False,
        opened: LogOpener | None = None,
        uid: int | None = None,
    ) -> None:
        """Follow ``units``. If another process runs ``journalctl``, ``opened`` opens its output."""
        self.command = CommandLog(journalctl(units, user=user, uid=uid), clock, opened)
        self._by_unit: dict[str, deque[bytes]] = {unit: deque(maxlen=MAX_WAITING) for unit in units}

    def of(self, unit: str) -> list[bytes]:
        """Return the lines of ``unit`` received since the last call."""
        for line in self.command.poll():
            # systemd's messages about a unit name two units: its own and the subject.
            named = {name.decode(errors="replace") for name in _UNIT.findall(line)}
            for name in named & self._by_unit.keys():
                self._by_unit[name].append(line)
        found = list(self._by_unit[unit])
        self._by_unit[unit].clear()
        return found


class JournalUnit:
    """The line source for one unit of a shared journal."""

    def __init__(self, journal: JournalFollower, unit: str) -> None:
        self._journal = journal
        self._unit = unit

    @property
    def problem(self) -> str:
        """Why ``journalctl`` is not running, or an empty string."""
        return self._journal.command.problem

    @property
    def lost(self) -> int:
        """Number of lines of all units that were too long or overflowed the buffer."""
        return self._journal.command.lost

    def poll(self) -> list[bytes]:
        """Return the complete lines received since the last poll."""
        return self._journal.of(self._unit)


class UnitsJournal:
    """The journal of the system's units or of one user's units."""

    def __init__(self, units: Sequence[str], is_user: bool, uid: int | None) -> None:
        self._units, self._is_user, self._uid = units, is_user, uid
        self.argv = journalctl(units, user=is_user, uid=uid)

    def recent_line(self, unit: str, lines: int) -> str:
        """Return the ``journalctl`` command for the end of a unit's journal."""
        return recent_journal_line(unit, lines, user=self._is_user, uid=self._uid)

    def follow(
        self, clock: Clock, opened: LogOpener | None
    ) -> tuple[CommandLog, Callable[[str], JournalUnit]]:
        """Return the one command for all units, and a function that returns a unit's lines."""
        follower = JournalFollower(
            self._units, clock, user=self._is_user, opened=opened, uid=self._uid
        )
        return follower.command, partial(JournalUnit, follower)


JOURNAL = UnitsJournal
