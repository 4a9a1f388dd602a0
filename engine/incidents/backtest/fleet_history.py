"""The metrics, call graph and events of a fleet over a backtest's whole period. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

import numpy as np
from numpy.typing import NDArray

from engine.incidents.backtest.responses import SampleGrid
from engine.telemetry.context import ChangeEvent
from engine.telemetry.promql.model import CLIENT_ERRORS, ERRORS, REQUESTS, PastFinding

__all__ = ["CALLEE_MARK", "FAILURES_OF", "FleetHistory", "Samples", "join_grids", "merge_releases"]

Samples = NDArray[np.float32]
"""One value for each step of the period. Missing samples are NaN."""
CALLEE_MARK = ".to."
"""The text between a metric's name and the called service, in the name of a client-side series."""
FAILURES_OF = {
    ERRORS: REQUESTS,
    "ingress_errors": "ingress_requests",
    CLIENT_ERRORS: "client_requests",
}
"""The name of each failure rate, and of the request rate that it is a part of."""
SAME_RELEASE_S = 900.0
"""Two sources that report a release of one service within this time report the same release."""


def merge_releases(listed: Sequence[ChangeEvent], seen: Iterable[ChangeEvent]) -> list[ChangeEvent]:
    """Add the releases that image tags show to those that the user listed, and sort them by time."""
    new = (
        it
        for it in seen
        if not any(
            by.service == it.service and abs(by.at_s - it.at_s) <= SAME_RELEASE_S for by in listed
        )
    )
    return sorted((*listed, *new), key=lambda it: it.at_s)


def join_grids(
    grids: Iterable[SampleGrid], from_s: float, to_s: float, step_s: float
) -> dict[tuple[str, str], Samples]:
    """Join the time chunks of a period into one series for each service and metric."""
    steps = round((to_s - from_s) / step_s) + 1
    series = dict[tuple[str, str], Samples]()
    for grid in grids:
        first = round((float(grid.times_s[0]) - from_s) / step_s)
        for signal, row in zip(grid.signals, grid.values, strict=True):
            if signal not in series:
                series[signal] = np.full(steps, np.nan, dtype=np.float32)
            series[signal][first : first + len(row)] = np.clip(row, -1e30, 1e30)
    return series


@dataclass(frozen=True)
class FleetHistory:
    """Everything that a backtest knows about a fleet, with all series on one time axis."""

    from_s: float
    step_s: float
    series: Mapping[tuple[str, str], Samples]
    """The samples of each service and metric."""
    calls: tuple[tuple[str, str], ...] = ()
    """Pairs of caller and callee."""
    entries: frozenset[str] = frozenset()
    """The services that receive users' requests from an ingress controller."""
    stores: frozenset[str] = frozenset()
    """The services that are data stores."""
    findings: tuple[PastFinding, ...] = ()
    releases: tuple[ChangeEvent, ...] = ()
    starts: tuple[ChangeEvent, ...] = ()
    """The process starts, including those that belong to a release."""
    _reachable: dict[str, frozenset[str]] = field(default_factory=dict, repr=False)

    @cached_property
    def steps(self) -> int:
        """The number of steps in the period."""
        return max(map(len, self.series.values()), default=0)

    @cached_property
    def serving(self) -> tuple[str, ...]:
        """The services whose requests are counted."""
        return tuple(sorted(service for service, metric in self.series if metric == REQUESTS))

    @cached_property
    def callees(self) -> Mapping[str, frozenset[str]]:
        """The services and external hosts that each service is known to call directly."""
        found = dict[str, set[str]]()
        measured = ((caller, callee) for caller, _, callee in self.edges())
        for caller, callee in (*self.calls, *measured):
            if caller != callee:
                found.setdefault(caller, set()).add(callee)
        return {caller: frozenset(called) for caller, called in found.items()}

    def edges(self) -> Iterator[tuple[str, str, str]]:
        """Yield the caller, the metric and the callee of each client-side series."""
        for service, metric in self.series:
            if callee := metric.partition(CALLEE_MARK)[2]:
                yield service, metric, callee

    def dependencies(self, service: str) -> frozenset[str]:
        """Return everything that ``service`` is known to call, directly or through other services."""
        if service not in self._reachable:
            found, waiting = set[str](), [service]
            while waiting:
                new = self.callees.get(waiting.pop(), frozenset()) - found
                found |= new
                waiting += new
            self._reachable[service] = frozenset(found - {service})
        return self._reachable[service]

    def time_of(self, step: int) -> float:
        """Return the time of a step's sample."""
        return self.from_s + step * self.step_s

    def step_of(self, at_s: float) -> int:
        """Return the step that is nearest to a time, from 0 to the number of steps."""
        return min(max(0, round((at_s - self.from_s) / self.step_s)), self.steps)

    def between(self, samples: Samples, from_s: float, to_s: float) -> Samples:
        """Return the samples of a series from one time to another, both included."""
        return samples[self.step_of(from_s) : self.step_of(to_s) + 1]

    def grid(self, signals: Sequence[tuple[str, str]], first: int, end: int) -> SampleGrid:
        """Return some series as a matrix, from the step ``first`` to the step before ``end``."""
        times_s = (
            self.from_s + np.arange(first, min(end, self.steps), dtype=np.float64) * self.step_s
        )
        values = np.array([self.series[it][first:end] for it in signals], dtype=np.float64)
        return SampleGrid(tuple(signals), times_s, values)

    def requests_of(self, service: str, metric: str) -> Samples | None:
        """Return the request rate that a failure rate is a part of, or None if there is none."""
        name, mark, callee = metric.partition(CALLEE_MARK)
        if name not in FAILURES_OF:
            return None
        return self.series.get((service, FAILURES_OF[name] + mark + callee))

    def error_share(self, service: str, metric: str) -> Samples | None:
        """Return a failure rate as a share of its requests, or None if either is unknown."""
        errors, requests = self.series.get((service, metric)), self.requests_of(service, metric)
        if errors is None or requests is None:
            return None
        # A failure counter usually has no series until the first failure.
        share = np.nan_to_num(errors) / np.where(requests > 0, requests, np.nan)
        return np.minimum(share, 1.0).astype(np.float32)
