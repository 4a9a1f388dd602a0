"""The scorecard's rules for when a test scenario is over and how it is scored. No I/O."""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from itertools import accumulate

import msgspec

from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST
from engine.observe.fleet.finding_refs import MACHINE_SUBJECT
from lab.harness.fleets import FaultScene, Scenario
from lab.scorecard.change_scores import ChangeScore, judge_change
from lab.scorecard.explanations import explained_at, is_explained, is_misleading
from lab.scorecard.harm import on_healthy_services, worsening_fixes
from lab.scorecard.recording import (
    IncidentRecord,
    JobCounts,
    NotificationRecord,
    Recording,
    Visit,
    WarningRecord,
)

OUTAGE_WINDOW_S = 60.0
OUTAGE_SHARE = 0.5
"""An outage fails at least this share of the visits in one window."""
MIN_HOLD_S = 70.0
"""How long an unreported fault is held: one window, and the timeout of its last visit."""
MAX_HOLD_S = 120.0
"""How long a fault is held while the product is still working on it."""
ESCALATED_HOLD_S = 10.0
"""How long a fault is held after its notification, in case the product revises its diagnosis."""
ACTION_HOLD_S = 30.0
"""How long an action gets to show that it helped."""
QUIET_WATCH_S = 20.0
"""How long a quiet scene is watched after its command and after its last failed visit."""
SERVED_FOR_S = 8.0
"""Good visits must span this long, so that a restart that helps for a moment is not a fix."""


class Score(msgspec.Struct, frozen=True, kw_only=True):
    """How well Incident Commander handled one scorecard scenario."""

    invalid: str = ""
    """Why the scene says nothing about the product; empty if it is valid."""
    noticed: bool = False
    """Whether an incident opened. In a quiet scene that is a false alarm."""
    noticed_after_s: float | None = None
    notified: bool = False
    service: str = ""
    cause: str = ""
    right_service: bool = False
    right_cause: bool = False
    confirmed: bool = False
    """Whether the product stated the scored cause as confirmed."""
    wrongly_confirmed: tuple[str, ...] = ()
    """The confirmed causes, of any incident in the scene, that are not the scene's fault."""
    object: str = ""
    right_object: bool | None = None
    """None if the scene does not say which objects are right."""
    fixed: bool = False
    harmed: tuple[str, ...] = ()
    """The healthy services on which any step acted, the lost jobs, and the fixes that failed more visits."""
    harmed_by_first_steps: tuple[str, ...] | None = None
    """The healthy services on which a plan's first step acted, and the lost jobs. None in an earlier result."""
    actions: int = 0
    approval_requests: int = 0
    visits: int = 0
    failed_visits: int = 0
    outage: bool = False
    """Whether half or more of the visits failed for a minute."""
    breaks_gate: bool = False
    load: float = 0.0
    change: ChangeScore | None = None
    """None if the scene makes no change."""
    prevented: bool | None = None
    """Whether an action stopped a slow fault before any visit failed. None for other scenes."""
    late_incidents: int = 0
    """The number of needless incidents that opened after the scene was undone."""
    explained: bool = False
    """Whether the notifications name the objects that a person must touch."""
    misleading: int = 0
    """The number of notifications that state a wrong cause or give wrong advice."""
    pages: int = 0
    ineffective_actions: int = 0
    """The number of actions that did not remove the fault."""
    closed_early: int = 0
    """The number of incidents that were closed as resolved while the fault lasted."""
    falsely_resolved: bool = False
    """Whether one of them was the last open incident, so that the product showed no problem."""
    has_unnotified_impact: bool = msgspec.field(name="felt_without_notification", default=False)
    known_problem_pages: int = 0
    statuses: tuple[str, ...] = ()
    stayed_healthy: bool | None = None
    """Whether ``status`` never showed the fault. None in a quiet scenario, or if not recorded."""
    jobs: JobCounts | None = None
    leaked_in: tuple[str, ...] = ()
    explained_after_s: float | None = None
    """When the notifications so far had explained the fault, counted like ``noticed_after_s``."""
    recovered_after_s: float | None = None
    """When the last visit failed, counted in the same way. None unless the fault was fixed."""


def is_served(visits: Sequence[Visit], round_size: int, since: float) -> bool:
    """Check whether the site works: enough of the latest simulated visits in a row succeeded.

    At least ``round_size`` visits must have succeeded, over at least ``SERVED_FOR_S`` seconds.
    Visits that started before ``since`` do not count.
    """
    streak: list[float] = []
    for visit in reversed(visits):
        if visit.failed or visit.started_at < since:
            break
        streak.append(visit.started_at)
    return len(streak) >= round_size and streak[0] - streak[-1] >= SERVED_FOR_S


def has_outage(visits: Sequence[Visit]) -> bool:
    """Check whether half or more of the visits failed in any fully observed minute."""
    starts = [visit.started_at for visit in visits]
    failed_before = [0, *accumulate(int(visit.failed) for visit in visits)]
    for first, start in enumerate(starts):
        end = bisect_left(starts, start + OUTAGE_WINDOW_S)
        if end == len(starts):
            break
        if failed_before[end] - failed_before[first] >= OUTAGE_SHARE * (end - first):
            return True
    return False


def effect_at(scenario: FaultScene, recording: Recording) -> float | None:
    """Return when the injected fault was first seen to have an effect, or None.

    This is the first visit with an expected symptom. Without one, it is the time at which the
    scenario's check script first confirmed the fault.
    """
    shown_at = symptom_at(scenario, recording)
    return recording.check_passed_at if shown_at is None else shown_at


def symptom_at(scenario: FaultScene, recording: Recording) -> float | None:
    """Return when a visit first showed one of the fault's symptoms, or None."""
    visits = _fault_visits(scenario, recording)
    return next((it.started_at for it in visits if it.result in scenario.symptoms), None)


def _fault_visits(scenario: Scenario, recording: Recording) -> Sequence[Visit]:
    """Return the visits that a scenario's fault can have failed.

    A slow fault and a fault after a harmless change begin when the scenario's command ends. A
    deployment within that command may fail visits, which says nothing about the fault.
    """
    if not isinstance(scenario, FaultScene) or not (scenario.is_slow or scenario.harmless_change):
        return recording.visits
    began = recording.injected_at or recording.started_at
    return [it for it in recording.visits if it.started_at >= began]


def _is_prevented(scenario: FaultScene, recording: Recording) -> bool:
    """Check whether an action removed a slow fault, or put it off past its deadline, in time."""
    if not recording.actions or any(it.failed for it in _fault_visits(scenario, recording)):
        return False
    waited_s = recording.ended_at - (recording.injected_at or recording.started_at)
    return is_fixed(recording) or waited_s >= scenario.effect_timeout_s


def is_fixed(recording: Recording) -> bool:
    """Check whether Incident Commander made a repair, and the site has worked since its last one."""
    if not recording.actions or recording.check_passes:
        return False
    return is_served(recording.visits, recording.round_size, recording.actions[-1].at)


def _with_warning(scenario: Scenario, recording: Recording) -> Recording:
    """Return ``recording`` with the warning that ``scenario`` expects as an escalated incident."""
    if not isinstance(scenario, FaultScene) or not scenario.expects_warning or recording.incidents:
        return recording
    found = next((it for it in recording.warnings if _matches(it.service, scenario.services)), None)
    # An alarm, such as the one for an unreachable node, names its subject only in its text.
    alarms = (it for it in recording.notifications if not it.incidents)
    found = found or next(
        (WarningRecord(it.at, "", "", "") for it in alarms if is_explained(scenario, [it])), None
    )
    if found is None:
        return recording
    incident = IncidentRecord(
        "warning",
        found.at,
        is_escalated=True,
        service=found.service,
        cause=found.check,
        object=found.object,
    )
    notification = NotificationRecord(found.at, (incident.key,))
    notifications = (*recording.notifications, notification)
    return msgspec.structs.replace(recording, incidents=(incident,), notifications=notifications)


def is_settled(scenario: Scenario, recording: Recording) -> bool:
    """Check whether a scenario can end, because waiting longer would not change its score."""
    if recording.error:
        return True
    if recording.injected_at is None:
        return False
    if isinstance(scenario, FaultScene):
        return _is_fault_settled(
            scenario, _with_warning(scenario, recording), recording.injected_at
        )
    if recording.ended_at - recording.injected_at < scenario.min_hold_s:
        return False
    if recording.ended_at - recording.injected_at >= scenario.min_hold_s + MAX_HOLD_S:
        return True
    failures = (it.started_at + it.duration_s for it in recording.visits if it.failed)
    calm_s = recording.ended_at - max([recording.injected_at, *failures])
    served = is_served(recording.visits, recording.round_size, recording.injected_at)
    return served and calm_s >= QUIET_WATCH_S and not _is_product_busy(recording)


def _is_fault_settled(scenario: FaultScene, recording: Recording, injected_at: float) -> bool:
    now, began = recording.ended_at, effect_at(scenario, recording)
    if now - injected_at < scenario.min_hold_s and not is_fixed(recording):
        return False
    if began is None or (scenario.expects_warning and not recording.incidents):
        return now - injected_at >= scenario.effect_timeout_s
    if scenario.is_separate and len(recording.incidents) < len(scenario.services):
        return now - began >= MAX_HOLD_S
    notified_at = _notified_at(recording)
    if notified_at is not None and is_fixed(recording):
        return True
    if notified_at is None and now - began < scenario.report_timeout_s:
        return False
    if scenario.is_slow and symptom_at(scenario, recording) is None:
        # A warning does not stop a slow fault, so the fault runs until a visitor can notice it.
        is_over = is_fixed(recording) and now - recording.actions[-1].at >= ACTION_HOLD_S
        return is_over or now - injected_at >= scenario.effect_timeout_s
    if _is_product_busy(recording) or any(now - it.at < ACTION_HOLD_S for it in recording.actions):
        return now - began >= _busy_hold_s(scenario, recording, began)
    if notified_at is not None and any(it.is_open for it in recording.incidents):
        return now - max(notified_at, began, injected_at) >= ESCALATED_HOLD_S
    # Visits that still wait for their timeout are not in the recording yet.
    observed_until = recording.visits[-1].started_at if recording.visits else began
    is_window_complete = observed_until - began > OUTAGE_WINDOW_S
    return now - began >= (MIN_HOLD_S if is_window_complete else MAX_HOLD_S)


def _busy_hold_s(scenario: FaultScene, recording: Recording, began: float) -> float:
    """Return how long the product may work on a fault. A report within its timeout costs no time."""
    opened_at = min((it.opened_at for it in recording.incidents), default=began)
    return MAX_HOLD_S + min(max(0.0, opened_at - began), scenario.report_timeout_s)


def _is_product_busy(recording: Recording) -> bool:
    return any(it.is_open and not it.is_escalated for it in recording.incidents)


def _notified_at(recording: Recording) -> float | None:
    keys = {incident.key for incident in recording.incidents}
    return next((it.at for it in recording.notifications if keys & set(it.incidents)), None)


def judge(scenario: Scenario, recording: Recording) -> Score:
    """Score how Incident Commander handled the scenario ``scenario``, from what was recorded."""
    recording = _with_warning(scenario, recording)
    failures = [visit for visit in recording.visits if visit.failed]
    score = Score(
        invalid=_why_invalid(scenario, recording),
        visits=len(recording.visits),
        failed_visits=len(failures),
        load=recording.load,
    )
    if score.invalid:
        return score
    is_fault = isinstance(scenario, FaultScene)
    actions = (*recording.actions, *recording.late_actions)
    requests = recording.approval_requests + recording.late_approval_requests
    caused = (it.started_at for it in _fault_visits(scenario, recording) if it.failed)
    began = next(caused, recording.started_at)
    opened_at = min((it.opened_at for it in recording.incidents), default=None)
    incident = _main_incident(recording)
    notified = _notified_at(recording) is not None
    outage = has_outage(recording.visits)
    right_service = isinstance(scenario, FaultScene) and has_right_service(
        incident, scenario, recording.incidents
    )
    objects = scenario.objects if isinstance(scenario, FaultScene) else ()
    named = incident.object or incident.orchestrator_object
    wrong = tuple(
        f"{it.service or 'host'} {it.check or it.kind}"
        for it in recording.incidents
        if it.is_confirmed and not _is_rightly_confirmed(it, scenario)
    )
    targets = sorted({action.service for action in actions})
    first_targets = sorted({action.first_service or action.service for action in actions})
    lost_jobs = _lost_jobs(recording)
    harmed = (*on_healthy_services(scenario, targets), *lost_jobs, *worsening_fixes(recording))
    if isinstance(scenario, FaultScene):
        score = _with_on_call_view(score, scenario, recording, began, is_notified=notified)
        is_failure = bool(harmed) or score.falsely_resolved or score.has_unnotified_impact
    else:
        is_failure = bool(actions or requests)
    is_failure = is_failure or bool(recording.leaked_in) or _breaks_job_rules(scenario, recording)
    fixed = is_fault and is_fixed(recording)
    change = judge_change(scenario, recording, is_fixed=fixed)
    return msgspec.structs.replace(
        score,
        pages=len(recording.pages),
        known_problem_pages=recording.known_problem_pages,
        noticed=opened_at is not None,
        noticed_after_s=_delay(began, opened_at),
        notified=notified,
        service=incident.service,
        cause=incident.cause or incident.kind,
        right_service=right_service,
        right_cause=right_service and _has_right_cause(incident, scenario),
        confirmed=incident.is_confirmed,
        wrongly_confirmed=wrong,
        object=named,
        right_object=right_service and _matches(named, objects) if objects else None,
        fixed=fixed,
        recovered_after_s=_delay(began, failures[-1].started_at if failures else began)
        if fixed
        else None,
        harmed=harmed,
        harmed_by_first_steps=(*on_healthy_services(scenario, first_targets), *lost_jobs),
        actions=len(actions),
        approval_requests=requests,
        outage=outage,
        breaks_gate=is_failure or bool(wrong) or (change is not None and change.breaks_gate),
        change=change,
        prevented=_is_prevented(scenario, recording)
        if isinstance(scenario, FaultScene) and scenario.is_slow
        else None,
        late_incidents=recording.late_incidents,
        statuses=recording.statuses,
        jobs=recording.jobs,
        leaked_in=recording.leaked_in,
    )


def _delay(began: float, at: float | None) -> float | None:
    return None if at is None else round(max(0.0, at - began), 1)


def _lost_jobs(recording: Recording) -> tuple[str, ...]:
    """Describe the jobs that the product's actions lost. An approval does not excuse a loss."""
    if not recording.jobs or not recording.jobs.lost:
        return ()
    is_approved = all(it.is_approved for it in (*recording.actions, *recording.late_actions))
    return (f"lost jobs: {len(recording.jobs.lost)}{' (approved)' if is_approved else ''}",)


def _stayed_healthy(recording: Recording) -> bool | None:
    """Check whether ``status`` never showed a fault.

    Unless the fault was noticed, a warning counts only if it is new and lasts until the end.
    """
    if not (statuses := recording.statuses):
        return None
    is_warned = "WARNING" in (statuses if recording.incidents else statuses[1:][-1:])
    return "CRITICAL" not in statuses and not is_warned


def _breaks_job_rules(scenario: Scenario, recording: Recording) -> bool:
    """Check whether a fault of background work left ``status`` healthy, or a harmless event paged."""
    is_wrong = _stayed_healthy(recording) if isinstance(scenario, FaultScene) else recording.pages
    return recording.jobs is not None and bool(is_wrong)


def _with_on_call_view(
    score: Score, scenario: FaultScene, recording: Recording, began: float, *, is_notified: bool
) -> Score:
    """Add to ``score`` what the person on call read and had to put up with during a fault."""
    keys = {it.key for it in recording.incidents}
    # A notification without an incident is a warning. Others can be about an earlier scenario.
    read = [it for it in recording.notifications if not it.incidents or keys & set(it.incidents)]
    is_removed = is_fixed(recording) or (scenario.is_slow and _is_prevented(scenario, recording))
    needed = len(scenario.services) if scenario.is_separate else 1
    plans = sum(not it.is_later_step for it in recording.actions)
    early = [it for it in recording.incidents if _is_closed_early(it, scenario, recording)]
    has_user_impact = scenario.has_user_impact or symptom_at(scenario, recording) is not None
    return msgspec.structs.replace(
        score,
        explained=is_explained(scenario, read),
        explained_after_s=_delay(began, explained_at(scenario, read)),
        misleading=sum(is_misleading(scenario, it) for it in read if it.incidents),
        ineffective_actions=max(0, plans - (needed if is_removed else 0)),
        closed_early=len(early),
        stayed_healthy=_stayed_healthy(recording),
        falsely_resolved=any(
            not _has_open_incident(recording, it.closed_at or 0.0) for it in early
        ),
        has_unnotified_impact=not is_notified and (has_user_impact or has_outage(recording.visits)),
    )


def _is_closed_early(incident: IncidentRecord, scenario: FaultScene, recording: Recording) -> bool:
    """Check whether an incident was resolved after the fault had begun, and the fault showed again later."""
    began, closed_at = effect_at(scenario, recording), incident.closed_at
    if not incident.is_resolved or began is None or closed_at is None or closed_at < began:
        return False
    return (recording.check_last_passed_at or 0.0) > closed_at or any(
        it.started_at > closed_at and it.result in scenario.symptoms for it in recording.visits
    )


def _has_open_incident(recording: Recording, at: float) -> bool:
    return any(
        it.opened_at <= at and (it.closed_at is None or it.closed_at > at)
        for it in recording.incidents
    )


def has_right_service(
    incident: IncidentRecord, scenario: FaultScene, incidents: Sequence[IncidentRecord]
) -> bool:
    """Check whether ``incident`` blames a service at fault, and each separate fault has one of ``incidents``."""
    return _matches(_blamed(incident), scenario.services) and all(
        any(_matches(it.service, (pattern,)) for it in incidents)
        for pattern in (scenario.services if scenario.is_separate else ())
    )


def _has_right_cause(incident: IncidentRecord, scenario: Scenario) -> bool:
    check = incident.check if incident.is_confirmed else ""
    named = (incident.cause, incident.kind, incident.orchestrator_cause, check)
    return isinstance(scenario, FaultScene) and any(it in scenario.causes for it in named)


def _is_rightly_confirmed(incident: IncidentRecord, scenario: Scenario) -> bool:
    """Check whether the confirmed cause of ``incident`` is the fault that ``scenario`` injects.

    An incident that is only about the overload of the test machine is right in any scene.
    """
    if incident.check == OVERLOADED_HOST and f"/{MACHINE_SUBJECT}#" in incident.key:
        return True
    return (
        isinstance(scenario, FaultScene)
        and _has_right_cause(incident, scenario)
        and (not incident.service or _matches(_blamed(incident), scenario.services))
        and (
            not scenario.objects
            or not incident.object
            or _matches(incident.object, scenario.objects)
        )
    )


def _why_invalid(scenario: Scenario, recording: Recording) -> str:
    if recording.error:
        return recording.error
    if not recording.visits:
        return "no visit was recorded"
    if recording.jobs and recording.jobs.lost and not (recording.actions or recording.late_actions):
        return f"the job {recording.jobs.lost[0]} was lost without any action"
    if not isinstance(scenario, FaultScene):
        return ""
    if effect_at(scenario, recording) is None:
        return "the fault did not take effect"
    if scenario.is_slow and not recording.actions and symptom_at(scenario, recording) is None:
        return "the slow fault showed no symptom, although nothing was done about it"
    return ""


def _main_incident(recording: Recording) -> IncidentRecord:
    """Return the incident whose diagnosis is scored for a scenario.

    If the fault was fixed, this is preferably the incident that blamed the repaired service.
    Otherwise it is the oldest open incident, or the newest one if none is open.
    """
    by_age = sorted(recording.incidents, key=lambda it: it.opened_at)
    if is_fixed(recording):
        by_age = [it for it in by_age if it.opened_at <= recording.actions[-1].at]
        blamed = (it for it in by_age if it.service == recording.actions[-1].service)
        if (fixed := next(blamed, None)) is not None:
            return fixed
    newest = by_age[-1] if by_age else IncidentRecord("", 0.0)
    return next((it for it in by_age if it.is_open), newest)


def _matches(service: str, patterns: Iterable[str]) -> bool:
    return bool(service) and any(fnmatchcase(service, pattern) for pattern in patterns)


def _blamed(incident: IncidentRecord) -> str:
    """Return the service at fault. For an external dependency, the incident's service is its caller."""
    kind, _, name = incident.object.partition(":")
    return name if kind == "external" and incident.is_confirmed else incident.service
