"""The interface of an exporter's checks, and helpers for their queries. No I/O."""

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import ClassVar, NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.model import Check, CheckFinding
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.naming import ServiceNamer
from engine.observe.telemetry.promql.syntax import WINDOW, selector, tagged


class FleetView(NamedTuple):
    """What the checks of exporters know about the server and its services."""

    inventory: Inventory
    namer: ServiceNamer
    residents: Mapping[str, frozenset[str]]
    """The services on each machine, by the machine's short name or address."""
    entries: tuple[str, ...] = ()
    """The services behind an ingress controller."""


class ObjectReading(NamedTuple):
    """The signals of one object, such as a filesystem, at one time."""

    labels: dict[str, str]
    values: dict[str, float]


class ExporterChecks(ABC):
    """The checks that one kind of exporter feeds, with the earlier readings that they need.

    Where a fleet has many objects, the query returns only those that are close to a threshold.
    """

    name: ClassVar[str]
    anchors: ClassVar[tuple[str, ...]]
    """The metrics that show that the exporter is there. Their labels are inspected."""
    checks: ClassVar[tuple[Check, ...]]
    further_metrics: ClassVar[tuple[str, ...]] = ()
    """Other metrics whose labels the checks need."""
    further_labels: ClassVar[tuple[str, ...]] = ()
    """The labels that must be inspected besides those that name services and machines."""
    workload_metrics: ClassVar[tuple[str, ...]] = ()
    """The anchors whose series are about containers or workloads, and so show services."""
    sampled_metrics: ClassVar[tuple[str, ...]] = ()
    """The anchors that come from a second source, with a sample interval of its own."""

    def __init__(self, fleet: FleetView) -> None:
        self.fleet = fleet

    @abstractmethod
    def signals(self) -> dict[str, str]:
        """Return the PromQL of each signal. It is empty if the server lacks the signal's metrics."""

    @abstractmethod
    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> Iterable[CheckFinding]:
        """Return the findings for the query's result at ``now_ms``, which must not decrease."""

    def promql(self) -> str:
        """Return one query for all signals, with the placeholder ``WINDOW``."""
        return tagged({name: it for name, it in self.signals().items() if it})

    def _by(self, *keys: str) -> str:
        """Return the labels that identify an object, together with those of its environment."""
        inventory = self.fleet.inventory
        return inventory.syntax.listed((*inventory.present(self.anchors, labels.SCOPE), *keys))

    def _last(self, by: str, *names: str, where: str = "", combine: str = "max") -> str:
        """Return the PromQL for the newest value of the first of ``names`` that the server has."""
        return self._over("last_over_time", by, names, where, combine)

    def _rate(self, by: str, *names: str, where: str = "", combine: str = "max") -> str:
        return self._over("rate", by, names, where, combine)

    def _over(self, function: str, by: str, names: Sequence[str], where: str, combine: str) -> str:
        # An upgrade may have renamed the metric, so that the period has both names.
        there = [it for it in names if it in self.fleet.inventory.names]
        parts = [
            f"{combine} by {by} ({function}({selector(it, *filter(None, [where]))}{WINDOW}))"
            for it in there
        ]
        return f"({' or '.join(parts)})" if len(parts) > 1 else "".join(parts)


def formula(template: str, *parts: str) -> str:
    """Fill ``parts`` into a PromQL template, or return an empty string if one of them is empty."""
    return f"({template.format(*parts)})" if all(parts) else ""


def either(*parts: str) -> str:
    """Return the union of the expressions that are not empty."""
    return formula("{}", " or ".join(filter(None, parts)))


def readings_by[Key: Hashable](
    samples: Iterable[Sample], key: Callable[[Labels], Key]
) -> dict[Key, ObjectReading]:
    """Group samples by object. If an object has a signal twice, the larger value is kept."""
    found = defaultdict[Key, ObjectReading](lambda: ObjectReading({}, {}))
    for row, value in samples:
        reading, signal = found[key(row)], row.get("signal", "")
        reading.labels.update(row)
        reading.values[signal] = max(value, reading.values.get(signal, value))
    return dict(found)


INTEGRATION_EXPORTERS = ExtensionPoint[tuple[type[ExporterChecks], ...]]("exporters")
"""The exporters of platforms and proxies. Those of data stores are in ``STORE_EXPORTERS``."""
