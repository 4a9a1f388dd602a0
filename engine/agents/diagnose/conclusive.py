"""Checks whether an agent has enough evidence to name a cause and restart a service. No I/O.

The first moments of an incident often show only that requests are affected. The cause shows a little later.
"""

from collections.abc import Collection, Sequence

from engine.agents.stopwatch import Now
from engine.checks.datastores.locks import BLOCKED, PILE_UP_MS
from engine.core.types import FaultKind, Hypothesis, RemediationPlan, RestartService, ServiceName
from engine.symptoms.broken_links import SCRAPE_SPAN_MS
from engine.symptoms.call_graph import with_dependencies
from engine.symptoms.persistent_slowness import may_be_only_slow
from engine.telemetry.sliding_window import SlidingWindow

CONCLUSIVE_PERMILLE = ((0, 850), (1_500, 700), (3_000, 500), (5_000, 0))
"""Pairs of waiting time (ms) and the probability that the best hypothesis then needs.

The first second of an alarm often has only one scrape, which cannot distinguish a crash from
errors. The next scrape can. Of 30 live kills, 27 were clear at once, and in three the wrong kind
led with 608 to 715 ‰.
"""
UNEXPLAINED_WAIT_MS = 3_000
"""How long to wait if errors or latency have no known cause. A retry storm or a log line shows slightly later than the failures."""
METRICS_WAIT_MS = SCRAPE_SPAN_MS
"""How long to wait if the suspect's own metrics have not been scraped since the incident began, or if it may be slow rather than hung."""
CHECK_WAIT_MS = 7_000
"""How long to wait for a direct check to name what has used up a resource, or to see lock waits. A restart would hide both."""
LOCK_WAIT_MS = PILE_UP_MS + CHECK_WAIT_MS
"""How long to wait for lock waits in a database to end or to become a critical finding."""
_SYMPTOM_ONLY_KINDS = (FaultKind.ERRORS, FaultKind.SLOW, FaultKind.UNREACHABLE)
"""Kinds of fault that only state that requests are affected."""


def is_conclusive(
    suspected: Sequence[Hypothesis], window: SlidingWindow, since: Now, now: Now
) -> bool:
    """Check whether the diagnosis is certain enough to report now, without more telemetry.

    ``suspected`` holds the hypotheses, most probable first. The required probability falls with the
    time elapsed after ``since``, the start of the incident's current phase.
    """
    waited_ms = now.monotonic_ms - since.monotonic_ms
    wanted = min(wanted for since_ms, wanted in CONCLUSIVE_PERMILLE if waited_ms >= since_ms)
    if not suspected:
        return wanted <= 0  # After the full wait, even an empty diagnosis is reported.
    best = suspected[0]
    return best.probability_permille >= wanted and waited_ms >= _required_wait_ms(
        best, window, since, now
    )


def _required_wait_ms(best: Hypothesis, window: SlidingWindow, since: Now, now: Now) -> int:
    """Return how long to wait for more telemetry before reporting the most probable hypothesis."""
    if _awaits_check(window, best):
        return CHECK_WAIT_MS
    if best.kind is FaultKind.HANG:
        return METRICS_WAIT_MS if may_be_only_slow(window, best.service, now.unix_ms) else 0
    if best.kind not in _SYMPTOM_ONLY_KINDS:
        return 0
    is_heard = best.kind is FaultKind.UNREACHABLE or _has_fresh_metrics(window, best, since.unix_ms)
    return UNEXPLAINED_WAIT_MS if is_heard else METRICS_WAIT_MS


def _awaits_check(window: SlidingWindow, best: Hypothesis) -> bool:
    """Check whether a check may soon report what has used up the suspect's resource, or blocks its queries."""
    if best.kind in (FaultKind.ERRORS, FaultKind.SLOW):
        needed = with_dependencies((best.service,), window.manifest)
        return any(window.checks.is_awaited(it, FaultKind.LOCKED) for it in needed)
    return best.kind is FaultKind.USED_UP and window.checks.is_awaited(best.service, best.kind)


def awaits_lock_finding(
    window: SlidingWindow, affected: Collection[ServiceName], open_for_ms: int, now_ms: int
) -> bool:
    """Check whether queries have begun to pile up in a database that the ``affected`` services need.

    A dead process is a better explanation, and is not kept waiting.
    """
    if open_for_ms >= LOCK_WAIT_MS or not (waiting := window.checks.emerging(BLOCKED.id, now_ms)):
        return False
    needed = with_dependencies(affected, window.manifest)
    return not (waiting.isdisjoint(needed) or any(window.dead_for(it, now_ms)[0] for it in needed))


def is_restart_premature(
    plan: RemediationPlan, window: SlidingWindow, opened_ms: int, now_ms: int
) -> bool:
    """Check whether a restart should wait, because the fault may still turn out to be in the network.

    The service's own metrics tell the two cases apart, and each agent scrapes them at a different time.
    """
    return (
        plan.hypothesis.kind in _SYMPTOM_ONLY_KINDS
        and all(isinstance(action, RestartService) for action in plan.actions)
        and now_ms - opened_ms < METRICS_WAIT_MS
        and not _has_fresh_metrics(window, plan.hypothesis, opened_ms)
    )


def _has_fresh_metrics(window: SlidingWindow, suspected: Hypothesis, since_ms: int) -> bool:
    """Check whether the suspected service's metrics were scraped since ``since_ms``.

    Also return True if the service exposes no metrics.
    """
    said = window.said(suspected.service)
    return said is None or said.at_ms >= since_ms
