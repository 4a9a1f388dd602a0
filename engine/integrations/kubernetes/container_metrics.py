"""The checks that cAdvisor and kube-state-metrics feed. No I/O.

cAdvisor is part of the kubelet. It reports the same metrics where it runs alone, as with Docker.
"""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.core.quantities import pluralize
from engine.integrations.kubernetes.metrics import PODS, RESTARTS
from engine.observe.checks.host import load, memory
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.load import LoadReading, ServiceLoad, load_findings
from engine.observe.checks.host.memory import (
    MemoryReading,
    OomKillTracker,
    ServiceMemory,
    memory_findings,
)
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.exporters.base import (
    ExporterChecks,
    FleetView,
    ObjectReading,
    either,
    formula,
    readings_by,
)
from engine.observe.telemetry.promql.exporters.containers import (
    CPU_TIME,
    WORKING_SET,
    container_labels,
    real_containers,
)
from engine.observe.telemetry.promql.exporters.hosts import CRITICAL_MS, WARNING_MS
from engine.observe.telemetry.promql.naming import first_value

DOWN_MS = 60_000
"""How long a workload must have no ready replica. The strategy Recreate causes a shorter gap."""
DEGRADED_MS = 600_000
"""How long replicas must be missing for no known reason. A rollout takes less."""
CRASH_LOOP_RESTARTS = 3
_REPLICAS = (
    ("kube_deployment_status_replicas_available", "kube_deployment_spec_replicas"),
    ("kube_statefulset_status_replicas_ready", "kube_statefulset_replicas"),
    ("kube_daemonset_status_number_ready", "kube_daemonset_status_desired_number_scheduled"),
)


class ContainerChecks(ExporterChecks):
    """The memory limits, CPU limits, out-of-memory kills and replicas of containers."""

    name = "cAdvisor and kube-state-metrics"
    anchors = (WORKING_SET, CPU_TIME, RESTARTS, PODS, *(it for it, _ in _REPLICAS))
    workload_metrics = anchors
    sampled_metrics = anchors[2:]
    checks = (memory.LIMIT, memory.OOM_KILL, load.THROTTLED, SERVICE_DOWN)

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._limits = LastingFindings(CRITICAL_MS, WARNING_MS)
        self._outages = LastingFindings(DOWN_MS, DOWN_MS)
        self._shortages = LastingFindings(DOWN_MS, DEGRADED_MS)
        self._tracker = OomKillTracker()
        self._kills = Counter[str]()
        self._counters: dict[tuple[str, ...], float] = {}

    def signals(self) -> dict[str, str]:
        """Return the signals of the containers that are near a limit, restart or are not ready."""
        inventory = self.fleet.inventory
        by = self._by(*container_labels(inventory, self.anchors))
        real = real_containers(inventory)
        used = self._last(by, WORKING_SET, where=real)
        limit = either(
            formula("{} > 0", self._last(by, "container_spec_memory_limit_bytes", where=real)),
            self._last(by, "kube_pod_container_resource_limits", where='resource="memory"'),
            self._last(by, "kube_pod_container_resource_limits_memory_bytes"),
        )
        throttled = formula(
            "{} / {} >= 0.5",
            self._rate(by, "container_cpu_cfs_throttled_periods_total", where=real),
            self._rate(by, "container_cpu_cfs_periods_total", where=real),
        )
        quota = either(
            formula("{} / {}", *(self._last(by, f"container_spec_cpu_{it}") for it in ("quota", "period"))),
            self._last(by, "kube_pod_container_resource_limits", where='resource="cpu"'),
            self._last(by, "kube_pod_container_resource_limits_cpu_cores"),
            self._rate(by, CPU_TIME),
        )  # fmt: skip
        throttled_seconds = self._rate(by, "container_cpu_cfs_throttled_seconds_total")
        found = {
            "used": formula("{0} and {0} / {1} >= 0.9", used, limit),
            "limit": formula("{1} and {0} / {1} >= 0.9", used, limit),
            "throttled": throttled,
            "paused": formula("{} and {}", throttled_seconds, throttled),
            "quota": formula("{} and {}", quota, throttled),
        }
        found |= self._counter_signals("restarts", RESTARTS, by, "")
        found |= self._counter_signals("kills", "container_oom_events_total", by, real)
        return found | self._state_signals(by, found["restarts"])

    def _counter_signals(self, signal: str, name: str, by: str, where: str) -> dict[str, str]:
        """Return a counter's value and its value 10 minutes earlier, where the two differ."""
        now = self._last(by, name, where=where)
        before = formula("max by {} (min_over_time({}[10m]))", by, name)
        return {
            signal: formula("{} > {}", now, before),
            f"{signal}_before": formula("{} < {}", before, now),
        }

    def _state_signals(self, by: str, restarted: str) -> dict[str, str]:
        with_reason = self._by(*container_labels(self.fleet.inventory, self.anchors), "reason")
        ended = self._last(
            with_reason,
            "kube_pod_container_status_last_terminated_reason",
            "kube_pod_container_status_terminated_reason",
            where='reason="OOMKilled"',
        )
        stuck = 'reason!~"ContainerCreating|PodInitializing"'
        waiting = self._last(with_reason, "kube_pod_container_status_waiting_reason", where=stuck)
        workloads = self._by(*labels.WORKLOAD)
        ready, wanted = (self._last(workloads, *it) for it in zip(*_REPLICAS, strict=True))
        return {
            "oom_killed": formula("{} == 1 and on {} {}", ended, by, restarted),
            "waiting": formula("{} == 1", waiting),
            "unschedulable": formula("{} == 1", self._last(by, "kube_pod_status_unschedulable")),
            "ready": formula("{} < {}", ready, wanted),
            "wanted": formula("{} > {}", wanted, ready),
        }

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> list[CheckFinding]:
        """Return the findings of all monitored services."""
        namer, services = self.fleet.namer, defaultdict[str, list[ObjectReading]](list)
        # The reason for a container's last exit must not replace the reason for which it waits.
        ordered = sorted(samples, key=lambda it: it.labels.get("signal") == "waiting")
        for it in readings_by(ordered, _container).values():
            if namer.is_monitored(service := namer.workload(it.labels)):
                services[service].append(it)
        limits = [it for name, own in services.items() for it in _limit_findings(name, own)]
        states = [_state_finding(name, own) for name, own in services.items()]
        explained = [it for it in states if it is not None and it.details]
        # Both filters see an outage, so that it keeps its onset when a reason appears.
        lasting = (
            *self._shortages.apply(filter(None, states), now_ms, once=False),
            *self._outages.apply(explained, now_ms, once=False),
        )
        worst = {it.identity: it for it in sorted(lasting, key=lambda it: it.severity)}
        return [
            *self._limits.apply(limits, now_ms, once=False),
            *self._kill_findings(services, now_ms),
            *worst.values(),
        ]

    def _kill_findings(
        self, services: Mapping[str, Sequence[ObjectReading]], now_ms: int
    ) -> list[CheckFinding]:
        counters, new = dict[tuple[str, ...], float](), Counter[str]()
        for service, readings in services.items():
            for row, values in readings:
                rises = dict[str, float]()
                for signal in values.keys() & {"restarts", "kills"}:
                    key = (*_container(row), signal)
                    before = values.get(f"{signal}_before", values[signal])
                    rises[signal] = values[signal] - self._counters.get(key, before)
                    counters[key] = values[signal]
                # Where Kubernetes restarts the container, cAdvisor would count the same kill again.
                is_kubernetes = (
                    first_value(row, labels.POD) and RESTARTS in self.fleet.inventory.names
                )
                by_restart = rises.get("restarts", 0) if "oom_killed" in values else 0
                new[service] += max(
                    0, round(by_restart if is_kubernetes else rises.get("kills", 0))
                )
        self._counters = counters
        # The tracker counts only increases, so it first needs each service's earlier total.
        self._kills.update(dict.fromkeys(new, 0))
        list(self._tracker.evaluate(self._kill_reading(), now_ms))
        self._kills.update(new)
        found = self._tracker.evaluate(self._kill_reading(), now_ms)
        return [replace(it, next_command="") for it in found]

    def _kill_reading(self) -> MemoryReading:
        services = (
            ServiceMemory(service=name, cgroup=name, oom_kills=count)
            for name, count in self._kills.items()
        )
        return MemoryReading(total_bytes=0, available_bytes=0, services=tuple(services))


def _container(row: Labels) -> tuple[str, ...]:
    keys = (labels.NAMESPACE, labels.ENVIRONMENT, labels.POD, labels.CONTAINER, labels.WORKLOAD)
    return (*(first_value(row, it) for it in keys), row.get("name", ""))


def _command(row: Labels) -> str:
    """Return the command that describes the pod, the workload or the container of a series."""
    kind = next((it for it in labels.WORKLOAD if it in row), "pod")
    name = row.get(kind) or first_value(row, labels.POD)
    if not name:
        return shlex.join(("docker", "stats", "--no-stream", "--", row.get("name", "")))
    namespace = first_value(row, labels.NAMESPACE) or "default"
    return shlex.join(("kubectl", "describe", f"--namespace={namespace}", f"{kind}/{name}"))


def _limit_findings(service: str, readings: Sequence[ObjectReading]) -> Iterator[CheckFinding]:
    for row, values in readings:
        used, limit = int(values.get("used", 0)), int(values.get("limit", 0))
        usage = ServiceMemory(service=service, cgroup="", used_bytes=used, limit_bytes=limit)
        throttling = ServiceLoad(
            service=service,
            throttled_periods=values.get("throttled", 0),
            throttled=values.get("paused", 0),
            quota_cores=round(values.get("quota", 0), 2),
        )
        for it in (
            *memory_findings(MemoryReading(total_bytes=0, available_bytes=0, services=(usage,))),
            *load_findings(LoadReading(cores=1, services=(throttling,))),
        ):
            yield replace(it, next_command=_command(row))


def _state_finding(service: str, readings: Sequence[ObjectReading]) -> CheckFinding | None:
    """Return a finding if a service lacks replicas or its containers cannot run. Its details are the reasons."""
    reasons = dict[str, Labels]()
    for row, values in readings:
        restarts = round(values.get("restarts", 0) - values.get("restarts_before", 0))
        if "waiting" in values:
            reasons[f"A container is waiting with the reason {row.get('reason', 'unknown')}."] = row
        elif restarts >= CRASH_LOOP_RESTARTS:
            reasons[f"A container restarted {pluralize(restarts, 'time')} in 10 minutes."] = row
        elif "unschedulable" in values:
            reasons["A pod cannot be scheduled."] = row
    short = next((it for it in readings if {"ready", "wanted"} <= it.values.keys()), None)
    if short is None and not reasons:
        return None
    ready, wanted = (int(short.values[it]) if short else 0 for it in ("ready", "wanted"))
    state = f"has {ready} of {pluralize(wanted, 'replica')} ready" if short else "is unhealthy"
    rows = [*reasons.values(), *(it.labels for it in readings if it is short)]
    return CheckFinding(
        check=SERVICE_DOWN.id,
        severity=FindingSeverity.CRITICAL if short and not ready else FindingSeverity.WARNING,
        object=CheckedObject("service", service),
        service=service,
        summary=" ".join((f"{service} {state}.", *list(reasons)[:1])),
        next_command=_command(rows[0]),
        value=ready,
        limit=wanted,
        details=tuple(reasons),
    )
