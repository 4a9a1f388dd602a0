"""The verdict on a deployment, from a machine's readings and one agent's own evidence. No I/O.

``docs/design/change-verdicts.md`` explains the rules.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.stats.ratios import is_significantly_greater
from engine.core.types import ChangeVerdict, Figure
from engine.observe.changes.model import (
    ChangeReadings,
    Period,
    Resource,
    RouteReadings,
    route_digest,
)
from engine.observe.changes.verdicts.blame import Judgement
from engine.observe.changes.verdicts.ids import Metric, Reason
from engine.observe.changes.verdicts.leaks import growth_figures, judge_leak, possible_leak
from engine.observe.changes.verdicts.periods import (
    PROOF,
    Baseline,
    Course,
    Sample,
    course_of,
    merged,
)
from engine.observe.changes.verdicts.traffic import PERIOD_MS

HEALTHY_AFTER_MS = 50_000
"""How long a service must work after its start before a change is healthy."""
QUIET_MS = 30_000
"""How long it must work after a burst of failures."""
UNDECIDED_AFTER_MS = 90_000
"""A change without a verdict is inconclusive after this long. A later verdict replaces that one."""
START_MS = 90_000
"""The least time that a service gets to come up, unless it crashes or logs exceptions."""
FAILING_START_MS = 30_000
CRASHED_MS = 8_000
"""How long a service must be down before that is more than a restart."""
WORKED_MS = 30_000
"""A process that ran this long and then ended did not crash because of its start."""
MIN_REQUESTS = 60
"""With no failure among this many requests, the error rate is below 5 % with 95 % confidence."""
ERRORS_MARGIN, ERRORS_LAST_MS = 0.02, 18_000
BROKEN_LASTS_MS, MIN_BROKEN = 5_000, 5
"""How long and how often a route must fail if the application answers all its requests with a new exception."""
REJECTED_MARGIN = 0.6
MIN_MISSED = 6
"""4xx responses count once this many successful requests would have been expected instead."""
SLOW_MARGIN, SLOW_LASTS_MS = 0.4, 40_000
"""Latency must stay high for longer than errors, because caches are cold after a start."""
SELECTIVE_FACTOR = 4
WARMING = 0.65
UP_SHARE = 0.7
"""A service is up once it answers this share of the requests in a period."""
PRIOR_WEIGHT = 20
"""How many requests the whole service's error rate counts for in the baseline of one route."""
FAST_MS = 500
"""A mean duration below this needs no baseline to show that a service is not slow."""
MAX_ROUTE_FIGURES = 3


class AgentEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """What one agent's own telemetry adds to a machine's readings."""

    needs_traffic: bool = True
    """False for a service that serves no requests, such as a worker."""
    is_up: bool = True
    """Whether the process runs and has passed its health check, if it has one."""
    up_ms: int = 0
    """Since when ``is_up`` has been true."""
    has_passed_check: bool = False
    """Whether the service has a health check, and its newest result since the deployment is good."""
    has_worked: bool = False
    """Whether the service has passed its health check at some time since it started with the change."""
    has_started: bool = False
    """Whether the orchestrator has confirmed the start, so that timeouts cannot be part of it."""
    is_proxy: bool = False
    """Whether the service logs requests that it passes on. Its HTTP 502 then shows that it is up."""
    start_ms: int = START_MS
    """How long the service may take to come up."""
    has_crashed: bool = False
    """Whether a process has exited by itself, and not by a signal from outside, within the last minute."""
    calls: tuple[RouteReadings, ...] = ()
    """The requests that spans and request metrics show."""
    probes: tuple[RouteReadings, ...] = ()
    """The agent's own probes. They can show a failure, but are not the traffic that shows health."""
    checks: Period = Period()
    """The service's health checks since the deployment."""
    failing_checks_ms: int = 0
    """For how long the service has run and answered every health check with HTTP 500."""
    is_rolling_out: bool = False
    """Whether replicas from before the deployment still serve in place of the new ones."""
    has_failing_pods: bool = False
    """Whether Kubernetes has reported the deployment's pods as failing ever since they should have started."""
    error_lines: tuple[int, int] | None = None
    """The error lines in the minute before and after the deployment, if known. They decide nothing."""
    new_exceptions: int = 0
    repeats_exceptions: bool = False
    """Whether new exceptions began with the deployment, have recurred since and still do."""
    throwing_ms: int = 0
    """The time between the first and the latest new exception. It is 0 if a migration may end them."""
    effects: int = 0
    """The number of findings that began with the deployment and that it can have caused."""
    other_findings: int = 0
    """The number of other critical findings about the service that began after the deployment."""
    is_out_of_memory: bool = False
    running_out: frozenset[Resource] = frozenset()
    """The resources of the service that have run out, or are forecast to."""
    has_other_cause: bool = False
    """Whether a fault that the deployment cannot have caused, such as a lock, explains failures."""
    is_overloaded: bool = False
    """Whether the machine is too busy for latency and timeouts to mean anything."""
    failed_before: bool = False
    has_site_down: bool = False
    broken_site_ms: int = 0
    """For how long the service has failed a site's probe since its start, if that began with the deployment."""
    has_wrong_page: bool = False
    """Whether that error has status 200, so that successes in the access log do not contradict it."""
    unrouted_ms: int = 0
    """When the start of the service's container last explained why requests did not reach it, or 0."""
    has_stopped_work: bool = False
    """Whether the worker or its queue has stalled ever since the deployment."""
    awaits_work: bool = False
    """Whether earlier progress has not resumed, although there may be work to do."""


class _RouteTest(NamedTuple):
    readings: RouteReadings
    after: Sequence[Period]
    """The periods since the service came up."""
    errors: Course
    latency: Course
    failed_before: bool
    is_probe: bool = False
    is_rejected: bool = False
    """Whether ``errors`` describes 4xx responses."""
    has_hung: bool = False
    """Whether a busy route fell silent with the deployment, and all its requests have failed since."""


def judge(readings: ChangeReadings, own: AgentEvidence, now_ms: int) -> Judgement:
    """Return the verdict on a deployment as of ``now_ms``, with its reason and figures."""
    logged = readings.routes
    if own.unrouted_ms >= now_ms and not (own.has_crashed or own.repeats_exceptions):
        is_cleared = own.has_other_cause or own.failed_before or readings.was_down
        return Judgement(is_suspect=not is_cleared)
    ready_ms = _ready_ms(readings, own)
    ready_ms = ready_ms and max(ready_ms, own.unrouted_ms)
    tests = [_with_exceptions(_test(it, logged[0], ready_ms), own) for it in logged]
    tests[1:] = [_in_context(it, tests[0]) for it in tests[1:]]
    tests += [_with_exceptions(_test(it, it, ready_ms), own) for it in own.calls]
    tests += [_test(it, it, ready_ms)._replace(is_probe=True) for it in own.probes]
    if (leak := judge_leak(readings, own.running_out)) is not None:
        return leak
    is_early_exit = own.has_crashed and not own.is_up and readings.first_run_ms < WORKED_MS
    if is_early_exit and own.is_out_of_memory:
        # A fast leak shows no trend, and its requests succeed until the kill. Only the exit counts.
        tests = []
    harm = _harm(readings, own, tests, ready_ms, now_ms)
    if harm is not None or any(Course.RAISED_LATER in (it.errors, it.latency) for it in tests):
        excuse = _excuse(readings, own, tests, harm)
        is_unhealthy = harm is not None and excuse is None
        verdict = ChangeVerdict.UNHEALTHY if is_unhealthy else ChangeVerdict.INCONCLUSIVE
        reason = excuse or harm or Reason.OTHER_CAUSE
        figures = tuple(_figures(readings, own, tests, reason, now_ms))
        return Judgement(verdict, reason, figures, is_excused=not is_unhealthy)
    found = _without_failure(readings, own, tests, ready_ms, now_ms)
    is_open = found.verdict is None or not ready_ms or _is_doubtful(readings, own, tests)
    is_open |= own.is_rolling_out
    is_cleared = (
        own.has_other_cause
        or own.failed_before
        or readings.was_down
        or (own.has_crashed and readings.first_run_ms >= WORKED_MS)
        or _is_late(tests)
    )
    figures = tuple(_figures(readings, own, tests, found.reason, now_ms))
    return found._replace(figures=figures, is_suspect=is_open and not is_cleared)


def worsened_routes(readings: ChangeReadings) -> set[str]:
    """Return the routes that seem to have been worse ever since a deployment, by its readings alone."""
    tests = (_test(it, readings.routes[0], readings.settled_ms) for it in readings.routes)
    worse = {Course.UNSURE, Course.RAISED}
    return {it.readings.route for it in tests if not worse.isdisjoint((it.errors, it.latency))}


def _is_late(tests: Sequence[_RouteTest]) -> bool:
    """Check whether failures seem to be rising, and none seem to have begun with the deployment."""
    courses = {it.errors for it in tests}
    return Course.UNSURE_LATER in courses and max(courses) < Course.UNSURE


def _without_failure(
    readings: ChangeReadings,
    own: AgentEvidence,
    tests: Sequence[_RouteTest],
    ready_ms: int,
    now_ms: int,
) -> Judgement:
    """Return the verdict on a deployment that is not proven to fail."""
    doubt = _doubt(readings, own, tests, ready_ms, now_ms)
    if doubt is None and now_ms - ready_ms >= HEALTHY_AFTER_MS:
        if _serves_requests(readings, own) and not _is_latency_known(readings, tests):
            return Judgement(ChangeVerdict.INCONCLUSIVE, Reason.LATENCY_NOT_MEASURED)
        return Judgement(ChangeVerdict.HEALTHY, Reason.NO_REGRESSION)
    allowed_ms = UNDECIDED_AFTER_MS if ready_ms else own.start_ms + QUIET_MS
    if doubt is not None and now_ms - max(ready_ms, readings.settled_ms) >= allowed_ms:
        return Judgement(
            ChangeVerdict.INCONCLUSIVE, Reason.OTHER_CAUSE if own.has_other_cause else doubt
        )
    return Judgement()


def _is_latency_known(readings: ChangeReadings, tests: Sequence[_RouteTest]) -> bool:
    """Check whether the durations of enough requests show that the service has not become slow."""
    for test in tests:
        before, after = test.readings.before, merged(test.after)
        if test.is_probe or test.readings.route or 2 * after.timed < MIN_REQUESTS:
            continue
        # An agent's own totals of an access log count every request as timed.
        if not (after.duration_ms or test.readings in readings.routes):
            continue
        if before.timed or after.duration_ms < FAST_MS * after.timed:
            return True
    return False


def _serves_requests(readings: ChangeReadings, own: AgentEvidence) -> bool:
    return own.needs_traffic or any(it.before.requests for it in readings.routes)


def _ready_ms(readings: ChangeReadings, own: AgentEvidence) -> int:
    """Return since when the service has been up with the change, or 0 if it has not come up."""
    after = max(
        (it.after for it in (*readings.routes[:1], *own.calls, *own.probes)),
        key=_requests,
        default=(),
    )
    if not after:
        return max(readings.settled_ms, own.up_ms) if own.is_up else 0
    for period in after:
        is_answering = period.unanswered <= (1 - UP_SHARE) * period.requests
        if own.is_proxy or own.has_started or is_answering:
            # Without requests at first, the health check shows the earlier start.
            is_first = period is after[0] and own.is_up
            started_ms = max(readings.settled_ms, own.up_ms) if is_first else period.from_ms
            return min(period.from_ms, started_ms)
    return 0


def _requests(periods: Sequence[Period]) -> int:
    return sum(it.requests for it in periods)


def _test(route: RouteReadings, whole: RouteReadings, ready_ms: int) -> _RouteTest:
    after = [it for it in route.after if ready_ms and it.from_ms >= ready_ms]
    if after and after[0].from_ms - ready_ms < PERIOD_MS:
        after[0] = _answered(after[0])  # The restart may have ended within this period.
    before, last = route.before, route.just_before
    if before.requests == before.failed:  # Nothing shows that the route has ever worked.
        is_failing = any(it.failed for it in after[-3:])
        course = Course.UNSURE if is_failing else Course.NORMAL
        return _RouteTest(route, after, course, Course.NORMAL, failed_before=before.failed > 0)
    prior = min(PRIOR_WEIGHT, whole.before.requests)
    overall = whole.before.failed / max(1, whole.before.requests)
    weight = before.requests + prior
    usual = Baseline((before.failed + prior * overall) / weight, weight)
    failed = [Sample(it.from_ms, it.to_ms, it.failed, it.requests) for it in after]
    errors = course_of(failed, usual, ERRORS_MARGIN, ERRORS_LAST_MS)
    latency = Course.NORMAL
    if before.timed:
        slow = [Sample(it.from_ms, it.to_ms, it.slow, it.timed) for it in after]
        usually_slow = Baseline(before.slow / before.timed, before.timed)
        latency = course_of(slow, usually_slow, SLOW_MARGIN, SLOW_LASTS_MS)
        latency = Course.UNSURE if latency is Course.RAISED and _is_warming(after) else latency
    if (rejections := _rejections(route, after)) > errors:
        was_rejected = last.rejected >= max(2, last.requests)
        return _RouteTest(route, after, rejections, latency, was_rejected, is_rejected=True)
    since = merged(after)
    failed_before = last.failed >= 2 and not _is_far_above(
        (since.failed, since.requests), (last.failed, last.requests)
    )
    was_slow = 2 * last.slow > last.timed > 1 and latency is not Course.NORMAL
    is_failing = errors is not Course.NORMAL or 2 * since.failed > since.requests
    failed_before = was_slow or (failed_before and is_failing)
    # A request that hangs is logged only when it ends, so at first the successes are just missing.
    missed = _expected(route, Period(ready_ms, after[0].to_ms)) if after else 0
    has_hung = errors is Course.RAISED and since.failed == since.requests and missed >= MIN_MISSED
    return _RouteTest(route, after, errors, latency, failed_before, has_hung=has_hung)


def _with_exceptions(test: _RouteTest, own: AgentEvidence) -> _RouteTest:
    """Accept a rise early if the application has failed every request of a route, and keeps throwing.

    The usual wait lets a start or a burst pass. Neither makes a running application do that.
    """
    if test.errors is not Course.UNSURE or test.is_rejected or own.throwing_ms < BROKEN_LASTS_MS:
        return test
    before, since = test.readings.before, merged(test.after)
    answered = since.failed - since.unanswered
    is_broken = (
        before.requests > before.failed
        and since.failed == since.requests
        and answered >= max(MIN_BROKEN, 2 * since.unanswered)
        and len(test.after) > 1
        and since.to_ms - since.from_ms >= BROKEN_LASTS_MS
    )
    if not is_broken:
        return test
    usual = Baseline(before.failed / before.requests, before.requests)
    is_proven = usual.evidence(answered, answered, ERRORS_MARGIN) >= PROOF
    return test._replace(errors=Course.RAISED) if is_proven else test


def _rejections(route: RouteReadings, after: Sequence[Period]) -> Course:
    """Test whether 4xx responses have taken the place of a route's successful ones.

    Anybody can add 4xx responses, so they count only if the successes have stopped as well.
    """
    before = route.before
    total = before.requests + before.rejected
    if not any(it.rejected for it in after) or 2 * (before.requests - before.failed) <= total:
        return Course.NORMAL
    samples = [Sample(it.from_ms, it.to_ms, it.rejected, it.requests + it.rejected) for it in after]
    course = course_of(
        samples, Baseline(before.rejected / total, total), REJECTED_MARGIN, ERRORS_LAST_MS
    )
    since = merged(after[len(after) // 2 :])
    served = since.requests - since.failed
    if since.requests > since.rejected or served > _expected(route, since) / 2:
        return Course.NORMAL
    since = merged(after)
    expected, served = _expected(route, since), since.requests - since.failed
    has_stopped = expected >= MIN_MISSED and served <= expected / 4
    return Course.UNSURE if course is Course.RAISED and not has_stopped else course


def _expected(route: RouteReadings, period: Period) -> float:
    """Return how many requests would have succeeded in ``period`` at the rate before the change."""
    return route.served_per_min * (period.to_ms - period.from_ms) / 60_000


def _answered(period: Period) -> Period:
    lost = period.unanswered
    return replace(
        period, requests=period.requests - lost, failed=period.failed - lost, unanswered=0
    )


def _is_warming(after: Sequence[Period]) -> bool:
    """Check whether requests have become much faster since the start, as they do while caches fill."""
    early, late = merged(after[: len(after) // 2]), merged(after[len(after) // 2 :])
    return late.duration_ms * early.timed < WARMING * early.duration_ms * late.timed


def _in_context(route: _RouteTest, whole: _RouteTest) -> _RouteTest:
    """Leave a rise to the test of the whole service if most bad requests are on other routes.

    That test has more requests, so it sees more exactly when a general outage began and ended.
    """
    own, every, before = merged(route.after), merged(whole.after), whole.readings.before
    usual = before.failed * every.requests // max(1, before.requests)
    is_minor = not route.is_rejected and 3 * own.failed < every.failed - usual
    errors, latency = route.errors, route.latency
    is_general = whole.errors is Course.UNSURE_LATER or is_minor
    if errors is Course.RAISED and whole.errors and is_general:
        errors = whole.errors
    if latency is Course.RAISED and whole.latency and 3 * own.slow < every.slow:
        latency = whole.latency
    return route._replace(errors=errors, latency=latency)


def _is_far_above(now: tuple[int, int], then: tuple[int, int]) -> bool:
    """Check whether a share of failures is significantly more than three times an earlier one."""
    return is_significantly_greater(*now, *then, 2 * then[0] / then[1])


def _harm(
    readings: ChangeReadings,
    own: AgentEvidence,
    tests: Sequence[_RouteTest],
    ready_ms: int,
    now_ms: int,
) -> Reason | None:
    """Return the way in which the service has failed ever since the deployment, or None."""
    age_ms = now_ms - readings.settled_ms
    is_crashing = own.has_crashed and (readings.restarts >= 2 or readings.down_ms >= CRASHED_MS)
    if is_crashing and readings.first_run_ms < WORKED_MS and age_ms >= CRASHED_MS:
        return Reason.CRASHES if readings.restarts >= 2 else Reason.NOT_STARTED
    if own.has_failing_pods:
        return Reason.PODS_FAIL
    worse = [it for it in tests if not it.failed_before] or tests
    served = _served(tests)
    has_started = (
        own.has_started
        or own.is_proxy
        or own.repeats_exceptions
        or age_ms >= own.start_ms + QUIET_MS
        or (own.has_passed_check and served.unanswered <= (1 - UP_SHARE) * served.requests)
    )
    if any(it.errors is Course.RAISED and it.is_rejected for it in worse):
        return Reason.REJECTED
    # A proxy may serve files and cached pages while the application is still starting.
    if any(it.errors is Course.RAISED and (has_started or _is_answered(it)) for it in worse):
        return Reason.ERRORS
    if own.effects and age_ms >= FAILING_START_MS and not _is_late(tests):
        return Reason.NEW_FINDING
    has_broken_quiet_site = own.broken_site_ms >= ERRORS_LAST_MS and (
        own.has_wrong_page or served.requests < MIN_REQUESTS
    )
    if own.failing_checks_ms >= FAILING_START_MS or (has_broken_quiet_site and not _is_late(tests)):
        return Reason.FAILED_CHECKS
    if not ready_ms:
        allowed_ms = FAILING_START_MS if own.repeats_exceptions else own.start_ms
        has_failures = any(it.readings.after for it in tests) or own.checks.failed
        return Reason.NOT_STARTED if age_ms >= allowed_ms and has_failures else None
    if any(it.latency is Course.RAISED for it in worse):
        return Reason.LATENCY
    if own.repeats_exceptions and served.requests < MIN_REQUESTS:
        return Reason.NEW_EXCEPTIONS
    return Reason.WORK_STOPPED if own.has_stopped_work else None


def _is_answered(test: _RouteTest) -> bool:
    """Check whether the application itself has answered most of a route's failures, also lately."""
    recent = merged(test.after[-3:])
    whole = merged(test.after)
    return all(2 * it.unanswered < it.failed for it in (recent, whole))


def _excuse(
    readings: ChangeReadings, own: AgentEvidence, tests: Sequence[_RouteTest], harm: Reason | None
) -> Reason | None:
    """Return why the service's failures cannot be put down to the deployment, or None."""
    raised = [it for it in tests if max(it.errors, it.latency) >= Course.RAISED]
    concerned = raised or [it for it in tests if not it.readings.route]
    if readings.was_down or own.failed_before:
        return Reason.FAILED_BEFORE
    if concerned and all(it.failed_before or _failed_throughout(it) for it in concerned):
        return Reason.FAILED_BEFORE
    # A rare route seems to fail from the start if its first request came after an unrelated fault.
    courses = (it.latency if harm is Reason.LATENCY else it.errors for it in tests)
    is_late = harm is not Reason.CRASHES and Course.RAISED_LATER in courses
    is_late &= not any(it.has_hung for it in tests)
    served = _served(tests)
    is_late |= harm is Reason.NOT_STARTED and own.has_worked and not (own.is_up or own.has_crashed)
    is_only_slow = harm is Reason.NOT_STARTED and not own.has_crashed
    is_only_slow |= harm is Reason.LATENCY and not _spares_other_routes(tests)
    is_only_slow |= (
        harm is Reason.ERRORS and served.unanswered == served.failed and not own.is_proxy
    )
    if (
        own.has_other_cause
        or is_late
        or (own.is_overloaded and is_only_slow and not own.repeats_exceptions)
    ):
        return Reason.OTHER_CAUSE
    return None


def _spares_other_routes(tests: Sequence[_RouteTest]) -> bool:
    """Check whether some routes have slowed far more than the rest, which a busy machine does not explain."""
    slow = [it for it in tests if it.readings.route and it.latency >= Course.UNSURE]
    if not slow:
        return False
    factors = []
    for whole, parts in (
        (tests[0].readings.before, merged(it.readings.before for it in slow)),
        (merged(tests[0].after), merged(period for it in slow for period in it.after)),
    ):
        others = whole.timed - parts.timed
        if others < PRIOR_WEIGHT or not parts.timed:
            return False
        others_ms = max(1.0, (whole.duration_ms - parts.duration_ms) / others)
        factors.append(parts.duration_ms / parts.timed / others_ms)
    return factors[1] >= SELECTIVE_FACTOR * factors[0]


def _failed_throughout(test: _RouteTest) -> bool:
    last = test.readings.just_before
    return last.failed >= 2 and 2 * last.failed > last.requests


def _doubt(
    readings: ChangeReadings,
    own: AgentEvidence,
    tests: Sequence[_RouteTest],
    ready_ms: int,
    now_ms: int,
) -> Reason | None:
    """Return why the deployment cannot be called healthy, or None if nothing speaks against that."""
    if any(it.failed_before and not it.readings.route and _fails_now(it) for it in tests):
        return Reason.FAILED_BEFORE
    if not (ready_ms and own.is_up) or now_ms - own.up_ms < QUIET_MS or own.other_findings:
        return Reason.UNCLEAR
    if own.is_rolling_out or own.has_site_down:
        return Reason.UNCLEAR
    if own.repeats_exceptions:
        return Reason.NEW_EXCEPTIONS
    is_rising = any(Course.UNSURE_LATER in (it.errors, it.latency) for it in tests)
    if (
        is_rising
        or _is_doubtful(readings, own, tests)
        or any(_failed_lately(it, now_ms) for it in tests)
    ):
        return Reason.UNCLEAR
    if possible_leak(readings):
        return Reason.POSSIBLE_LEAK
    served = _served([it for it in tests if not it.is_probe])
    is_idle = _serves_requests(readings, own) and served.requests - served.failed < MIN_REQUESTS
    return Reason.TOO_LITTLE_TRAFFIC if is_idle or own.awaits_work else None


def _is_doubtful(readings: ChangeReadings, own: AgentEvidence, tests: Sequence[_RouteTest]) -> bool:
    """Check whether some reading is worse than before, although that is not proven yet."""
    return (
        any(
            not {Course.UNSURE, Course.RAISED}.isdisjoint((it.errors, it.latency))
            and not it.failed_before
            for it in tests
        )
        or bool(own.has_crashed and readings.first_run_ms < WORKED_MS)
        or bool(own.effects or own.failing_checks_ms or own.broken_site_ms)
    )


def _fails_now(test: _RouteTest) -> bool:
    last = merged(test.after[-4:])
    return 10 * last.failed > last.requests


def _failed_lately(test: _RouteTest, now_ms: int) -> bool:
    """Check whether a burst of failures ended less than ``QUIET_MS`` ago."""
    recent = merged(it for it in test.after if it.to_ms > now_ms - QUIET_MS)
    before = test.readings.before
    usual = Baseline(before.failed / max(1, before.requests), max(before.requests, PRIOR_WEIGHT))
    return usual.evidence(recent.failed, recent.requests, ERRORS_MARGIN) >= PROOF / 2


def _served(tests: Sequence[_RouteTest]) -> Period:
    """Return the service's requests since it came up, from the source that has the most."""
    wholes = (merged(it.after) for it in tests if not it.readings.route)
    return max(wholes, key=lambda it: it.requests, default=Period())


def _figures(
    readings: ChangeReadings,
    own: AgentEvidence,
    tests: Sequence[_RouteTest],
    reason: Reason | None,
    now_ms: int,
) -> Iterator[Figure]:
    """Yield the comparisons behind a verdict, with the deciding ones first."""
    routes = [
        it for it in tests if it.readings.route and max(it.errors, it.latency) >= Course.UNSURE
    ]
    routes.sort(key=lambda it: (-it.errors, -merged(it.after).failed))
    wholes = [it for it in tests if not it.readings.route]
    wholes.sort(
        key=lambda it: (it.errors < Course.RAISED, it.is_probe, -_requests(it.readings.after))
    )
    found = [
        figure for it in (*routes[:MAX_ROUTE_FIGURES], *wholes[:1]) for figure in _route_figures(it)
    ]
    if reason is Reason.NOT_STARTED:
        found.append(Figure(Metric.DOWNTIME.value, 0, now_ms - readings.started_ms))
    found.append(Figure(Metric.RESTARTS.value, readings.restarts_before, readings.restarts))
    # A count of 0 may only mean that the service's log is not read.
    if own.error_lines is not None and any(own.error_lines):
        found.append(Figure(Metric.ERROR_LINES.value, *own.error_lines))
    if own.new_exceptions:
        found.append(Figure(Metric.NEW_EXCEPTIONS.value, 0, own.new_exceptions))
    if own.checks.failed and reason in (Reason.FAILED_CHECKS, Reason.NOT_STARTED):
        share = _permille(own.checks.failed, own.checks.requests)
        found.append(Figure(Metric.FAILED_CHECKS.value, 0, share, own.checks.requests))
    before, after = readings.memory_before, readings.memory_after
    leaked = possible_leak(readings) if reason is Reason.POSSIBLE_LEAK else None
    if leaked:
        found[:0] = growth_figures(readings, leaked)
    elif before.peak and after.peak:
        found.append(Figure(Metric.MEMORY.value, before.peak, after.peak))
    if own.effects or own.other_findings:
        found.append(Figure(Metric.FINDINGS.value, 0, own.effects + own.other_findings))
    deciding = _DECIDING.get(reason) if reason is not None else None
    yield from sorted(found, key=lambda it: it.metric != deciding)


def _route_figures(test: _RouteTest) -> Iterator[Figure]:
    route, before = test.readings.route, test.readings.before
    after = merged(test.after or test.readings.after)
    about = route_digest(route) if route else ""
    if not route:
        yield Figure(Metric.REQUESTS.value, before.requests, after.requests)
    if test.is_rejected:
        old, new = (_permille(it.rejected, it.requests + it.rejected) for it in (before, after))
        yield Figure(Metric.REJECTED.value, old, new, after.requests + after.rejected, about)
    elif after.requests and (not route or test.errors >= Course.UNSURE):
        old, new = (_permille(it.failed, it.requests) for it in (before, after))
        yield Figure(Metric.ERRORS.value, old, new, after.requests, about)
    if before.timed and after.timed and (not route or test.latency >= Course.UNSURE):
        old, new = (it.duration_ms // it.timed for it in (before, after))
        yield Figure(Metric.LATENCY.value, old, new, after.timed, about)


def _permille(part: int, whole: int) -> int:
    return round(1_000 * part / whole) if whole else 0


_DECIDING = {
    Reason.NOT_STARTED: Metric.DOWNTIME,
    Reason.CRASHES: Metric.RESTARTS,
    Reason.ERRORS: Metric.ERRORS,
    Reason.REJECTED: Metric.REJECTED,
    Reason.LATENCY: Metric.LATENCY,
    Reason.FAILED_CHECKS: Metric.FAILED_CHECKS,
    Reason.NEW_EXCEPTIONS: Metric.NEW_EXCEPTIONS,
    Reason.NEW_FINDING: Metric.FINDINGS,
    Reason.TOO_LITTLE_TRAFFIC: Metric.REQUESTS,
}
