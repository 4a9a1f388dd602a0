"""Which services real traffic shows to be working, so that they need fewer probes. No I/O."""

from engine.observe.checks.model import CheckReport

FRESH_MS = 4_500
"""Requests to a service that hangs leave no line in an access log, so successes soon stop counting."""
AFTER_FAILURE_MS = 60_000


class ServedServices:
    """Follows the request totals of one machine's access logs."""

    def __init__(self) -> None:
        self._totals: dict[tuple[str, str], tuple[int, int]] = {}
        self._succeeded_ms: dict[str, int] = {}
        self._failed_ms: dict[str, int] = {}

    def see(self, report: CheckReport, now_ms: int) -> None:
        """Record which services have answered requests since the previous report."""
        before = self._totals
        self._totals = {
            (it.service, it.upstream): (it.requests, it.failed + it.slow) for it in report.traffic
        }
        for key, (requests, failures) in self._totals.items():
            if before.get(key, (requests, failures)) != (requests, failures):
                times = self._succeeded_ms if failures == before[key][1] else self._failed_ms
                times.update((name, now_ms) for name in key if name)

    def at(self, now_ms: int) -> frozenset[str]:
        """Return the services that have just answered visitors, without a recent failure."""
        return frozenset(
            name
            for name, at_ms in self._succeeded_ms.items()
            if 0 <= now_ms - at_ms <= FRESH_MS
            and now_ms - self._failed_ms.get(name, now_ms - AFTER_FAILURE_MS) >= AFTER_FAILURE_MS
        )
