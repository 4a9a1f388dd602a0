"""Checks whether an agent has enough evidence to name a cause and restart a service. No I/O.

The first moments of an incident often show only that requests are affected. The cause shows a little later.
"""

from collections.abc import Collection, Sequence

from engine.agents.fixes.plan_limits import has_fresh_metrics
from engine.agents.stopwatch import Now
from engine.checks.datastores.locks import BLOCKED
from engine.core.types import FaultKind, Hypothesis, ServiceName
from engine.diagnosis.timing import (
    CHECK_WAIT_MS,
    CONCLUSIVE_PERMILLE,
    LOCK_WAIT_MS,
    METRICS_WAIT_MS,
    UNEXPLAINED_WAIT_MS,
)
from engine.diagnosis.waits import SYMPTOM_ONLY_KINDS
from engine.symptoms.call_graph import with_dependencies
from engine.symptoms.persistent_slowness import may_be_only_slow
from engine.telemetry.sliding_window import SlidingWindow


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
    if best.kind not in SYMPTOM_ONLY_KINDS:
        return 0
    is_heard = best.kind is FaultKind.UNREACHABLE or has_fresh_metrics(window, best, since.unix_ms)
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
