"""Keeps the returning engine from paging for the outage of its own host. No I/O."""

from msgspec.structs import replace

from engine.observe.checks.network.catalogue import HOST_DOWN
from engine.outputs.notify.engine_status import EngineStatusReport, OpenProblem
from engine.server.nodes.reports import ENGINE

HOLD_MS = 120_000
"""Time that the agents get to close the incident. If it is still open then, it is notified."""


class OwnHostIncidents:
    """Filter for incidents that report the engine's host as down.

    A running engine can learn of one only after the outage, for which the standby has paged.
    """

    def __init__(self) -> None:
        self._first_seen_ms: dict[str, int] = {}

    def held_back(self, status: EngineStatusReport, now_ms: int) -> EngineStatusReport:
        """Return ``status`` without such incidents, for ``HOLD_MS`` each. ``now_ms`` is monotonic."""
        own = (it.key for it in status.problems if self._is_own(it))
        self._first_seen_ms = {key: self._first_seen_ms.get(key, now_ms) for key in own}
        held = {key for key, ms in self._first_seen_ms.items() if now_ms - ms < HOLD_MS}
        if not held:
            return status
        return replace(
            status,
            problems=tuple(it for it in status.problems if it.key not in held),
            alarms=tuple(it for it in status.alarms if it.incident not in held),
        )

    def _is_own(self, problem: OpenProblem) -> bool:
        found = problem.finding
        return found is not None and found.check == HOST_DOWN.id and found.object.name == ENGINE
