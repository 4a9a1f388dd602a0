"""Facts about each service other than its calls, as evidence for a diagnosis. No I/O."""

from collections.abc import Collection, Mapping

from engine.agents.backlogs import growing_queue
from engine.agents.broken_links import answers_somebody
from engine.agents.check_causes import fails_tls, restart_cannot_fix
from engine.agents.clean_exits import has_quit_unmissed, is_missed
from engine.agents.exception_surges import outcry
from engine.agents.logged_causes import line_of_cause, released_ms
from engine.agents.orchestrator_findings import complaints_of
from engine.agents.persistent_slowness import LOOK_BACK_MS, works_on
from engine.agents.prediction import forecasts
from engine.agents.probe_evidence import let_users_wait
from engine.agents.service_internals import inside_of
from engine.agents.suppression import calm_from_ms, is_stopped
from engine.analysis.diagnosis.calls import Trouble
from engine.analysis.diagnosis.facts import Fact
from engine.analysis.diagnosis.internal_state import Inside
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.core.types import ServiceName
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.sliding_window import SlidingWindow

BACK_OF_LATE_MS = 6_000
LOUD = ("error", "critical")
LEAST_LINES = 2
MOST_ALERTS = 4
WORTH = 3
"""Weight of one probe result on a user's fleet, where probes are rare and already retried."""
STOPPED = 3
"""A stopped service counts like three polls that find it down."""
HALTED = 2 * WORTH
"""A service that a signal has suspended counts as unresponsive, even without a probe."""


def facts_of(
    window: SlidingWindow,
    manifest: Manifest,
    seen: Mapping[str, Trouble],
    now_ms: int,
    replaced: Collection[ServiceName] = (),
    cut_off: Collection[str] | None = None,
) -> dict[str, Fact]:
    """Return the facts about every service, in manifest order.

    The services in ``replaced`` were restarted by a fix, so their brief downtime is ignored.
    ``cut_off`` lists the services that their callers cannot reach, and is computed if omitted.
    """
    names = [spec.name for spec in manifest.service]
    # Telemetry about callers' failures arrives later than the process status.
    late_ms = BACK_OF_LATE_MS + window.lag_ms(names)
    calm = {} if window.awaits_all else calm_from_ms(window, manifest, now_ms, is_mending=True)
    stuck = {it for it in names if growing_queue(window, it, now_ms)}
    stuck |= let_users_wait(window, now_ms)
    facts: dict[str, Fact] = {}
    for name in names:
        inside = inside_of(window, name, now_ms, None if cut_off is None else name in cut_off)
        back_ms = 0 if name in replaced else late_ms
        fact = _fact(window, seen[name], inside, now_ms, back_ms, calm.get(name, 0))
        facts[name] = fact._replace(stands_still=name in stuck)
    return facts


def _fact(
    window: SlidingWindow, trouble: Trouble, inside: Inside, now_ms: int, back_ms: int, calm_ms: int
) -> Fact:
    service = ServiceName(trouble.service)
    gone, gone_for_ms = _gone(window, service, now_ms, back_ms)
    firing = window.alerts(service)
    ahead = next((f for f in forecasts(window, now_ms) if f.signal.service == service), None)
    return Fact(
        service=service,
        gone=gone,
        gone_ms=now_ms - gone_for_ms if gone else None,
        refused=0
        if restart_cannot_fix(window, service, now_ms)
        else _run(window, service, HealthAnswer.REFUSED, now_ms, calm_ms),
        fails_tls=fails_tls(window, service, now_ms),
        silent=HALTED
        if window.is_halted(service, now_ms)
        else _run(window, service, HealthAnswer.SILENT, now_ms, calm_ms),
        is_halted=window.is_halted(service, now_ms),
        works_on=works_on(window, service, now_ms),
        answers_somebody=answers_somebody(window, service, now_ms),
        unwell=_run(window, service, HealthAnswer.UNWELL, now_ms, calm_ms),
        alerts=min(len(firing), MOST_ALERTS),
        alerted_ms=firing[0].at_ms if firing else None,
        running_out=ahead.signal.kind if ahead is not None else "",
        running_out_ms=ahead.began_ms if ahead is not None else None,
        changed_ms=changed_ms(window, service, now_ms),
        new_template=_new_template(window, service, trouble, now_ms),
        complaints=complaints_of(window, service, now_ms),
        named_cause=(line_of_cause(window, service, now_ms) or outcry(window, service, now_ms))
        is not None,
        inside=inside,
    )


def _gone(
    window: SlidingWindow, service: ServiceName, now_ms: int, back_ms: int
) -> tuple[int, int]:
    """Return in how many polls and for how long (ms) a service was down.

    A service that came back by itself within ``back_ms`` still counts, because its callers are
    still failing and nothing else would explain that. An exit caused by a new release is not a
    crash and does not count.
    """
    gone, for_ms = window.dead_for(service, now_ms)
    if has_quit_unmissed(window, service, now_ms):
        return 0, 0
    view = window.life(service)
    if view is not None and is_stopped(window, service) and is_missed(window, service, now_ms):
        # It was stopped on purpose, but counts as down so that its failing callers are not blamed.
        return STOPPED, now_ms - view.life.since_ms
    if gone:
        return gone, for_ms
    was_gone, for_ms = window.dead_for(service, now_ms, back_ms)
    released = window.changed_ms(service, now_ms - for_ms - back_ms) is not None
    return (0, 0) if released else (was_gone, for_ms)


def changed_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when the latest release went live, or None if there was no recent one."""
    return released_ms(window, service, now_ms)


def _run(
    window: SlidingWindow, service: ServiceName, answer: HealthAnswer, now_ms: int, calm_ms: int
) -> int:
    """Return the weighted count of consecutive health checks since ``calm_ms`` with ``answer``."""
    run = 0
    if not window.awaits_all:
        for given in window.bad_answers(service, calm_ms, now_ms):
            if given is not answer:
                break
            run += WORTH
        return run
    for given in reversed(window.answers(service, now_ms - LOOK_BACK_MS, now_ms)):
        if given is not answer:
            break
        run += 1
    return run


def _new_template(
    window: SlidingWindow, service: ServiceName, trouble: Trouble, now_ms: int
) -> str:
    """Return the most frequent error template that first appeared with the service's failure."""
    if trouble.onset_ms is None:
        return ""
    since_ms = trouble.onset_ms - 1_000
    before = {count.template for count in window.logs(service, 0, since_ms)}
    for count in window.logs(service, since_ms, now_ms):
        if count.level in LOUD and count.count >= LEAST_LINES and count.template not in before:
            return count.template
    return ""
