"""Collection of each service's state for a diagnosis: downtime, alerts, releases, logs. No I/O."""

from collections.abc import Collection, Mapping

from engine.agents.analysis.diagnosis.calls import CallSymptoms
from engine.agents.analysis.diagnosis.facts import ServiceFacts
from engine.agents.analysis.diagnosis.internal_state import ServiceInternals
from engine.agents.diagnosis.timing import RECENTLY_RECOVERED_MS
from engine.agents.symptoms.backlogs import growing_queue
from engine.agents.symptoms.broken_links import answers_any_caller
from engine.agents.symptoms.check_causes import fails_tls, restart_cannot_fix
from engine.agents.symptoms.clean_exits import has_quit_unmissed
from engine.agents.symptoms.exception_surges import own_error_spike
from engine.agents.symptoms.exits import down_reports
from engine.agents.symptoms.forecasts import forecasts
from engine.agents.symptoms.logged_causes import find_cause_line, released_ms
from engine.agents.symptoms.orchestrator_findings import current_findings
from engine.agents.symptoms.persistent_slowness import LOOKBACK_MS, is_slow_but_working
from engine.agents.symptoms.probe_evidence import services_blocking_users
from engine.agents.symptoms.service_internals import internal_state
from engine.agents.symptoms.stopped_services import counts_as_down
from engine.agents.symptoms.suppression import is_stopped, suppressed_until_ms
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow

ERROR_LEVELS = ("error", "critical")
MIN_LINES = 2
MAX_ALERTS = 4
PROBE_WEIGHT = 3
"""Weight of one probe result on a user's fleet, where probes are rare and already retried."""
STOPPED_WEIGHT = 3
"""A stopped service counts like three polls that find it down."""
SUSPENDED_WEIGHT = 2 * PROBE_WEIGHT
"""A service that a signal has suspended counts as unresponsive, even without a probe."""


def facts_of(
    window: SlidingWindow,
    manifest: Manifest,
    seen: Mapping[str, CallSymptoms],
    now_ms: int,
    replaced: Collection[ServiceName] = (),
    cut_off: Collection[str] | None = None,
) -> dict[str, ServiceFacts]:
    """Return each service's downtime, health checks, alerts and other diagnostic facts.

    The result is in manifest order. The brief downtime of services that a fix restarted
    (``replaced``) is ignored. The list of services that their callers cannot reach (``cut_off``) is
    computed if omitted.
    """
    names = [spec.name for spec in manifest.service]
    # Telemetry about callers' failures arrives later than the process status.
    late_ms = RECENTLY_RECOVERED_MS + window.lag_ms(names)
    calm = (
        {}
        if window.is_rehearsal
        else suppressed_until_ms(window, manifest, now_ms, is_remediating=True)
    )
    stuck = {it for it in names if growing_queue(window, it, now_ms)}
    stuck |= services_blocking_users(window, now_ms)
    # A service that nobody is known to call is in no incident's scope, so its waiting caller stands in.
    unlisted = {it for it in stuck if not manifest.callers_of(it)}
    stuck |= {it for it in names if not unlisted.isdisjoint(window.waits_for(it))}
    facts: dict[str, ServiceFacts] = {}
    for name in names:
        inside = internal_state(window, name, now_ms, None if cut_off is None else name in cut_off)
        back_ms = 0 if name in replaced else late_ms
        fact = _fact(window, seen[name], inside, now_ms, back_ms, calm.get(name, 0))
        facts[name] = fact._replace(is_stalled=name in stuck)
    return facts


def _fact(
    window: SlidingWindow,
    symptoms: CallSymptoms,
    inside: ServiceInternals,
    now_ms: int,
    back_ms: int,
    calm_ms: int,
) -> ServiceFacts:
    service = ServiceName(symptoms.service)
    gone, gone_for_ms = _downtime(window, service, now_ms, back_ms)
    firing = window.alerts(service)
    ahead = next((f for f in forecasts(window, now_ms) if f.signal.service == service), None)
    return ServiceFacts(
        service=service,
        gone=gone,
        gone_ms=now_ms - gone_for_ms if gone else None,
        refused=0
        if restart_cannot_fix(window, service, now_ms)
        else _answer_streak(window, service, HealthCheckResult.REFUSED, now_ms, calm_ms),
        fails_tls=fails_tls(window, service, now_ms),
        silent=SUSPENDED_WEIGHT
        if window.is_halted(service, now_ms)
        else _answer_streak(window, service, HealthCheckResult.SILENT, now_ms, calm_ms),
        is_halted=window.is_halted(service, now_ms),
        works_on=is_slow_but_working(window, service, now_ms),
        answers_somebody=answers_any_caller(window, service, now_ms),
        unwell=_answer_streak(window, service, HealthCheckResult.UNWELL, now_ms, calm_ms),
        alerts=min(len(firing), MAX_ALERTS),
        alerted_ms=firing[0].at_ms if firing else None,
        running_out=ahead.signal.kind if ahead is not None else "",
        running_out_ms=ahead.began_ms if ahead is not None else None,
        changed_ms=changed_ms(window, service, now_ms),
        new_template=_new_template(window, service, symptoms, now_ms),
        findings=current_findings(window, service, now_ms),
        named_cause=(
            find_cause_line(window, service, now_ms) or own_error_spike(window, service, now_ms)
        )
        is not None,
        inside=inside,
    )


def _downtime(
    window: SlidingWindow, service: ServiceName, now_ms: int, back_ms: int
) -> tuple[int, int]:
    """Return the number of status polls that found a service down, and its downtime in ms.

    A service that recently came back by itself (within ``back_ms``) still counts, because its
    callers are still failing and nothing else would explain that. An exit caused by a new release
    is not a crash and does not count.
    """
    gone, for_ms = down_reports(window, service, now_ms)
    if has_quit_unmissed(window, service, now_ms):
        return 0, 0
    view = window.life(service)
    if view is not None and is_stopped(window, service) and counts_as_down(window, service, now_ms):
        # It was stopped on purpose, but counts as down so that its failing callers are not blamed.
        return STOPPED_WEIGHT, now_ms - view.life.since_ms
    if gone:
        return gone, for_ms
    was_gone, for_ms = window.dead_for(service, now_ms, back_ms)
    released = window.changed_ms(service, now_ms - for_ms - back_ms) is not None
    return (0, 0) if released else (was_gone, for_ms)


def changed_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when the latest release went live, or None if there was no recent one."""
    return released_ms(window, service, now_ms)


def _answer_streak(
    window: SlidingWindow,
    service: ServiceName,
    answer: HealthCheckResult,
    now_ms: int,
    calm_ms: int,
) -> int:
    """Count how many of a service's latest health checks in a row had the given result.

    On a user's fleet, where checks are rare, each counts ``PROBE_WEIGHT`` times, and those before
    the end of suppression (``calm_ms``) are ignored.
    """
    run = 0
    if not window.cadence.health_ms:
        for given in window.bad_answers(service, calm_ms, now_ms):
            if given is not answer:
                break
            run += PROBE_WEIGHT
        return run
    for given in reversed(window.answers(service, now_ms - LOOKBACK_MS, now_ms)):
        if given is not answer:
            break
        run += 1
    return run


def _new_template(
    window: SlidingWindow, service: ServiceName, symptoms: CallSymptoms, now_ms: int
) -> str:
    """Return the most frequent error template that first appeared with the service's failure."""
    if symptoms.onset_ms is None:
        return ""
    since_ms = symptoms.onset_ms - 1_000
    before = {count.template for count in window.logs(service, 0, since_ms)}
    for count in window.logs(service, since_ms, now_ms):
        if (
            count.level in ERROR_LEVELS
            and count.count >= MIN_LINES
            and count.template not in before
        ):
            return count.template
    return ""
