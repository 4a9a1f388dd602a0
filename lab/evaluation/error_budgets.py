"""SLO burn-rate alerting on a recording. No I/O.

A request is a root span and belongs to the service that received it. It is good if it did not fail
and met the SLO's latency. Recordings contain no SLO, so this runs only if one is given for the
replay.
"""

from engine.analysis.burn_rate import BurnRate
from engine.consensus.cluster.fleet_manifest import Objective
from engine.telemetry.records import TraceSpan

BURNING = "error budget"
MAX_ENTRY_SERVICES = 200
"""Maximum number of entry services that are tracked. Each error budget uses about 70 kB."""


class ErrorBudgetTracker:
    """The error budgets of all services that receive external requests."""

    def __init__(self, objective: Objective) -> None:
        self._objective = objective
        self._budgets: dict[str, BurnRate] = {}
        self.dropped = 0
        """Number of requests ignored because ``MAX_ENTRY_SERVICES`` services were already tracked."""

    def add(self, span: TraceSpan) -> None:
        """Count ``span`` if it is a root span. Spans must arrive in order of their end time."""
        if span.parent_id:
            return
        budget = self._budgets.get(span.service)
        if budget is None:
            if len(self._budgets) >= MAX_ENTRY_SERVICES:
                self.dropped += 1
                return
            budget = self._budgets[span.service] = BurnRate(self._objective.availability_permille)
        is_bad = span.error or span.duration_ms > self._objective.latency_ms
        budget.add(span.end_s, int(not is_bad), int(is_bad))

    def paging(self) -> list[tuple[str, float]]:
        """Return the services whose burn rate is high enough to page, each with that rate."""
        found = []
        for service, budget in self._budgets.items():
            pages = [burning.burn for burning in budget.burning() if burning.rule.page]
            if pages:
                found.append((service, pages[0]))
        return found
