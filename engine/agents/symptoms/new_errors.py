"""Search of the logs for the service that makes the user-facing probe fail with HTTP 5xx. No I/O.

Behind a proxy, a service may pass its health check and fail every request. Without request metrics,
new errors in its log are the only evidence that it is the one failing.
"""

from collections.abc import Container
from itertools import pairwise

from engine.agents.symptoms.exception_surges import is_client_error
from engine.agents.symptoms.probe_evidence import REMEMBERED_MS, recent_streak
from engine.agents.symptoms.suppression import dependents_of, is_stopped
from engine.core.types import ServiceName
from engine.observe.telemetry.probe_failures import PROBE, status_reason
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.severity import names_exception
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

MIN_LINES = 2
CURRENT_MS = 30_000
"""The period in which a service must log the error ``MIN_LINES`` times."""
SPREAD_MS = 15_000
"""An error may be logged this long before it has spread through its callers and fails the probe."""
_SERVER_ERRORS = frozenset(map(status_reason, range(500, 600)))
_GATEWAY_ERRORS = frozenset(map(status_reason, (502, 503, 504)))


def new_errors(window: SlidingWindow, now_ms: int) -> dict[ServiceName, LogCount]:
    """Return the services whose new errors explain the failing probe, each with its error.

    A service is left out if one of its dependencies is unhealthy or logs new errors too. Data stores are left
    out because they log the mistakes of their clients as errors.
    """
    found: dict[ServiceName, LogCount] = {}
    for failure in window.check_failures.current(now_ms):
        link = USERS, ServiceName(failure.service)
        if failure.check != PROBE or failure.reason not in _SERVER_ERRORS:
            continue
        for spec in window.manifest.service:
            reached_from = (spec.name, *dependents_of(window.manifest, spec.name))
            if spec.kind != "http" or spec.job or link[1] not in reached_from:
                continue
            error = _new_error(window, spec.name, window.links[link], now_ms)
            if error is not None and not _may_be_proxy(window, spec.name, error, failure.reason):
                found[spec.name] = error
    return {
        name: error
        for name, error in found.items()
        if not any(
            it in found or _is_unhealthy(window, it, now_ms) for it in _dependencies(window, name)
        )
    }


def repeats_exception(
    window: SlidingWindow, service: ServiceName, now_ms: int, ignored: Container[str] = ()
) -> bool:
    """Check whether ``service`` has recently logged one exception several times, apart from the ``ignored`` templates."""
    return any(
        it.level in ("error", "critical") and it.count >= MIN_LINES and names_exception(it.template)
        for it in window.logs(service, now_ms - CURRENT_MS, now_ms)
        if it.template not in ignored
    )


def _new_error(
    window: SlidingWindow, service: ServiceName, probe: LinkSeries, now_ms: int
) -> LogCount | None:
    """Return an error that ``service`` now logs repeatedly but did not log while probes passed."""
    answers = recent_streak(probe, 0, now_ms)
    errors = [
        it
        for it in window.logs(service, max(answers.since_ms, now_ms - CURRENT_MS), now_ms)
        if it.level in ("error", "critical")
        and it.count >= MIN_LINES
        and not is_client_error(it.template)
    ]
    if not errors:
        return None
    # A step lasts from one probe to the next, and has the result of the second.
    steps = [it for it in probe.steps(now_ms - REMEMBERED_MS, now_ms) if it.counts.requests]
    if not steps:
        return None
    healthy = [(0, steps[0].begin_ms if steps[0].counts.errors else steps[0].end_ms)]
    healthy += [
        (step.begin_ms, step.end_ms)
        for before, step in pairwise(steps)
        if not (before.counts.errors or step.counts.errors)
        and step.end_ms <= answers.since_ms - SPREAD_MS
    ]
    routine = {it.template for period in healthy for it in window.logs(service, *period)}
    new = (it for it in errors if it.template not in routine)
    return max(new, key=lambda it: names_exception(it.template), default=None)


def _may_be_proxy(
    window: SlidingWindow, service: ServiceName, error: LogCount, reason: str
) -> bool:
    """Check whether ``service`` may only be reporting the failure of an HTTP service behind it."""
    specs = map(window.manifest.spec, _dependencies(window, service))
    forwards = any(it is not None and it.kind == "http" for it in specs)
    return forwards and (reason in _GATEWAY_ERRORS or not names_exception(error.template))


def _dependencies(window: SlidingWindow, service: ServiceName) -> list[ServiceName]:
    """Return the services that ``service`` needs, directly or not: all others if no calls are known."""
    manifest = window.manifest
    others = (it.name for it in manifest.service if it.name != service)
    return [it for it in others if service in dependents_of(manifest, it)]


def _is_unhealthy(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    view = window.life(service)
    return bool(
        window.dead_for(service, now_ms)[0]
        or is_stopped(window, service)
        or window.is_halted(service, now_ms)
        or window.bad_answers(service, 0, now_ms)
        or (view is not None and view.is_overdue(now_ms))
    )
