"""Decides when an incident has ended, so that a later failure gets its own incident. No I/O.

Log lines and sustained anomalies keep an incident open for up to a minute after its fault. If a
check confirmed the cause, that check shows when the fault ended. Earlier log lines then no longer
count, and once the services have recovered, a new failure ends the incident instead of joining it.
Without such a check, a new failure ends the incident only if the suspected service stays healthy.
"""

from collections.abc import Collection

import msgspec

from engine.agents.diagnosis.scope import causes_of, scope_of
from engine.agents.planning.detect import detection
from engine.agents.planning.detect.sources import unrecovered_sources
from engine.agents.planning.diagnose.incident_findings import IncidentFindings
from engine.agents.planning.past_attempts import has_removed_cause
from engine.agents.planning.verify.recovery_evidence import RecoveryEvidence
from engine.agents.planning.verify.verification import is_over
from engine.agents.symptoms.forecasts import has_postponed_leak
from engine.agents.symptoms.logged_causes import LOG_DELAY_MS
from engine.agents.symptoms.recovery import (
    ALARM_PERMILLE,
    NO_LEFTOVERS,
    SETTLED_SPAN_MS,
    Leftovers,
    are_healthy,
)
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.core.types import Finding, IncidentKey, SignalId
from engine.observe.fleet.finding_refs import finding_digest
from engine.observe.telemetry.sliding_window import SlidingWindow

RELAPSE_MS = 5_000
"""Time for a fault that is back to show in the log or status of its service, once requests fail."""
QUIET_LOG_MS = 15_000
"""Clients log errors after a fix until they have reconnected. Lines this old do not show that it failed."""
FLICKER_MS = 10_000
"""A recovery that only old evidence hides still counts after an interruption this short."""


class _ClearedCause(msgspec.Struct):
    """What has happened since the check of an incident's confirmed cause stopped finding it."""

    cleared_ms: int
    recovered_ms: int = 0
    """When the services were first healthy again, or 0 if they have not been."""
    other_signals: frozenset[SignalId] = frozenset()
    """The signals that were still anomalous at that time, such as those of another incident."""
    is_superseded: bool = False
    """Whether another failure has begun since the recovery."""


class _Recovery(msgspec.Struct):
    """What has happened since only old log lines have kept an incident without a confirmed cause open."""

    at_ms: int
    failing_ms: int = 0
    """When the incident's services began to fail again, or 0 if they have not."""
    is_superseded: bool = False
    """Whether that failure has another cause."""


class IncidentEndings:
    """Tracks, for one agent, whether each open incident has ended."""

    def __init__(
        self, state_machine: IncidentStateMachine, window: SlidingWindow, findings: IncidentFindings
    ) -> None:
        """Start with no history. The caller keeps all three arguments up to date."""
        self._state_machine = state_machine
        self._window = window
        self._findings = findings
        self.evidence = RecoveryEvidence(state_machine, window, findings)
        self._cleared: dict[IncidentKey, _ClearedCause] = {}
        self._recoveries: dict[IncidentKey, _Recovery] = {}
        self._clean_ms: dict[IncidentKey, int] = {}
        """When the data since each incident's fix last showed no failure."""
        self._awaited_ms: dict[IncidentKey, int] = {}
        """When each incident's fix last lacked nothing but a successful request."""
        self._absorbed_ms: dict[IncidentKey, int] = {}
        """When nothing but a symptom that has become the baseline last kept each incident open."""
        self._postponed_ms: dict[IncidentKey, int] = {}
        """When nothing but a postponed leak last kept each incident open."""

    def has_ended(self, incident: IncidentLifecycleState, since_ms: int, now_ms: int) -> bool:
        """Check whether ``incident`` has ended, by the data after ``since_ms``. Call this at each step."""
        if not self._have_symptoms_ended(incident, since_ms, now_ms):
            return False
        if has_postponed_leak(self._window, {incident.subject, *causes_of(incident)}, now_ms):
            self._postponed_ms[incident.key] = now_ms
            return False
        if self.evidence.has_become_baseline(incident, now_ms):
            self._absorbed_ms[incident.key] = now_ms
            return False
        return True

    def needs_acceptance(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        """Check whether only a person can close ``incident``, because its symptom is the baseline."""
        return now_ms - self._absorbed_ms.get(incident.key, 0) < FLICKER_MS

    def is_postponed(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        """Check whether nothing fails now, but a restart has only postponed the failure."""
        return now_ms - self._postponed_ms.get(incident.key, 0) < FLICKER_MS

    def postponed_for_ms(self, incident: IncidentLifecycleState, acted_ms: int) -> int:
        """Return for how long the fix at ``acted_ms`` has postponed the failure."""
        return max(0, self._postponed_ms.get(incident.key, 0) - acted_ms)

    def _have_symptoms_ended(
        self, incident: IncidentLifecycleState, since_ms: int, now_ms: int
    ) -> bool:
        may_end = not self.evidence.awaits_success(incident, now_ms)
        finding = incident_cause(self._state_machine, incident).finding
        if finding is None or not self._has_cleared(finding, now_ms):
            self._cleared.pop(incident.key, None)
            # What was logged before a guarded action removed the cause does not show that it is back.
            ignored = Leftovers(since_ms) if has_removed_cause(incident) else NO_LEFTOVERS
            return (
                may_end and self._has_recovered(incident, since_ms, now_ms, ignored)
            ) or self._has_other_fault(incident, since_ms, now_ms)
        cause = self._cleared.setdefault(incident.key, _ClearedCause(now_ms))
        since_ms = max(since_ms, cause.cleared_ms)
        if cause.recovered_ms:
            failing = self._failing(cause.recovered_ms, now_ms)
            cause.is_superseded |= not failing <= cause.other_signals
        elif may_end and self._has_recovered(
            incident, since_ms, now_ms, Leftovers(now_ms - SETTLED_SPAN_MS, sustained=True)
        ):
            cause.recovered_ms, cause.other_signals = now_ms, self._failing(now_ms, now_ms)
        return cause.is_superseded or (
            may_end
            and bool(cause.recovered_ms)
            and self._has_recovered(
                incident, since_ms, now_ms, Leftovers(cause.cleared_ms + LOG_DELAY_MS)
            )
        )

    def is_recovering(self, incident: IncidentLifecycleState, since_ms: int, now_ms: int) -> bool:
        """Check whether nothing fails in an incident that the agents detected, even if a success is missing."""
        is_detected = self._state_machine.declaration_of(incident.key) is None
        is_failing = self.evidence.last_failure_ms(incident) > since_ms
        return (
            is_detected
            and not is_failing
            and self._has_recovered(incident, since_ms, now_ms, NO_LEFTOVERS)
        )

    def has_only_old_evidence(
        self, incident: IncidentLifecycleState, acted_ms: int, now_ms: int
    ) -> bool:
        """Check whether nothing but evidence that may predate the fix at ``acted_ms`` shows a failure.

        That is earlier log lines and sustained anomalies. Call this at each step after a fix.
        """
        ignored = Leftovers(max(acted_ms, now_ms - QUIET_LOG_MS), sustained=True)
        if self._has_recovered(incident, acted_ms, now_ms, ignored):
            self._clean_ms[incident.key] = now_ms
        return self._clean_ms.get(incident.key, 0) > max(acted_ms, now_ms - FLICKER_MS)

    def awaits_only_requests(
        self, incident: IncidentLifecycleState, since_ms: int, now_ms: int
    ) -> bool:
        """Check whether everything has been healthy since ``since_ms``, except that a success is missing."""
        return (
            self.evidence.awaits_success(incident, now_ms)
            and all(
                it.is_traffic and not it.is_site_outage
                for it in self._findings.findings_of(incident)
            )
            and is_over(incident, self._state_machine, self._window, since_ms, now_ms)
        )

    def waited_for_requests_ms(
        self, incident: IncidentLifecycleState, acted_ms: int, now_ms: int
    ) -> int:
        """Return for how long no request has tested the fix at ``acted_ms``. Call this at each step."""
        # Requests that hung before the fix, or met its restart, still fail after it.
        if (
            self.evidence.last_failure_ms(incident)
            > acted_ms + self._state_machine.rules.timeouts.recover_ms
        ):
            return 0
        if self.awaits_only_requests(incident, acted_ms, now_ms):
            self._awaited_ms[incident.key] = now_ms
        return max(0, self._awaited_ms.get(incident.key, 0) - acted_ms)

    def keep_only(self, keys: Collection[IncidentKey]) -> None:
        """Forget all incidents except those in ``keys``."""
        self._cleared = {key: it for key, it in self._cleared.items() if key in keys}
        self._recoveries = {key: it for key, it in self._recoveries.items() if key in keys}
        self._awaited_ms = {key: it for key, it in self._awaited_ms.items() if key in keys}
        self._postponed_ms = {key: it for key, it in self._postponed_ms.items() if key in keys}
        self._absorbed_ms = {key: it for key, it in self._absorbed_ms.items() if key in keys}
        self._clean_ms = {key: it for key, it in self._clean_ms.items() if key in keys}

    def _has_other_fault(
        self, incident: IncidentLifecycleState, since_ms: int, now_ms: int
    ) -> bool:
        """Check whether the services recovered, and now fail although the suspected cause is not back."""
        causes, known = causes_of(incident), self._recoveries.pop(incident.key, None)
        if not causes:
            return False
        if known is None or known.at_ms < since_ms:
            is_quiet = self._has_recovered(
                incident, since_ms, now_ms, Leftovers(now_ms - SETTLED_SPAN_MS)
            )
            if is_quiet and not self.evidence.awaits_success(incident, now_ms):
                self._recoveries[incident.key] = _Recovery(now_ms)
            return False
        # A site that is down again, like a failing probe, does not show which fault it has.
        findings = self._findings.findings_of(incident)
        is_only_traffic = bool(findings) and all(it.is_traffic for it in findings)
        if self._findings.keeps_open(incident) and not is_only_traffic:
            return False
        if not known.is_superseded:
            if not are_healthy(self._window, causes, since_ms, now_ms, Leftovers(known.at_ms)):
                return False
            scope = scope_of(incident, self._state_machine.manifest)
            fails = any(it.service in scope.shows_at for it in self._failing(known.at_ms, now_ms))
            known.failing_ms = (known.failing_ms or now_ms) if fails else 0
            known.is_superseded = fails and now_ms - known.failing_ms >= RELAPSE_MS
        self._recoveries[incident.key] = known
        return known.is_superseded

    def _has_cleared(self, finding: Finding, now_ms: int) -> bool:
        """Check whether the check of ``finding`` no longer reports it, or only at a lower severity."""
        checks, digest = self._window.checks, finding_digest(finding)
        return checks.has_cleared(finding, now_ms) or any(
            it.digest == digest and it.recorded.severity < finding.severity
            for it in checks.current(now_ms)
        )

    def _has_recovered(
        self, incident: IncidentLifecycleState, since_ms: int, now_ms: int, ignored: Leftovers
    ) -> bool:
        state_machine, window = self._state_machine, self._window
        return (
            not self._findings.keeps_open(incident)
            and is_over(incident, state_machine, window, since_ms, now_ms, ignored)
            and not unrecovered_sources(incident, state_machine, window, since_ms, now_ms)
        )

    def _failing(self, since_ms: int, now_ms: int) -> frozenset[SignalId]:
        """Return the signals that could open an incident, by the calls and logs after ``since_ms``."""
        found = detection.fast_anomalies(
            self._window, self._state_machine.manifest, now_ms, since_ms
        )
        return frozenset(it.signal for it in found if it.likelihood_permille >= ALARM_PERMILLE)
