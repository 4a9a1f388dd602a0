"""Alarms that need nobody's vote: the swarm cannot act, cannot see, or has no room (pure)."""

from collections.abc import Iterable

from engine.teller.situation import Alarm, Away, Situation

DEAD_MAN_MS = 15_000
"""So long without a quorum or without telemetry: then people must know."""
START_MS = 300_000
"""The same for a swarm that has not been well since it was started."""
SILENT_MS = 10_000
"""The engine speaks every two seconds."""
DISK_MS = 600_000
"""A disk that had room for so long is told of anew: one at the edge shall not page all night."""

MOST_NAMED = 5
NO_QUORUM = "fewer agents than a quorum are well"
NO_TELEMETRY = "telemetry is stale"
NO_ENGINE = "the engine says nothing"


class LowDisk:
    """Raises one alarm for each time that the run's disk gets short of room."""

    def __init__(self, patience_ms: int = DISK_MS, alarm: Alarm | None = None) -> None:
        """Begin with room, or with the ``alarm`` that was raised before."""
        self._patience_ms = patience_ms
        self._alarm = alarm
        self._low_ms = 0

    def step(self, now_ms: int, trouble: str, remedy: str) -> Alarm | None:
        """What to tell at ``now_ms`` (Unix) while there is ``trouble``; None while there is room."""
        if not trouble:
            if self._alarm is not None and now_ms - self._low_ms >= self._patience_ms:
                self._alarm = None
            return None
        self._low_ms = now_ms
        if self._alarm is None:
            self._alarm = Alarm(id=f"disk-{now_ms}", kind="disk", why=trouble, remedy=remedy)
        return self._alarm


class DeadMan:
    """Raises one alarm for each time that the swarm is not well for too long."""

    def __init__(self, patience_ms: int = DEAD_MAN_MS) -> None:
        """Begin before anything was ever well: a swarm that is starting is not lost."""
        self._patience_ms = patience_ms
        self._well_ms: int | None = None
        self._told = False

    def step(self, now_ms: int, *, well: bool, why: str) -> Alarm | None:
        """What to tell at ``now_ms``, which never goes back."""
        if well:
            self._well_ms, self._told = now_ms, False
        if self._told or self._well_ms is None or now_ms - self._well_ms < self._patience_ms:
            return None
        self._told = True
        return Alarm(id=f"dead-man-{self._well_ms}", kind="dead-man", why=why)


class OwnAlarms:
    """What stands of them now."""

    def __init__(self, standing: Iterable[Alarm] = ()) -> None:
        """Go on with those that stood when the teller ended: no restart of it is good news."""
        by_kind = {alarm.kind: alarm for alarm in standing}
        self._dead_man, self._low_disk = DeadMan(), LowDisk(alarm=by_kind.get("disk"))
        self._dead = by_kind.get("dead-man")
        self._disk, self._ledger = by_kind.get("disk"), by_kind.get("ledger")
        self._began_ms: int | None = None

    def step(self, situation: Situation, silent_ms: int, now_ms: int) -> tuple[Alarm, ...]:
        """What people must know now.

        Args:
            situation: the newest that the engine told.
            silent_ms: how long ago that was.
            now_ms: a clock that never goes back.
        """
        silent = silent_ms >= SILENT_MS
        well = situation.ready and not situation.blind and not silent
        why = NO_ENGINE if silent else NO_TELEMETRY if situation.blind else NO_QUORUM
        # All was well when the engine said so, and not ever since.
        at_ms = now_ms - silent_ms if well else now_ms
        raised = self._dead_man.step(at_ms, well=well, why=why)
        if self._began_ms is None:
            self._began_ms = now_ms
        if well:
            self._dead, self._began_ms = None, now_ms
        elif self._dead is None and (raised or now_ms - self._began_ms >= START_MS):
            name = f"dead-man-{situation.at_ms}"
            self._dead = Alarm(name, "dead-man", why, remedy="look: main.py doctor")
        disk = self._low_disk.step(situation.at_ms, situation.disk, situation.make_room)
        self._disk = disk or (self._disk if situation.entries_missing else None)
        if situation.ledger:
            name = self._ledger.id if self._ledger else f"ledger-{situation.at_ms}"
            self._ledger = Alarm(name, "ledger", situation.ledger, remedy=situation.ledger_remedy)
        elif not situation.entries_missing:
            self._ledger = None
        away = map(_silence_of, situation.away)
        return (*filter(None, (self._dead, self._disk, self._ledger)), *away)


def _silence_of(away: Away) -> Alarm:
    """What people must know of a machine that is not heard; it stands as long as that lasts."""
    named = ", ".join(away.services[:MOST_NAMED])
    more = len(away.services) - MOST_NAMED
    what = f"{named}{f' and {more} more' if more > 0 else ''}"
    return Alarm(
        f"away-{away.place}-{away.since_ms}",
        "dead-man",
        f"{away.place} is not heard, so nothing watches {what} there",
        remedy=f"look whether {away.place} runs, and its network; there: main.py join",
    )
