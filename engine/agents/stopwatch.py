"""Since when each open incident is where it is, by one agent's own clocks (pure)."""

from collections.abc import Collection

import msgspec

from engine.council import Incident, IncidentStatus
from engine.vocabulary import IncidentKey

_LET_IN = "let in"
"""Since when an attempt that had requests turned away does so no more, beside the statuses of its incident."""
_COMES_BACK = "comes back"
"""Since when it has waited for its suspect to come back by itself."""
_HELD_UP = "held up"
"""Since when the plans of an attempt have been losing their time by nobody's fault."""


class Now(msgspec.Struct, frozen=True):
    """The time, as this agent's own clocks have it."""

    unix_ms: int
    monotonic_ms: int


class Stopwatch:
    """When this agent first saw each incident in each status of each attempt."""

    def __init__(self) -> None:
        """Begin with nothing seen."""
        self._since: dict[tuple[IncidentKey, int, str], Now] = {}

    def entered(self, incident: Incident, now: Now) -> Now:
        """When it got where it is; ``now`` where that is news."""
        return self._since.setdefault(_stage(incident), now)

    def certified_ms(self, incident: Incident, now: Now) -> int:
        """The Unix time at which this agent saw the attempt certified: what came of it began after that."""
        stage = (incident.key, incident.attempt.number, str(IncidentStatus.CERTIFIED))
        return self._since.get(stage, self.entered(incident, now)).unix_ms

    def waited_ms(self, incident: Incident, now: Now) -> int:
        """How long it has been where it is."""
        return now.monotonic_ms - self.entered(incident, now).monotonic_ms

    def opened_ms(self, incident: Incident, now: Now) -> int:
        """The Unix time at which this agent saw the incident first."""
        seen = (since.unix_ms for key, since in self._since.items() if key[0] == incident.key)
        return min(seen, default=now.unix_ms)

    def watched_since(self, incident: Incident, now: Now) -> Now:
        """When this agent first saw what there is to diagnose: an attempt that nobody had a plan for changed nothing."""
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

    def open_for_ms(self, incident: Incident, now: Now) -> int:
        """How long ago this agent saw the incident first."""
        seen = (it.monotonic_ms for key, it in self._since.items() if key[0] == incident.key)
        return now.monotonic_ms - min(seen, default=now.monotonic_ms)

    def let_in(self, incident: Incident, now: Now) -> Now:
        """When its attempt was first seen to turn no more requests away; ``now`` where that is news."""
        return self._since.setdefault((incident.key, incident.attempt.number, _LET_IN), now)

    def awaited(self, incident: Incident, now: Now) -> Now:
        """When its suspect was first seen to come back by itself, in any attempt; ``now`` where that is news."""
        return self._since.setdefault((incident.key, 0, _COMES_BACK), now)

    def hold_up(self, incident: Incident, now: Now) -> None:
        """Note that the plans of its attempt lose time in which nobody can decide on them."""
        self._since.setdefault((incident.key, incident.attempt.number, _HELD_UP), now)

    def was_held_up(self, incident: Incident) -> bool:
        """Whether that was noted of the attempt under way."""
        return (incident.key, incident.attempt.number, _HELD_UP) in self._since

    def begin_anew(self, incident: Incident, now: Now) -> None:
        """Count from ``now`` how long it is where it is."""
        self._since[_stage(incident)] = now

    def keep_only(self, live: Collection[IncidentKey]) -> None:
        """Forget all incidents but these."""
        self._since = {key: since for key, since in self._since.items() if key[0] in live}


def _stage(incident: Incident) -> tuple[IncidentKey, int, str]:
    return incident.key, incident.attempt.number, str(incident.status)
