"""The metrics, call graph and events of a fleet over a backtest's whole period. No I/O."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

import numpy as np
from numpy.typing import NDArray

from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql.model import CLIENT_ERRORS, ERRORS, REQUESTS, PastFinding
from engine.reports.backtest.responses import SampleGrid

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
ROLLOUT_S = 420.0
"""The time that new processes need to start and to warm up."""
NODE_LOST = "node.lost"
"""The check of a finding about a lost node. The finding's ``affected`` are the node's services."""
GAP_SHARE, GAP_EDGE_STEPS = 0.2, 2
"""In a gap, at most this share of the usual series have samples. Rates near a gap are incomplete."""
SAME_START_STEPS = 3
"""A restart counter can rise this many steps before or after the start time of the new process."""
_CHANGED = re.compile(r"The release changed from (\S+) to ")


def release_event(at_s: float, service: str, old: str, new: str) -> ChangeEvent:
    """Return the event for a change of a service's image tag or version."""
    return ChangeEvent(at_s, "deploy", new, service, f"The release changed from {old} to {new}")


def previous_release(release: ChangeEvent, releases: Iterable[ChangeEvent]) -> str:
    """Return the version that ``release`` replaced, or an empty string if that is unknown."""
    if named := _CHANGED.match(release.summary):
        return named[1]
    earlier = [it for it in releases if it.service == release.service and it.at_s < release.at_s]
    earlier = [it for it in earlier if it.ref != release.ref]
    return max(earlier, key=lambda it: it.at_s).ref if earlier else ""


def is_rollback(release: ChangeEvent, releases: Sequence[ChangeEvent]) -> bool:
    """Check whether ``release`` restores the version that the preceding release replaced."""
    earlier = [it for it in releases if it.service == release.service and it.at_s < release.at_s]
    last = max(earlier, key=lambda it: it.at_s, default=None)
    return last is not None and release.ref == previous_release(last, releases) != ""


def merge_starts(
    starts: Sequence[ChangeEvent], counted: Iterable[ChangeEvent], step_s: float
) -> list[ChangeEvent]:
    """Add the restarts that only a restart counter shows to the process starts, and sort them by time."""
    known = {(it.service, round(it.at_s / step_s)) for it in starts}
    near = range(-SAME_START_STEPS, SAME_START_STEPS + 1)
    new = (
        it
        for it in counted
        if known.isdisjoint((it.service, round(it.at_s / step_s) + by) for by in near)
    )
    return sorted((*starts, *new), key=lambda it: it.at_s)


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
    scale_outs: tuple[ChangeEvent, ...] = ()
    """The increases of a service's desired replicas."""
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

    @cached_property
    def restarts(self) -> tuple[ChangeEvent, ...]:
        """The process starts that no release, scale-out or rescheduling from a lost node explains."""
        periods = dict[str, list[tuple[float, float]]]()
        for it in (*self.releases, *self.scale_outs):
            periods.setdefault(it.service, []).append((it.at_s - ROLLOUT_S, it.at_s + ROLLOUT_S))
        for past in self.findings:
            for service in past.finding.affected if past.finding.check == NODE_LOST else ():
                periods.setdefault(service, []).append((past.from_s, past.to_s + ROLLOUT_S))
        return tuple(
            it
            for it in self.starts
            if not any(
                first_s <= it.at_s <= last_s for first_s, last_s in periods.get(it.service, ())
            )
        )

    @cached_property
    def gaps(self) -> tuple[tuple[int, int], ...]:
        """The first and the last step of each period in which almost no service has samples."""
        counts = np.zeros(self.steps)
        for signal in [(it, REQUESTS) for it in self.serving] or self.series:
            counts += np.isfinite(self.series[signal])
        if not counts.any():
            return ()
        is_gap = counts <= GAP_SHARE * np.median(counts[counts > 0])
        edges = np.flatnonzero(np.diff(np.concatenate(([0], is_gap, [0]))))
        found = zip(map(int, edges[::2]), map(int, edges[1::2] - 1), strict=True)
        return tuple((first, last) for first, last in found if 0 < first < last)

    def without_gaps(self, samples: Samples) -> Samples:
        """Return a copy of a series in which the samples in and next to the gaps are missing."""
        kept = samples.copy()
        for first, last in self.gaps:
            kept[max(0, first - GAP_EDGE_STEPS) : last + GAP_EDGE_STEPS + 1] = np.nan
        return kept

    def is_service(self, name: str) -> bool:
        """Check whether ``name`` is a monitored service, and not a machine or an external host."""
        return (
            name in self.stores
            or any(name == it for it, _ in self.series)
            or any(name == it.finding.service for it in self.findings)
        )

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
