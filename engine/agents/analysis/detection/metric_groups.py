"""Partitioning of services into groups, to limit the time for one scoring step. No I/O.

The cost of a step, and especially of adding signals, grows with the number of signals scored
together. Each service is assigned to a group, with all its metrics, when it first appears. A system
of ordinary size needs one group.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from engine.agents.analysis.detection.multivariate import MultivariateDetector, ServiceOutlier
from engine.agents.analysis.detection.row_assembly import Row, RowAssembler, Signal

TARGET_GROUP_SIGNALS = 1_000
"""Once a group has this many signals, new services go into a new group."""
MAX_GROUP_SIGNALS = 2_000
"""Maximum number of signals per group. Samples of further signals are dropped and counted."""
MAX_QUEUED_PARTS = 256
"""Maximum number of row parts waiting to be scored. The oldest are dropped and counted."""


class GroupOutliers(NamedTuple):
    """The services of one group whose metrics were outliers in one sampling interval."""

    at_s: float
    """Timestamp of the row's first sample."""
    group: int
    standouts: Sequence[ServiceOutlier]


class _Group:
    """A group of services whose metrics are scored together."""

    def __init__(self, crowd: MultivariateDetector) -> None:
        self.crowd = crowd
        self.signals: set[Signal] = set()


class MetricGroups:
    """Finds the services with outlying metrics, scoring the services in groups of limited size."""

    def __init__(
        self, services: Sequence[str], calls: Iterable[tuple[str, str]], step_s: float
    ) -> None:
        self._services, self._calls = dict.fromkeys(services), tuple(calls)
        self._gathering = RowAssembler(step_s)
        self._groups: list[_Group] = []
        self._group_of: dict[str, int] = {}
        self._waiting: deque[tuple[float, int, Row]] = deque()
        self.dropped = 0
        """Number of samples dropped because of ``MAX_GROUP_SIGNALS`` or because the queue was full."""

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Score the given services from now on. Those that remain keep their group and baselines."""
        self._services, self._calls = dict.fromkeys(services), tuple(calls)
        self._group_of = {name: it for name, it in self._group_of.items() if name in self._services}
        for group in self._groups:
            group.signals = {it for it in group.signals if it[0] in self._services}
            group.crowd.follow(services, self._calls)

    def add(self, at_s: float, signal: Signal, value: float) -> None:
        """Queue one metric sample for outlier scoring."""
        self._gathering.add(at_s, signal, value)

    def judged(self, max_groups: int | None = None) -> Iterator[GroupOutliers]:
        """Score the pending metric samples and yield the outliers, up to the given number of results.

        There is one result for each group of services and each sampling interval.
        """
        for at_s, row in self._gathering.done():
            self._waiting.extend((at_s, group, part) for group, part in self._parts(row))
        while len(self._waiting) > MAX_QUEUED_PARTS:
            self.dropped += len(self._waiting.popleft()[2])
        for _ in range(
            len(self._waiting) if max_groups is None else min(max_groups, len(self._waiting))
        ):
            at_s, group, part = self._waiting.popleft()
            yield GroupOutliers(at_s, group, self._groups[group].crowd.step(part))

    def _parts(self, row: Row) -> Iterator[tuple[int, Row]]:
        """Split the metric samples of one interval by service group, omitting empty groups."""
        by_service: dict[str, Row] = {}
        for signal, value in row.items():
            if signal[0] in self._services:
                by_service.setdefault(signal[0], {})[signal] = value
        parts: dict[int, Row] = {}
        for service, samples in by_service.items():
            group_index = self._group_of.get(service)
            if group_index is None:
                group_index = self._group_of[service] = self._with_room()
            known = self._groups[group_index].signals
            for signal, value in samples.items():
                if signal in known or len(known) < MAX_GROUP_SIGNALS:
                    known.add(signal)
                    parts.setdefault(group_index, {})[signal] = value
                else:
                    self.dropped += 1
        yield from parts.items()

    def _with_room(self) -> int:
        """Return the index of the group for the next new service, creating a group if necessary."""
        if not self._groups or len(self._groups[-1].signals) >= TARGET_GROUP_SIGNALS:
            self._groups.append(_Group(MultivariateDetector(tuple(self._services), self._calls)))
        return len(self._groups) - 1
