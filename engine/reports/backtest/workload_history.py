"""Lost nodes, container restarts and scale-outs in past metrics. No I/O."""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence

from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import listed
from engine.observe.telemetry.metric_conventions import all_of, conventions
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Sample
from engine.observe.telemetry.promql.exporters.base import (
    ExporterChecks,
    FleetView,
    either,
    formula,
)
from engine.observe.telemetry.promql.exporters.hosts import NodeChecks, machine_names
from engine.observe.telemetry.promql.naming import short_host
from engine.observe.telemetry.promql.syntax import WINDOW, tagged
from engine.reports.backtest.fleet_history import NODE_LOST

RESTARTED, SCALED = "restarted", "scaled"
"""The signals of ``workload_events_query``."""
_PODS = all_of(lambda it: it.placement_metrics)
_READY = [pair for it in conventions().values() for pair in it.node_ready_metrics.items()]


class LostNodeChecks(ExporterChecks):
    """The nodes that are not Ready, and the machines whose node_exporter does not answer.

    The second alone is a warning, because only the exporter may have stopped.
    """

    name = "lost nodes"
    anchors = (*_PODS, *NodeChecks.anchors)
    checks = ()

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        rows = fleet.inventory.rows_of(NodeChecks.anchors)
        self._exporters = {it.get("instance", ""): it for it in rows}

    def signals(self) -> dict[str, str]:
        """Return the signals of the lost nodes and of the pods that are assigned to them."""
        by_pod = self._by("node", *self.fleet.inventory.present(_PODS, labels.POD))
        ready = either(*(self._last(self._by("node"), it, where=where) for it, where in _READY))
        not_ready = formula("{} == 0", ready)
        jobs = sorted({it.get("job", "") for it in self._exporters.values()})
        by = self._by("instance")
        up = either(*(self._last(by, "up", where=f"job={json.dumps(it)}") for it in jobs))
        return {
            "not_ready": not_ready,
            "pod": formula("{} and on (node) {}", self._last(by_pod, *_PODS), not_ready),
            "silent": formula("{} == 0", up),
        }

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> Iterator[CheckFinding]:
        """Yield a finding for each lost node that has monitored services."""
        fleet, not_ready = self.fleet, set[str]()
        pods, silent = defaultdict[str, set[str]](set), dict[str, list[str]]()
        for row, _ in (it for it in samples if not fleet.namer.objection(it.labels)):
            node, instance = short_host(row.get("node", "")), row.get("instance", "")
            if row.get("signal") == "not_ready":
                not_ready.add(node)
            elif row.get("signal") == "pod":
                pods[node].add(fleet.namer.workload(row))
            elif instance in self._exporters and (
                names := machine_names(fleet, self._exporters[instance])
            ):
                silent[names[0]] = names
        for node in sorted({*not_ready, *silent}):
            residents = pods[node]
            if node not in not_ready or fleet.inventory.names.isdisjoint(_PODS):
                names = silent.get(node, [node])
                residents = {it for name in names for it in fleet.residents.get(name, ())}
            symptoms = ["was not Ready"] * (node in not_ready)
            symptoms += ["stopped answering node_exporter scrapes"] * (node in silent)
            if services := sorted(filter(fleet.namer.is_monitored, residents)):
                yield CheckFinding(
                    check=NODE_LOST,
                    severity=(
                        FindingSeverity.CRITICAL if node in not_ready else FindingSeverity.WARNING
                    ),
                    object=CheckedObject("node", node),
                    summary=f"The node {node}, which ran {listed(services)}, {' and '.join(symptoms)}.",
                    affected=tuple(services),
                    since_ms=now_ms,
                )


def workload_events_query(fleet: FleetView) -> str:
    """Return the PromQL for the rises of restart counters and of desired replicas in one step.

    It has the placeholders ``WINDOW`` and ``{step}``, and is empty without a platform's metrics.
    """
    inventory = fleet.inventory

    def rise(name: str) -> str:
        if name not in inventory.names:
            return ""
        keys = (*labels.SCOPE, *labels.POD, *labels.CONTAINER, *labels.WORKLOAD)
        last = f"max by {inventory.syntax.listed(keys)} (last_over_time({name}{WINDOW}"
        return f"({last})) - {last} offset {{step}})) > 0)"

    signals = {
        RESTARTED: either(*map(rise, all_of(lambda it: it.restart_metrics))),
        SCALED: either(*map(rise, all_of(lambda it: it.replica_metrics))),
    }
    return tagged({name: it for name, it in signals.items() if it})
