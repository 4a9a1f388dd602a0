"""Timers for how long each open incident has been in each status, on one agent's clocks. No I/O."""

from collections.abc import Collection

import msgspec

from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import IncidentKey

_FIRST_SEEN = "first seen"
"""Key for the time from which an incident's age counts. A wait restarts the timer of a status."""
_SHEDDING_ENDED = "let in"
"""Key for the time at which an attempt stopped shedding load. It is stored like a status."""
_AWAITING_STARTUP = "comes back"
"""Key for the time at which an incident began to wait for its suspect to come back up."""
_HELD_UP = "held up"
"""Key for the time from which an attempt's plans were held up, for example by a freeze."""


class Now(msgspec.Struct, frozen=True):
    """The current time on this agent's wall clock and monotonic clock."""

    unix_ms: int
    monotonic_ms: int


class Stopwatch:
    """Records when this agent first saw each incident in each status of each attempt."""

    def __init__(self) -> None:
        self._since: dict[tuple[IncidentKey, int, str], Now] = {}

    def entered(self, incident: IncidentLifecycleState, now: Now) -> Now:
        """Return when the incident entered its current status, recording ``now`` on the first call."""
        self._since.setdefault((incident.key, 0, _FIRST_SEEN), now)
        return self._since.setdefault(_stage(incident), now)

    def certified_ms(self, incident: IncidentLifecycleState, now: Now) -> int:
        """Return the Unix time at which this agent saw a quorum certify the plan, before the plan ran."""
        stage = (incident.key, incident.attempt.number, str(IncidentStatus.CERTIFIED))
        return self._since.get(stage, self.entered(incident, now)).unix_ms

    def waited_ms(self, incident: IncidentLifecycleState, now: Now) -> int:
        """Return how long the incident has been in its current status."""
        return now.monotonic_ms - self.entered(incident, now).monotonic_ms

    def opened_ms(self, incident: IncidentLifecycleState, now: Now) -> int:
        """Return the Unix time at which this agent first saw the incident."""
        seen = (since.unix_ms for key, since in self._since.items() if key[0] == incident.key)
        return min(seen, default=now.unix_ms)

    def watched_since(self, incident: IncidentLifecycleState, now: Now) -> Now:
        """Return when this agent began to observe the incident's current repair attempt.

        If the attempts just before it proposed no plan, and so changed nothing, return the start of
        the first of them.
        """
        first = incident.attempt.number
        for before in reversed(incident.attempts[:-1]):
            if before.proposals:
                break
            first = before.number
        seen = [
            it
            for (key, number, _), it in self._since.items()
            if key == incident.key and number >= first
        ]
        return min([*seen, self.entered(incident, now)], key=lambda it: it.monotonic_ms)

    def open_for_ms(self, incident: IncidentLifecycleState, now: Now) -> int:
        """Return how long ago this agent first saw the incident."""
        seen = (it.monotonic_ms for key, it in self._since.items() if key[0] == incident.key)
        return now.monotonic_ms - min(seen, default=now.monotonic_ms)

    def let_in(self, incident: IncidentLifecycleState, now: Now) -> Now:
        """Return when the current fix stopped shedding load, recording ``now`` on the first call."""
        return self._since.setdefault((incident.key, incident.attempt.number, _SHEDDING_ENDED), now)

    def awaited(self, incident: IncidentLifecycleState, now: Now) -> Now:
        """Return when the suspected service was first seen starting, recording ``now`` on the first call."""
        return self._since.setdefault((incident.key, 0, _AWAITING_STARTUP), now)

    def reached(self, incident: IncidentLifecycleState, stage: str, now: Now) -> Now:
        """Return when the current attempt reached ``stage``, recording ``now`` on the first call."""
        return self._since.setdefault((incident.key, incident.attempt.number, stage), now)

    def hold_up(self, incident: IncidentLifecycleState, now: Now) -> None:
        """Record that the incident's current plans are delayed, for example by a freeze."""
        self._since.setdefault((incident.key, incident.attempt.number, _HELD_UP), now)

    def was_held_up(self, incident: IncidentLifecycleState) -> bool:
        """Check whether the incident's current plans were marked as delayed, for example by a freeze."""
        return (incident.key, incident.attempt.number, _HELD_UP) in self._since

    def restart(self, incident: IncidentLifecycleState, now: Now) -> None:
        """Restart the timer of the incident's current status at ``now``."""
        self._since[_stage(incident)] = now

    def keep_only(self, live: Collection[IncidentKey]) -> None:
        """Drop the timers of all incidents except the given ones."""
        self._since = {key: since for key, since in self._since.items() if key[0] in live}


def _stage(incident: IncidentLifecycleState) -> tuple[IncidentKey, int, str]:
    return incident.key, incident.attempt.number, str(incident.status)
