"""Checks after a fix: whether the services have recovered or become worse. No I/O.

Both checks cover only the incident's services and the calls that lead to them, so an unrelated
failure neither keeps an incident open nor triggers an undo. If a call fails because the callee
cannot reach a dependency, the failure is attributed to that dependency. Delayed telemetry
(``LinkSeries.lag_ms``) is evaluated for the time that it describes. Latency caused by an overloaded
machine neither keeps an incident open nor counts against a fix.
"""

from collections.abc import Collection
from typing import NamedTuple

from engine.agents.symptoms.backlogs import growing_queue
from engine.agents.symptoms.clean_exits import has_quit_unmissed, misses_stopped
from engine.agents.symptoms.exception_surges import ERROR_LEVELS, own_error_spike
from engine.agents.symptoms.logged_causes import CAUSE_VALID_MS, still_logs_cause
from engine.agents.symptoms.orchestrator_findings import persistent_finding
from engine.agents.symptoms.probe_evidence import probe_passes
from engine.agents.symptoms.suppression import is_stopped
from engine.agents.symptoms.sustained_anomalies import find_sustained_anomalies
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.stats.bayes import log_bayes_factor
from engine.core.stats.ratios import is_significantly_greater
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import Link, SlidingWindow

SETTLED_SPAN_MS = 4_500
MIN_RECOVERY_MS = 3_000
MIN_REQUESTS = 10
ALARM_PERMILLE = 950
"""The anomaly likelihood that opens an incident. The same likelihood keeps an incident open, because it would otherwise reopen at once."""
MIN_BASELINE_MS = 20_000
"""Observation time that is needed before the usual traffic is known."""
BEFORE_SPAN_MS = 10_000
AFTER_SPAN_MS = 8_000
RECENT_SPAN_MS, MIN_RECENT_REQUESTS = 3_000, 5


class Leftovers(NamedTuple):
    """The traces of a fault that do not count, because a check shows that the fault has ended."""

    logs_until_ms: int = 0
    """Log lines before this time are ignored."""
    sustained: bool = False
    """Whether sustained anomalies, which outlast their cause, are ignored."""


NO_LEFTOVERS = Leftovers()


def has_recovered(
    window: SlidingWindow,
    manifest: Manifest,
    since_ms: int,
    now_ms: int,
    about: Collection[ServiceName] = (),
    apart: Collection[ServiceName] = (),
    user_links: Collection[Link] = (),
    ignored: Leftovers = NO_LEFTOVERS,
) -> bool:
    """Check whether the services and their calls have returned to normal since ``since_ms``.

    The given services (``about``) and all their callers are checked, or the whole fleet if none are
    given. Services of another incident (``apart``) are skipped. The call links that this incident
    affected (``user_links``) are always checked, whichever incident now makes them fail.
    """
    if window.is_stale(now_ms) or now_ms - since_ms < MIN_RECOVERY_MS:
        return False
    judged = _with_callers(manifest, about) - (set(apart) - set(about))
    if not ignored.sustained and any(
        it.signal.service in judged and it.likelihood_permille >= ALARM_PERMILLE
        for it in find_sustained_anomalies(window, manifest, now_ms)
    ):
        return False
    if not all(_is_healthy(window, name, since_ms, now_ms, ignored) for name in judged):
        return False
    elsewhere = set(apart) - set(about)
    return all(
        _is_link_normal(window, link, series, manifest, elsewhere, since_ms, now_ms)
        for link, series in window.links.items()
        if link[1] in judged or link in user_links
    )


def are_healthy(
    window: SlidingWindow,
    services: Collection[ServiceName],
    since_ms: int,
    now_ms: int,
    ignored: Leftovers = NO_LEFTOVERS,
) -> bool:
    """Check whether ``services`` are healthy by their status, health checks, logs and alerts.

    Failed or slow calls to them are not considered.
    """
    return all(_is_healthy(window, name, since_ms, now_ms, ignored) for name in services)


def has_worsened(
    window: SlidingWindow,
    manifest: Manifest,
    before_ms: int,
    since_ms: int,
    now_ms: int,
    about: Collection[ServiceName] = (),
) -> bool:
    """Check whether the services are clearly worse after a fix than before the fix.

    The time since ``since_ms`` is compared with the 10 s up to ``before_ms``. Worse means a
    significantly higher share of failed or slow calls on a link, or a service that was up and is
    now down. If the services that were acted on are given (``about``), only their incoming calls
    are checked. For a datastore, the incoming calls of its callers are used.
    """
    if window.is_stale(now_ms) or now_ms - since_ms < MIN_RECOVERY_MS + 1_000:
        return False
    names = about or [spec.name for spec in manifest.service]
    if any(_went_down(window, name, before_ms, now_ms) for name in names):
        return True
    judged = _indicator_services(manifest, about)
    for (_, callee), series in window.links.items():
        if callee not in judged:
            continue
        lag_ms = series.lag_ms
        if now_ms - since_ms - lag_ms < MIN_RECOVERY_MS + 1_000:
            continue  # This delayed data still describes the time before the action.
        then = (before_ms + lag_ms - BEFORE_SPAN_MS, before_ms + lag_ms)
        lately = (max(since_ms + lag_ms, now_ms - AFTER_SPAN_MS), now_ms)
        before, after = series.counts(*then), series.counts(*lately)
        if min(before.attempts, after.attempts) < MIN_REQUESTS:
            continue
        newest = series.counts(now_ms - RECENT_SPAN_MS, now_ms)
        if newest.attempts >= MIN_RECENT_REQUESTS and not (series.failures(newest) or newest.late):
            continue  # The errors and latency from the new process's startup have passed.
        blameless = _outgoing_links(window, callee, about) if about else []
        pairs = [
            (
                _own_failures(series, after, blameless, lately),
                _own_failures(series, before, blameless, then),
            )
        ]
        if not series.excuses_lateness:
            pairs.append((_own_late(after, blameless, lately), _own_late(before, blameless, then)))
        if any(
            is_significantly_greater(b, after.attempts, a, before.attempts, 0.1) for b, a in pairs
        ):
            return True
    return False


# --- Which services are checked -------------------------------------------------------------------


def _with_callers(manifest: Manifest, about: Collection[ServiceName]) -> set[ServiceName]:
    """Return the given services and all their direct and indirect callers.

    Return all services if none are given.
    """
    if not about:
        return {spec.name for spec in manifest.service}
    return {*about, *(caller for name in about for caller in manifest.callers_of(name))}


def _indicator_services(manifest: Manifest, about: Collection[ServiceName]) -> set[ServiceName]:
    """Return the services whose incoming calls show whether the given services are healthy.

    Return all services if none are given.
    """
    if not about:
        return {spec.name for spec in manifest.service}
    hidden = {
        ServiceName(call.caller)
        for call in manifest.call
        if call.callee in about and call.protocol != "http"
    }
    return {*about, *hidden}


def _outgoing_links(
    window: SlidingWindow, service: ServiceName, about: Collection[ServiceName]
) -> list[LinkSeries]:
    """Return the outgoing call links of ``service``, except those to the given services (``about``)."""
    return [
        series
        for (caller, callee), series in window.links.items()
        if caller == service and callee not in about
    ]


# --- Checks of one service or link ----------------------------------------------------------------


def _is_healthy(
    window: SlidingWindow,
    service: ServiceName,
    since_ms: int,
    now_ms: int,
    ignored: Leftovers = NO_LEFTOVERS,
) -> bool:
    """Check whether the status, health checks, logs and alerts show ``service`` as healthy."""
    from_ms = max(since_ms, now_ms - SETTLED_SPAN_MS)
    if is_stopped(window, service) and window.knows_status(service, now_ms):
        return not window.alerts(service)  # It was stopped on purpose, so it need not be running.
    if has_quit_unmissed(window, service, now_ms):
        return not window.alerts(service)
    if window.cadence.status_ms or window.status_age_ms(now_ms, service) is not None:
        alive = window.alive_since(service, from_ms, now_ms)
        if len(alive) < 2 or not all(alive):
            return False
    if window.is_halted(service, now_ms) or persistent_finding(window, service, now_ms) is not None:
        return False
    spec, view = window.manifest.spec(service), window.life(service)
    if (
        spec is not None
        and spec.job
        and view is not None
        and view.life.state is not ProcessLifecycleState.ENDED
    ):
        return False  # A job that is running again has not yet shown that it succeeds.
    logs_from_ms = max(now_ms - CAUSE_VALID_MS, ignored.logs_until_ms)
    if still_logs_cause(window, service, logs_from_ms, now_ms) or (
        own_error_spike(window, service, now_ms)
        and any(it.level in ERROR_LEVELS for it in window.logs(service, logs_from_ms, now_ms))
    ):
        return False  # Its log still reports the problem.
    if growing_queue(window, service, now_ms) or misses_stopped(window, service, now_ms):
        return False
    answers = window.answers(service, from_ms, now_ms)
    return all(it is HealthCheckResult.HEALTHY for it in answers) and not window.alerts(service)


def _is_link_normal(
    window: SlidingWindow,
    link: Link,
    series: LinkSeries,
    manifest: Manifest,
    elsewhere: Collection[ServiceName],
    since_ms: int,
    now_ms: int,
) -> bool:
    """Check whether a link's traffic, failures and latency are at their usual levels."""
    if window.is_probe_link(link):
        return probe_passes(series, now_ms)
    if not window.cadence.calls_ms and not window.is_link_current(link, now_ms):
        return True  # There is no traffic or no telemetry, so there is no evidence either way.
    if now_ms - since_ms - series.lag_ms < MIN_RECOVERY_MS:
        return False  # This delayed data still describes the time before the action.
    lately = (max(since_ms + series.lag_ms, now_ms - SETTLED_SPAN_MS), now_ms)
    counts, baseline = series.counts(*lately), series.baseline
    usual = baseline.per_second * counts.span_ms / 1_000
    blameless = [
        other
        for (caller, callee), other in window.links.items()
        if caller == link[1] and callee in elsewhere
    ]
    failed = _own_failures(series, counts, blameless, lately)
    if is_external_caller(link[0], manifest):
        known = baseline.learnt_ms >= MIN_BASELINE_MS
        needed = min(MIN_REQUESTS, int(usual / 2)) if known else MIN_REQUESTS
        # Failures caused by another incident are excused, but do not show that users are served.
        conclusive_requests = counts.requests - (series.failures(counts) - failed)
        if conclusive_requests < needed or counts.span_ms < 2_500:
            return False
    if series.carries_requests and usual > 6 and not counts.attempts:
        return False
    late = _own_late(counts, blameless, lately)
    return (
        max(
            log_bayes_factor(failed, counts.attempts, baseline.error_share, baseline.requests),
            log_bayes_factor(late, counts.attempts, series.late_share, baseline.requests),
        )
        <= 1.0
    )


def _own_failures(
    link: LinkSeries, counts: Counts, below: Collection[LinkSeries], span: tuple[int, int]
) -> int:
    """Count the failed calls on ``link``, minus the failures on the given downstream links."""
    explained = sum(series.failures(series.counts(*span)) for series in below)
    return max(0, link.failures(counts) - explained)


def _own_late(counts: Counts, below: Collection[LinkSeries], span: tuple[int, int]) -> int:
    """Count the slow calls in ``counts``, minus the slow calls on the given downstream links."""
    return max(0, counts.late - sum(series.counts(*span).late for series in below))


def _went_down(window: SlidingWindow, service: ServiceName, before_ms: int, now_ms: int) -> bool:
    was = window.alive_since(service, before_ms - BEFORE_SPAN_MS, before_ms)
    gone, for_ms = window.dead_for(service, now_ms)
    return bool(was) and all(was) and gone >= 3 and for_ms >= 2_000


def is_external_caller(caller: str, manifest: Manifest) -> bool:
    """Check whether ``caller`` is a user or other client from outside the fleet."""
    return bool(caller) and manifest.spec(caller) is None
