"""The burn rate of the SLO's error budget, measured on the users' requests in access logs. No I/O."""

from engine.analysis.burn_rate import BurnRate, FiringBurnRateRule
from engine.consensus.cluster.fleet_manifest import Objective
from engine.telemetry.request_counts import RequestCounts

MIN_BAD_REQUESTS = 20
"""With little traffic, a few failures would otherwise look like a fast burn."""


class TrafficBudget:
    """Tracks the error budget of one SLO. A request counts against it if it fails or is too slow."""

    def __init__(self, objective: Objective) -> None:
        self._budget = BurnRate(objective.availability_permille)
        self._counted_ms = 0

    @property
    def has_traffic(self) -> bool:
        """Whether any request has been counted."""
        return bool(self._counted_ms)

    def update(self, requests: RequestCounts, now_ms: int) -> None:
        """Count the requests since the last call. Only the logs of user-facing services count."""
        steps = [it for it in requests.since(self._counted_ms) if it.is_entry]
        total = sum(it.requests for it in steps)
        bad = sum(min(it.requests, it.failed + it.slow) for it in steps)
        self._counted_ms = max((it.at_ms for it in steps), default=self._counted_ms)
        if self.has_traffic:
            self._budget.add(now_ms / 1_000, total - bad, bad)

    def burning(self) -> tuple[FiringBurnRateRule, ...]:
        """Return the burn-rate rules that are firing, most urgent first."""
        firing = self._budget.burning()
        return tuple(it for it in firing if self._budget.bad(it.rule.long_min) >= MIN_BAD_REQUESTS)
