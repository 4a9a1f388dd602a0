"""What the engine itself sees failing while an incident is open. No I/O.

An incident shows only its leading cause, and agents attribute nearby symptoms to it. A second fault
would stay hidden behind it, so the notifier gets these failures beside the diagnosis.
"""

from collections.abc import Iterator

from engine.agents.diagnosis.mechanisms import candidate_of
from engine.agents.diagnosis.scope import causes_of, initial_services, joined_services, scope_of
from engine.agents.symptoms.external_faults import dependency_faults, explains_line
from engine.agents.symptoms.finding_anomalies import signal_of
from engine.agents.symptoms.logged_causes import find_cause_line, logs_cause_repeatedly
from engine.agents.symptoms.mute_targets import finding_target
from engine.agents.symptoms.recovery import is_external_caller
from engine.agents.symptoms.site_outages import passes_on_probe_failure
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import Finding, ServiceName
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.sites.history import INTERVAL_MS
from engine.observe.checks.traffic.cusum import WINDOW_MS
from engine.observe.checks.traffic.log_fields import ABANDONED
from engine.observe.checks.traffic_readings import FailedRequests
from engine.observe.checks.work import JOB_CHECK_IDS
from engine.observe.fleet.finding_refs import finding_digest, machine_subject, object_name
from engine.observe.telemetry.external_causes import external_of
from engine.observe.telemetry.probe_failures import (
    NOT_FIXED_BY_RESTART,
    PROBE,
    TIMEOUT,
    status_reason,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import Failure
from engine.outputs.summary.findings import ledger_findings
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.phrases import CAUSE_PHRASES, describe_external_fault, in_tense
from engine.stream.mutes import external_target

FIRST_PROBE_MS = 10_000
"""The probe that the engine sends when an incident opens has its result within this time."""
FIRST_TELEMETRY_MS = 15_000
"""Metrics and traces of the fault that opened an incident arrive within this time."""
MIN_FAILING_PERMILLE = 100
REQUESTS_FAIL = "requests of users fail"
"""The notifier stores this text to recognize a repeat, so a new wording would page people again."""
_EFFECTS_OF_WAIT = frozenset({TIMEOUT, *map(status_reason, (502, 503, 504))})
_REPAIRING = frozenset({IncidentStatus.CERTIFIED, IncidentStatus.ACTED, IncidentStatus.UNDOING})


def current_failures(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    summary: IncidentSummary,
    opened_ms: int,
    now_ms: int,
    impact_tracker: ImpactTracker | None,
) -> tuple[Failure, ...]:
    """Return what is failing right now for the services of ``incident``, as the engine observes it.

    This covers failed probes and health checks, failed user requests, and known causes in service logs.
    """
    if window is None or state_machine.worked_on(incident) is not None:
        return ()
    services = causes_of(incident) | initial_services(incident, state_machine.manifest)
    found = list(_checks(incident, state_machine, window, services, opened_ms, now_ms))
    failing = impact_tracker.failing if impact_tracker is not None else None
    has_probe = any(map(window.is_probe_link, window.links))
    if not has_probe and (failing or 0) >= MIN_FAILING_PERMILLE:
        impact = summary.user_impact
        is_confirmed = not impact.healthy_since_ms and incident.status not in _REPAIRING
        found.append(
            Failure(
                REQUESTS_FAIL,
                is_confirmed=is_confirmed,
                is_initial=now_ms - opened_ms <= FIRST_TELEMETRY_MS,
                is_explained=not impact.subject,
            )
        )
    if not incident.status.is_automatic:
        found += _logged_causes(
            window, incident, state_machine, summary, services, opened_ms, now_ms
        )
        found += (
            Failure(
                text,
                it.service,
                is_confirmed=True,
                is_initial=now_ms - it.age_ms <= opened_ms + WINDOW_MS,
                is_explained=len(state_machine.open_incidents) > 1
                and _owner(state_machine, it.service) != incident.key,
            )
            for text, it in _failing_requests(incident, state_machine, window, now_ms).items()
        )
        found += (
            Failure(text, it.service, is_confirmed=True)
            for text, it in _failing_sites(incident, state_machine)
            if it.since_ms > opened_ms + INTERVAL_MS
        )
        found += (
            _stated_failure(text, it, summary, now_ms)
            for text, it in _failing_jobs(incident, state_machine, window, now_ms)
            if it.since_ms > opened_ms + INTERVAL_MS
        )
        found += (
            _stated_failure(
                f"the {it.object.kind} {it.object.name} is running out", it, summary, now_ms
            )
            for it in _other_forecasts(incident, state_machine, window, summary, now_ms)
        )
    return tuple(found)


def current_symptoms(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> tuple[str, ...]:
    """Return the failing routes and the awaited servers, which tell ``incident`` apart from similar ones."""
    waits = (window.checks.sockets(it, now_ms).waits_for for it in causes_of(incident))
    awaited = (f"waits for {it.service or it.address}" for it in waits if it is not None)
    named = (
        *_failing_sites(incident, state_machine),
        *_failing_jobs(incident, state_machine, window, now_ms),
    )
    texts = (text for text, _ in named)
    return tuple(
        sorted((*_failing_requests(incident, state_machine, window, now_ms), *awaited, *texts))
    )


def _failing_sites(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> Iterator[tuple[str, Finding]]:
    found = (it for it in ledger_findings(incident, state_machine) if it.check == SITE_DOWN.id)
    return ((f"{it.object.name} is down", it) for it in found)


def _failing_jobs(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> Iterator[tuple[str, Finding]]:
    """Yield the failing jobs of the incident's machine, which can get no incident of their own."""
    for it in window.checks.critical(now_ms):
        job = it.recorded.object
        is_here = not it.service and machine_subject(job.node) == incident.subject
        if (
            is_here
            and it.check.id in JOB_CHECK_IDS
            and finding_target(it) not in state_machine.mutes
        ):
            yield f"the job {job.name} is failing", it.recorded


def _other_forecasts(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    summary: IncidentSummary,
    now_ms: int,
) -> Iterator[Finding]:
    """Yield the forecasts for the incident's machine that its diagnosis has not taken up."""
    leading = summary.finding.object.name if summary.finding is not None else None
    for it in window.checks.critical(now_ms):
        about = it.recorded.object
        is_here = (
            signal_of(it, state_machine.manifest).service == incident.subject and not it.service
        )
        is_due = it.check.is_forecast and now_ms - it.onset_ms >= FIRST_TELEMETRY_MS
        is_other = leading is not None and about.name != object_name(about.kind, leading)
        if is_here and is_due and is_other and finding_target(it) not in state_machine.mutes:
            yield it.recorded


def _stated_failure(text: str, finding: Finding, summary: IncidentSummary, now_ms: int) -> Failure:
    """Return a failure with its finding's texts, which arrive once the agents have cited it."""
    digest = finding_digest(finding).hex()
    if shown := next((it for it in summary.findings if it.id == digest), None):
        return Failure(
            text, is_confirmed=True, statement=shown.statement, next_command=shown.next_command
        )
    return Failure(text, is_confirmed=now_ms - finding.since_ms >= FIRST_TELEMETRY_MS)


def _failing_requests(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> dict[str, FailedRequests]:
    """Return what access logs show failing in the services of ``incident``, by a text that identifies it."""
    critical = {it.service for it in window.checks.critical(now_ms) if it.is_traffic}
    services = critical & scope_of(incident, state_machine.manifest).shows_at
    return {
        f"{it.service} {it.name}: {_outcome(it.status)}": it
        for it in window.checks.failed_requests(now_ms)
        if it.service in services and it.idle_ms <= WINDOW_MS
    }


def _outcome(status: int) -> str:
    """Name a kind of failure. One hang shows as slow, abandoned and timed-out requests in turn."""
    return "slow or no response" if status in (0, ABANDONED, 504) else f"HTTP {status}"


def _checks(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    services: frozenset[ServiceName],
    opened_ms: int,
    now_ms: int,
) -> Iterator[Failure]:
    checks = window.check_failures
    for it in checks.current(now_ms):
        if it.at_ms < opened_ms:
            continue  # The result may belong to an incident that has ended.
        has_changed = checks.other_result_ms(it) >= opened_ms
        if it.check != PROBE and not (has_changed and it.service in services):
            continue
        # One timeout or one 502 can be chance, and a repair causes them itself.
        is_repeated = checks.is_repeated(it) and incident.status not in _REPAIRING
        yield Failure(
            f"{it.service} {it.text}",
            it.service,
            is_confirmed=is_repeated or it.reason in NOT_FIXED_BY_RESTART,
            is_initial=not has_changed and checks.since_ms(it) <= opened_ms + FIRST_PROBE_MS,
            is_explained=(it.check == PROBE and _owner(state_machine, it.service) != incident.key)
            # The probe requests one site, which may be that of another incident.
            or (
                len(state_machine.open_incidents) > 1
                and passes_on_probe_failure(window, it.service, now_ms)
            )
            or (it.reason in _EFFECTS_OF_WAIT and _waits(window, it.service, now_ms)),
            recovered_ms=checks.recovered_ms(it) if it.check == PROBE else 0,
        )


def _waits(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether the workers of ``service`` wait for another server, which its page names."""
    return window.checks.sockets(service, now_ms).waits_for is not None


def _owner(state_machine: IncidentStateMachine, probed: str) -> str:
    """Return the key of the open incident that covers a failed probe of the given service.

    Return an empty string if there is none. The agents will then open a new incident.
    """
    manifest = state_machine.manifest
    confirmed = [
        it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
    ]
    about_users = [
        it
        for it in confirmed
        if any(is_external_caller(a.signal.caller, manifest) for a in it.anomalies)
    ]
    candidates = about_users or [
        it
        for it in confirmed
        if probed in scope_of(it, manifest, joined_services(it, state_machine)).shows_at
    ]
    return candidates[-1].key if candidates else ""


def _diagnosed_causes(incident: IncidentLifecycleState, summary: IncidentSummary) -> set[str]:
    """Return the ids of an incident's current and earlier causes. Their log lines are no new failure."""
    diagnoses = (it for attempt in incident.attempts for it in attempt.diagnoses.values())
    earlier = {candidate_of(it.hypotheses[0]).cause for it in diagnoses if it.hypotheses}
    return earlier | {it.cause_id for it in summary.suspects[:1]}


def _logged_causes(
    window: SlidingWindow,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    summary: IncidentSummary,
    services: frozenset[ServiceName],
    opened_ms: int,
    now_ms: int,
) -> Iterator[Failure]:
    """Yield a failure for each known error, such as an expired certificate, that is new in the logs.

    An error is new if a service began to log it after the incident opened.
    """
    diagnosed = _diagnosed_causes(incident, summary)
    shown = (it.finding or it.walked for it in summary.suspects[:1])
    blamed = {(it.check, it.object.name) for it in shown if it is not None}
    for service in sorted(services):
        line = find_cause_line(window, service, now_ms)
        if line is None or line.cause in diagnosed or line.cause not in CAUSE_PHRASES:
            continue
        if external_target(external_of(line.template)) in state_machine.mutes:
            continue
        is_old = any(it.cause == line.cause for it in window.logs(service, 0, opened_ms))
        if not is_old and logs_cause_repeatedly(window, service, now_ms):
            text = in_tense(CAUSE_PHRASES[line.cause], over=False).format(service)
            if named := external_of(line.template):
                text = f"{named} {describe_external_fault(line.cause, service, over=False)}"
            is_effect = line.cause == "workers-used-up" and _waits(window, service, now_ms)
            is_effect |= any(
                (it.check.id, it.recorded.object.name) in blamed
                and explains_line(it, line.cause, named)
                for it in dependency_faults(window, service, now_ms)
            )
            yield Failure(text, service, is_confirmed=True, is_explained=is_effect)
