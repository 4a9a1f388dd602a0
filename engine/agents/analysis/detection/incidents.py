"""Grouping of anomalies into incidents by time and by distance in the call graph. No I/O.

Faults spread along calls, so an anomaly within two hops of an ongoing incident joins it. An anomaly
in a service that is already part of an incident joins it until the incident has been quiet for a
while. Without a call graph, all services count as adjacent. In an alert storm, incidents beyond the
limit are counted but not opened.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

HOPS = 2
STEP_S = 60.0
"""Minimum step length for the timeouts below, even if telemetry arrives more often."""
LULL_STEPS = 2
"""Steps without an anomaly after which neighbouring services no longer join an incident."""
QUIET_STEPS = 5
"""Steps without an anomaly after which an incident is closed."""
MAX_OPEN = 3


@dataclass
class _OpenGroup:
    services: set[str] = field(default_factory=set)
    last_s: float = 0.0


class IncidentGrouper:
    """Tracks the open incidents and decides whether a new anomaly opens another."""

    def __init__(self, calls: Iterable[tuple[str, str]], step_s: float) -> None:
        step_s = max(STEP_S, step_s)
        self._lull_s, self._quiet_s = LULL_STEPS * step_s, QUIET_STEPS * step_s
        self._near: dict[str, set[str]] = {}
        for caller, callee in calls:
            self.connect(caller, callee)
        self._open: list[_OpenGroup] = []
        self.joined = 0
        """Number of anomalies that joined an open incident."""
        self.held_back = 0
        """Number of anomalies that opened no incident because too many were open."""

    def connect(self, caller: str, callee: str) -> None:
        """Record a call between two services, which makes them neighbours in both directions."""
        self._near.setdefault(caller, set()).add(callee)
        self._near.setdefault(callee, set()).add(caller)

    def opens(self, at_s: float, service: str) -> bool:
        """Record an anomaly in ``service`` and return whether it opens a new incident."""
        self._open = [one for one in self._open if at_s - one.last_s <= self._quiet_s]
        around = self._around(service)
        for one in self._open:
            goes_on = at_s - one.last_s <= self._lull_s
            near = not self._near or bool(around & one.services)
            if service in one.services or (goes_on and near):
                one.services.add(service)
                one.last_s = at_s
                self.joined += 1
                return False
        if len(self._open) >= MAX_OPEN:
            self.held_back += 1
            return False
        self._open.append(_OpenGroup({service}, at_s))
        return True

    def _around(self, service: str) -> set[str]:
        reached = {service}
        for _ in range(HOPS):
            reached |= {near for name in reached for near in self._near.get(name, ())}
        return reached
