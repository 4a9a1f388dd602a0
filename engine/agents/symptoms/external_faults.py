"""What the findings about a service's external dependencies mean for that service. No I/O."""

from engine.observe.checks.mapping.externals import BUSY, STALE_POOL, Proof
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow


def dependency_faults(window: SlidingWindow, service: str, now_ms: int) -> list[TrackedFinding]:
    """Return the critical findings about the dependencies of ``service``, including muted ones."""
    current = window.checks.current(now_ms)
    return [
        it for it in current if it.is_of_dependency and it.is_critical and it.service == service
    ]


def is_needed(finding: TrackedFinding) -> bool:
    """Check whether the caller is shown to be affected by the fault of its dependency."""
    return not finding.value or bool(finding.value & Proof.IS_NEEDED)


def has_stale_pool(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether old connections are the only fault between ``service`` and its dependencies."""
    return {it.check.id for it in dependency_faults(window, service, now_ms)} == {STALE_POOL.id}


def failed_fresh_test(window: SlidingWindow, service: str, now_ms: int) -> TrackedFinding | None:
    """Return a dependency to which a new process of ``service`` could not connect, a needed one first."""
    faults = dependency_faults(window, service, now_ms)
    failed = (it for it in faults if it.check.id not in (STALE_POOL.id, BUSY.id))
    return max(failed, key=is_needed, default=None)
