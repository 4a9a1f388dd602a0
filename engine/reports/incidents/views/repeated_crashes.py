"""Warnings about services that keep crashing, and that their orchestrator restarts each time. No I/O.

Each outage is too short for an incident, or its incident is soon resolved, so only the count shows
the problem. Orchestrators count only their automatic restarts, not those of people or deployments.
"""

import hashlib
import signal
from collections import deque
from collections.abc import Mapping, Sequence

import msgspec

from engine.agents.diagnosis.scope import causes_of
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.exit_codes import signal_text
from engine.core.quantities import format_time_span
from engine.observe.fleet.manifest import ServiceSpec, ServiceStatus
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import ActiveWarning
from engine.outputs.summary.exits import is_crash
from engine.outputs.summary.names import label
from engine.remediation.resources.bindings import (
    Binding,
    is_in_cluster,
)
from engine.reports.incidents.views.warnings import MAX_WARNINGS
from engine.stream.findings import REPEATED_CRASH_CHECK, FindingObject, ShownFinding

MIN_CRASHES, CRASH_WINDOW_MS = 3, 3_600_000
MIN_EXITS, EXIT_WINDOW_MS = 5, 600_000
"""Clean exits count only for a server, and only this often. A worker may exit after each batch."""
MIN_UNREPORTED = 2
"""With fewer restarts outside of incidents, the incidents' notification has already reported them."""
DETECTION_MS = 30_000
"""A restart belongs to an incident that opens within this time after it."""
MAX_RESTARTS = 1_000
"""Maximum number of remembered restarts of one service."""
_SIGNAL_NAMES = {
    signal_text(it.value): f"{signal_text(it.value)} ({it.name})" for it in signal.Signals
}


class _Restart(msgspec.Struct):
    at_ms: int
    exit: str
    is_reported: bool = False
    """Whether an incident about the service was open."""
    is_superseded: bool = False
    """Whether the orchestrator has since reset its count, as it does for a new container."""


class _RestartHistory:
    """The recent automatic restarts of one release of a service."""

    def __init__(self, status: ServiceStatus) -> None:
        self.release = _release_of(status)
        self.restarts: deque[_Restart] = deque(maxlen=MAX_RESTARTS)
        self.is_current = False
        """Whether the last status was recent. The times of restarts during a gap are unknown."""
        self._count = status.restarts

    def observe(self, status: ServiceStatus, now_ms: int, *, is_counted: bool) -> None:
        added, self._count = status.restarts - self._count, status.restarts
        if added < 0:
            for it in self.restarts:
                it.is_superseded = True
        if is_counted:
            self.restarts.extend(_Restart(now_ms, "") for _ in range(min(added, MAX_RESTARTS)))
        while self.restarts and now_ms - self.restarts[0].at_ms > CRASH_WINDOW_MS:
            self.restarts.popleft()
        for it in reversed(self.restarts):
            if now_ms - it.at_ms > DETECTION_MS or it.exit:
                break
            it.exit = status.last_exit  # Some orchestrators report it only after the new start.

    def mark_reported(self, now_ms: int) -> None:
        for it in self.restarts:
            it.is_reported |= now_ms - it.at_ms <= DETECTION_MS

    def drop_resolved(self) -> None:
        """Drop the restarts of closed incidents if the crashing instance has been replaced."""
        kept = (it for it in self.restarts if not (it.is_reported and it.is_superseded))
        self.restarts = deque(kept, maxlen=MAX_RESTARTS)

    def repeated(self, now_ms: int, *, is_server: bool) -> list[_Restart]:
        """Return the restarts that are worth a warning, oldest first."""
        crashes = [it for it in self.restarts if is_crash(it.exit)]
        if len(crashes) >= MIN_CRASHES:
            return crashes
        exits = [it for it in self.restarts if now_ms - it.at_ms <= EXIT_WINDOW_MS]
        return exits if is_server and len(exits) >= MIN_EXITS else []


class RepeatedCrashes:
    """Counts each service's automatic restarts since the engine started."""

    def __init__(self) -> None:
        self._histories: dict[str, _RestartHistory] = {}

    def warnings(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        resources: Mapping[str, Binding],
        now_ms: int,
    ) -> tuple[ActiveWarning, ...]:
        """Count the new restarts, and return one warning for each service that has too many.

        Kubernetes workloads are left out, because they have their own warning.
        """
        manifest = state_machine.manifest
        incidents = [
            it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
        ]
        troubled = {name for it in incidents for name in (it.subject, *causes_of(it))}
        known, self._histories = self._histories, {}
        found = []
        for spec in manifest.service:
            status, binding = window.status(spec.name), resources.get(spec.name)
            if status is None or spec.job or is_in_cluster(binding):
                continue
            history = known.get(spec.name)
            if history is None or _release_of(status) not in ("", history.release):
                history = _RestartHistory(status)
            self._histories[spec.name] = history
            is_held = status.life is not None and bool(status.life.hold)
            is_counted = not is_held and spec.name not in state_machine.planned
            history.observe(status, now_ms, is_counted=is_counted and history.is_current)
            history.is_current = window.knows_status(spec.name, now_ms)
            if not history.restarts:
                continue
            if spec.name in troubled:
                history.mark_reported(now_ms)
            else:
                history.drop_resolved()
            is_server = window.has_health_checks(spec.name) or manifest.is_server(spec.name)
            if restarts := history.repeated(now_ms, is_server=is_server):
                unreported = sum(not it.is_reported for it in restarts)
                is_incident = spec.name in troubled or unreported < MIN_UNREPORTED
                key = f"{REPEATED_CRASH_CHECK} {spec.name}"
                finding = _finding(key, spec, label(state_machine, spec.name), restarts, binding)
                is_muted = is_incident or spec.name in state_machine.planned
                found.append(ActiveWarning(key, finding, is_muted, is_incident))
        return tuple(found[:MAX_WARNINGS])


def _release_of(status: ServiceStatus) -> str:
    return status.process_instance.release if status.process_instance is not None else ""


def _finding(
    key: str, spec: ServiceSpec, name: str, restarts: Sequence[_Restart], binding: Binding | None
) -> ShownFinding:
    how = next((it.exit for it in reversed(restarts) if it.exit), "")
    verb = "crashing" if is_crash(how) else "exiting"
    span_ms = max(restarts[-1].at_ms - restarts[0].at_ms, 1_000)
    reason = f", last with {_SIGNAL_NAMES.get(how, how)}" if how else ""
    count = f"{len(restarts)} times in {format_time_span(span_ms)}{reason}"
    return ShownFinding(
        id=hashlib.sha256(key.encode()).hexdigest(),
        check=REPEATED_CRASH_CHECK,
        object=FindingObject("service", spec.name),
        summary=f"{name} keeps {verb} and restarting: {count}. Look for the cause in its log.",
        past_summary=f"{name} has {'crashed' if is_crash(how) else 'exited'} and restarted {count}.",
        next_command=binding.recent_log_line if isinstance(binding, OrchestratorBinding) else "",
        service=spec.name,
        node=spec.node,
        since_ms=restarts[0].at_ms,
    )
