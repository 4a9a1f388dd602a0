"""Comparison of the fleet with the services that exist on the host. No I/O."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.config.discovery.capabilities import binding_of
from engine.config.host_discovery import DiscoveryConfig, has_options
from engine.config.loader import EngineSettings, binding_digest, with_discovered_workloads
from engine.config.services import internal_name
from engine.config.workload_changes import REMOVE_AFTER_S, reports_for
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.join_tokens import name_key, names_in_use
from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    AddedWorkload,
    HostWorkload,
    LearnedCall,
    MovedPort,
    RemovedWorkload,
    ServiceName,
    WorkloadsChanged,
)
from engine.remediation.orchestrators.discovered import DiscoveredService, kind_of, service_kind
from engine.remediation.resources.bindings import Binding, Supervisord, Systemd
from engine.topology.model import Connection, Provenance

JOIN_AFTER_S = 20.0
AD_HOC_JOIN_AFTER_S = 600.0
"""How long something must run that may be a one-off task, such as a process without a manager."""
UNDEFINED_FOR_S = 6.0
"""How long a unit or program must be undefined. Unlike a container, a deployment does not delete it."""
CALLS_AFTER_S = 60.0
"""How long a new call waits for others."""
BURST_EPOCHS = 30
EPOCH_INTERVAL_S = 900.0
"""Each change of the fleet is kept for good. After a burst, changes are batched at this interval."""
PORT_RESERVE_EPOCHS = 10
"""Moved ports may exceed the burst, because a stale health check would page."""


class HostScan(NamedTuple):
    """What one scan has established. The keys are workloads, and the default is a failed scan."""

    found: Mapping[str, DiscoveredService] = {}
    gone: frozenset[str] = frozenset()
    """The monitored workloads that are proven not to be defined any more."""
    ad_hoc: frozenset[str] = frozenset()
    moved: tuple[MovedPort, ...] = ()
    last_ports: Mapping[str, Sequence[int]] = {}
    """The ports that each monitored workload had when it last ran."""


class HostDifferences:
    """Decides which differences between the host and the fleet have lasted long enough to report."""

    def __init__(self) -> None:
        self.left_out: tuple[str, ...] = ()
        """The workloads that are not monitored because the fleet is full."""
        self._due_s: dict[str | RemovedWorkload | LearnedCall, float] = {}
        self._spent_until_s = float("-inf")

    @property
    def next_due_s(self) -> float:
        """When a scan should confirm the oldest difference."""
        waiting = (due_s for it, due_s in self._due_s.items() if it not in self.left_out)
        return max(min(waiting, default=float("inf")), self._allowed_from_s(BURST_EPOCHS))

    def _allowed_from_s(self, burst: int) -> float:
        return self._spent_until_s - (burst - 1) * EPOCH_INTERVAL_S

    def due(
        self,
        settings: EngineSettings,
        fleet: Manifest,
        scan: HostScan,
        calls: Sequence[LearnedCall],
        now_s: float,
    ) -> list[WorkloadsChanged]:
        """Return the reports to submit now, given a scan that has just ended."""
        new = [it for it in additions(settings, fleet, scan.found) if self._has_run(it, scan)]
        leaving = dict(_removals(settings, fleet, scan))
        waits: list[tuple[str | RemovedWorkload | LearnedCall, float]] = [
            *(
                (it.workload, AD_HOC_JOIN_AFTER_S if it.workload in scan.ad_hoc else JOIN_AFTER_S)
                for it in new
            ),
            *leaving.items(),
            *((it, CALLS_AFTER_S) for it in calls),
        ]
        self._due_s = {it: self._due_s.get(it, now_s + wait_s) for it, wait_s in waits}
        ripe = {it for it, due_s in self._due_s.items() if due_s <= now_s}
        burst = BURST_EPOCHS + (PORT_RESERVE_EPOCHS if scan.moved else 0)
        if not (ripe or scan.moved) or now_s < self._allowed_from_s(burst):
            return []
        gone, added = [it for it in leaving if it in ripe], list[AddedWorkload]()
        for it in new:
            # Both halves of a rename go into one epoch, so that there is one notice.
            old = next((one for one in leaving if _has_port_of(it, one, fleet, scan)), None)
            if old is not None and it.found is not None:
                if old in gone:
                    added.append(replace(it, found=replace(it.found, replaces=old.service)))
                self._due_s[it.workload] = self._due_s[old]
            elif it.workload in ripe or _is_defined(binding_of(scan.found[it.workload].resource)):
                added.append(it)
        reports, self.left_out = reports_for(fleet, added, gone, (*scan.moved, *calls))
        if reports:
            self._spent_until_s = max(self._spent_until_s, now_s) + EPOCH_INTERVAL_S
        else:  # The fleet is full, or would be empty.
            self._due_s |= {it: now_s + EPOCH_INTERVAL_S for it in ripe if not isinstance(it, str)}
        return reports

    def _has_run(self, new: AddedWorkload, scan: HostScan) -> bool:
        """Check whether a service runs or has crashed since it ran. One that never ran stays out."""
        service = scan.found[new.workload]
        if service.state in ("", "completed"):
            return True
        has_crashed = new.workload in self._due_s and service.state != "stopped"
        return has_crashed and _is_defined(binding_of(service.resource))


def _is_defined(binding: Binding | None) -> bool:
    return isinstance(binding, Systemd | Supervisord)


def _has_port_of(new: AddedWorkload, old: RemovedWorkload, fleet: Manifest, scan: HostScan) -> bool:
    spec = fleet.spec(old.service)
    ports = scan.last_ports.get(spec.workload, ()) if spec else ()
    return not set(ports).isdisjoint(scan.found[new.workload].ports)


def _removals(
    settings: EngineSettings, fleet: Manifest, scan: HostScan
) -> Iterator[tuple[RemovedWorkload, float]]:
    """Yield the services that are gone or excluded, each with how long that must last."""
    config = settings.discovery or DiscoveryConfig()
    bindings = with_discovered_workloads(settings, fleet).resources
    probed = settings.promise.service if settings.promise is not None else ""
    for spec in (it for it in fleet.service if it.is_on_host and it.name != probed):
        binding, removal = bindings.get(spec.name), RemovedWorkload(spec.name, spec.bound)
        shown = there.name if (there := scan.found.get(spec.workload)) else spec.name
        is_discovered = spec.found is not None and spec.name not in settings.resources
        if is_discovered and (binding is None or config.leaves_out(binding, spec.name, shown)):
            yield removal, 0.0
        elif spec.workload in scan.gone:
            yield removal, UNDEFINED_FOR_S if _is_defined(binding) else REMOVE_AFTER_S


def additions(
    settings: EngineSettings, fleet: Manifest, found: Mapping[str, DiscoveredService]
) -> Iterator[AddedWorkload]:
    """Yield the wanted services that the fleet lacks. A listed one keeps its name and its settings."""
    config, watch = settings.discovery, fleet.host_watch
    if config is None or watch is None:
        return
    listed = {config.workload_of(it): name for name, it in settings.resources.items()}
    skipped = {*(it.workload for it in fleet.service), *watch.deleted}
    # The user has described these in another way, such as by commands or without a resource.
    own = (it for it in fleet.service if not it.workload and not it.place)
    described = {name_key(name) for it in own for name in (it.name, *it.aliases)}
    taken = {*names_in_use(fleet), *map(name_key, settings.resources)}
    for workload in sorted(found.keys() - skipped):
        it, details = found[workload], None
        binding = binding_of(it.resource)
        if name := listed.get(workload):
            binding = None if fleet.spec(name) else settings.resources[name]
        else:
            name = next(one for one in _names(it, workload) if name_key(one) not in taken)
            details = _details(it)
            is_unwanted = (
                config.leaves_out(binding, name, it.name) or name_key(it.name) in described
            )
            if (
                is_unwanted
                or len(details.resource) > MAX_TEXT
                or (binding and has_options(binding))
            ):
                continue
        if binding is not None:
            taken.add(name_key(name))
            yield AddedWorkload(
                *(ServiceName(name), workload, binding_digest(binding), watch.bound),
                *(service_kind(it.program), kind_of(it.program)[1], details),
            )


def _names(service: DiscoveredService, workload: str) -> Iterator[str]:
    """Yield names for a service, in order of preference."""
    yield internal_name(service.name)
    yield internal_name(f"{service.name} {service.place}")
    digest = hashlib.sha256(workload.encode()).hexdigest()
    for digits in range(6, 24):
        yield f"{internal_name(service.name)[:40]}-{digest[:digits]}"


def _details(service: DiscoveredService) -> HostWorkload:
    # The ledger is copied and kept for good, so it gets no URL that may hold a token.
    is_public = len(service.health) <= MAX_TEXT and {"?", "@"}.isdisjoint(service.health)
    formats = {service.log: service.log_format} | {it.path: it.format for it in service.logs}
    logs = [it for it in formats if 0 < len(it) <= MAX_TEXT and it.isprintable()][:MAX_ITEMS]
    return HostWorkload(
        msgspec.json.encode(dict(service.resource)).decode(),
        service.health if is_public else "",
        tuple(it for it in logs if formats[it] != "json"),
        tuple(it for it in logs if formats[it] == "json"),
        service.job,
    )


def missing_calls(fleet: Manifest, connections: Sequence[Connection]) -> list[LearnedCall]:
    """Return the configured or observed connections between local services that ``fleet`` lacks."""
    names = {it.name for it in fleet.service if not it.place}
    known = {(it.caller, it.callee) for it in fleet.call}
    return [
        LearnedCall(
            ServiceName(it.caller),
            ServiceName(it.callee),
            "environment" if Provenance.CONFIGURED in it.known_by else "sockets",
        )
        for it in connections
        if {Provenance.CONFIGURED, Provenance.OBSERVED}.intersection(it.known_by)
        and len(names & {it.caller, it.callee}) == 2
        and (it.caller, it.callee) not in known
    ]
