"""Comparison of the fleet with the services that exist on the host. No I/O."""

import hashlib
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.project_names import former_names, name_with_project
from engine.config.host_discovery import DiscoveryConfig, has_options
from engine.config.loader import EngineSettings, binding_digest, with_discovered_workloads
from engine.config.services import internal_name
from engine.config.workload_changes import REMOVE_AFTER_S, reports_for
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
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import DiscoveredService, kind_of, service_kind
from engine.observe.topology.model import Connection, Omission, Provenance
from engine.observe.topology.references import References
from engine.remediation.resources.bindings import Binding, has_no_manager, is_process_without_port

JOIN_AFTER_S = 20.0
AD_HOC_JOIN_AFTER_S = 600.0
"""How long something must run that may be a one-off task, such as a server in somebody's terminal."""
TASK_JOIN_AFTER_S = 6 * 3_600.0
"""The same for a process without a manager or a port. The end of a dump or a report must not page."""
UNDEFINED_FOR_S = 6.0
"""How long a unit or program must be undefined. Unlike a container, a deployment does not delete it."""
CALLS_AFTER_S = 60.0
"""How long a new call waits for others."""
BURST_EPOCHS = 30
EPOCH_INTERVAL_S = 20.0
"""Each change of the fleet pauses collection. After a burst, changes are batched at this interval."""
FULL_RETRY_S = 900.0
PORT_RESERVE_EPOCHS = 10
"""Moved ports may exceed the burst, because a stale health check would page."""
FREE_RETURNS_PER_DAY = 3
FREE_MOVES_PER_HOUR = 6
FLAP_WAIT_S, MAX_FLAP_WAIT_S = 120.0, 1_800.0
"""A service that returns or moves more often must stay for this long first, doubled each time."""
MAX_REMEMBERED_CHANGES = 1_024
_Difference = str | RemovedWorkload | LearnedCall | MovedPort
"""A string is a new workload."""


class HostScan(NamedTuple):
    """What one scan has established. The keys are workloads, and the default is a failed scan."""

    found: Mapping[str, DiscoveredService] = {}
    gone: frozenset[str] = frozenset()
    """The monitored workloads that are proven not to be defined any more, or whose process has ended."""
    ad_hoc: frozenset[str] = frozenset()
    """The new workloads that run in somebody's session."""
    moved: tuple[MovedPort, ...] = ()
    last_ports: Mapping[str, Sequence[int]] = {}
    """The ports that each monitored workload had when it last ran."""


class _FlapDamper:
    """Makes the changes of one workload wait longer, the more often it has changed recently."""

    def __init__(self, free_changes: int, window_s: float) -> None:
        self._free_changes, self._window_s = free_changes, window_s
        self._changes: deque[tuple[float, str]] = deque(maxlen=MAX_REMEMBERED_CHANGES)

    def record(self, workloads: Iterable[str], now_s: float) -> None:
        self._changes.extend((now_s, it) for it in workloads)

    def wait_s(self, workload: str, now_s: float) -> float:
        """Return how long the workload's next change must last."""
        count = sum(it == workload and now_s - at_s < self._window_s for at_s, it in self._changes)
        excess = count - self._free_changes
        return 0.0 if excess < 0 else min(FLAP_WAIT_S * 2.0 ** min(excess, 8), MAX_FLAP_WAIT_S)


class HostDifferences:
    """Decides which differences between the host and the fleet have lasted long enough to report."""

    def __init__(self) -> None:
        self.left_out: tuple[str, ...] = ()
        """The workloads that are not monitored because the fleet is full."""
        self.postponed: tuple[Omission, ...] = ()
        """The new services that must run for longer than usual before they join."""
        self._since_s: dict[_Difference, float] = {}
        self._due_s: dict[_Difference, float] = {}
        self._spent_until_s = float("-inf")
        self._ports: dict[str, tuple[int, ...] | None] = {}
        """The moved port of each workload in the previous fleet."""
        self._ad_hoc: list[DiscoveredService] = []
        self._returns = _FlapDamper(FREE_RETURNS_PER_DAY + 1, 86_400.0)
        self._moves = _FlapDamper(FREE_MOVES_PER_HOUR, 3_600.0)

    @property
    def next_due_s(self) -> float:
        """When a scan should confirm the oldest difference."""
        waiting = (due_s for it, due_s in self._due_s.items() if it not in self.left_out)
        return max(min(waiting, default=float("inf")), self._allowed_from_s(BURST_EPOCHS))

    def _allowed_from_s(self, burst: int) -> float:
        return self._spent_until_s - (burst - 1) * EPOCH_INTERVAL_S

    def depend_on(self, references: References | None) -> object:
        """Return the part of ``references`` whose change can make a waiting difference due."""
        if references is None:
            return None
        missing = {it.service for it in self._since_s if isinstance(it, RemovedWorkload)}
        return (
            {it for it in references.configured if it[1] in missing},
            {it for it in references.observed if it[1] in missing},
            [it.name for it in self._ad_hoc if _is_called(it, references)],
        )

    def due(
        self,
        settings: EngineSettings,
        fleet: Manifest,
        scan: HostScan,
        calls: Sequence[LearnedCall],
        now_s: float,
        references: References | None = None,
    ) -> list[WorkloadsChanged]:
        """Return the reports to submit now, given a scan that has just ended."""
        self._record_changes(fleet, now_s)
        new = [it for it in additions(settings, fleet, scan.found) if self._has_run(it, scan)]
        self._ad_hoc = [scan.found[it.workload] for it in new if it.workload in scan.ad_hoc]
        leaving = dict(_removals(settings, fleet, scan))
        renamed = {
            it.workload: old
            for it in new
            for old in reversed(leaving)
            if _has_port_of(it, old, fleet, scan)
        }
        # A service that the user has excluded does not wait, and is not missing.
        unexplained = [it for it, s in leaving.items() if s and it not in renamed.values()]
        needed = _needed(settings, fleet, unexplained, references)
        damped_s = {it.workload: self._returns.wait_s(it.workload, now_s) for it in new}
        waits_s: dict[_Difference, float] = {
            **{key: max(it, _join_wait_s(key, scan, references)) for key, it in damped_s.items()},
            **{it: float("inf") if it.service in needed else s for it, s in leaving.items()},
            **{it: self._moves.wait_s(_workload_of(it, fleet), now_s) for it in scan.moved},
            **dict.fromkeys(calls, CALLS_AFTER_S),
        }
        self.postponed = tuple(
            _postponement(it.service, waits_s[it.workload], is_flapping=bool(damped_s[it.workload]))
            for it in new
            if waits_s[it.workload] > JOIN_AFTER_S
        )
        self._since_s = {it: self._since_s.get(it, now_s) for it in waits_s}
        self._due_s = {it: self._since_s[it] + wait_s for it, wait_s in waits_s.items()}
        # Both halves of a rename go into one epoch, so that there is one notice.
        self._due_s |= {key: self._due_s[old] for key, old in renamed.items() if not damped_s[key]}
        ripe = {it for it, due_s in self._due_s.items() if due_s <= now_s}
        moved = [it for it in scan.moved if it in ripe]
        burst = BURST_EPOCHS + (PORT_RESERVE_EPOCHS if moved else 0)
        if not ripe or now_s < self._allowed_from_s(burst):
            return []
        gone, added = [it for it in leaving if it in ripe], list[AddedWorkload]()
        for it in new:
            old = renamed.get(it.workload)
            may_join_early = old is None and not damped_s[it.workload]
            if it.workload in ripe and old is not None and it.found is not None:
                added.append(replace(it, found=replace(it.found, replaces=old.service)))
            elif it.workload in ripe or (
                may_join_early and _is_defined(binding_of(scan.found[it.workload].resource))
            ):
                added.append(it)
        reports, self.left_out = reports_for(fleet, added, gone, (*moved, *calls))
        if reports:
            self._spent_until_s = max(self._spent_until_s, now_s) + EPOCH_INTERVAL_S
        else:  # The fleet is full, or would be empty.
            self._due_s |= {it: now_s + FULL_RETRY_S for it in ripe if not isinstance(it, str)}
        return reports

    def _record_changes(self, fleet: Manifest, now_s: float) -> None:
        """Count the removals and moves that have taken effect. A report may be submitted twice."""
        before = self._ports
        self._ports = {it.workload: it.moved_port for it in fleet.service if it.is_on_host}
        self._returns.record(before.keys() - self._ports.keys(), now_s)
        moved = (key for key, it in self._ports.items() if before.get(key, it) != it)
        self._moves.record(moved, now_s)

    def _has_run(self, new: AddedWorkload, scan: HostScan) -> bool:
        """Check whether a service runs or has crashed since it ran. One that never ran stays out."""
        service = scan.found[new.workload]
        if service.state in ("", "completed") or (
            service.pid and service.state.endswith("errored")
        ):
            return True
        has_crashed = new.workload in self._since_s and service.state != "stopped"
        return has_crashed and _is_defined(binding_of(service.resource))


def _is_defined(binding: Binding | None) -> bool:
    return isinstance(binding, OrchestratorBinding) and binding.outlives_process


def _join_wait_s(workload: str, scan: HostScan, references: References | None) -> float:
    if is_process_without_port(binding_of(scan.found[workload].resource)):
        return TASK_JOIN_AFTER_S
    is_ad_hoc = workload in scan.ad_hoc and not _is_called(scan.found[workload], references)
    return AD_HOC_JOIN_AFTER_S if is_ad_hoc else JOIN_AFTER_S


def _postponement(service: str, wait_s: float, *, is_flapping: bool) -> Omission:
    why = "It has come and gone repeatedly" if is_flapping else "It may be a one-off task"
    return Omission(service, f"{why}, so it joins when it has run for {wait_s / 60:g} minutes.")


def _is_called(service: DiscoveredService, references: References | None) -> bool:
    """Check whether a service uses the port or socket. A remote namesake only shortens a wait."""
    return any(
        it.path == service.resource.get("socket") if it.path else it.port in service.ports
        for it in (references.unmonitored if references else ())
    )


def _workload_of(moved: MovedPort, fleet: Manifest) -> str:
    return spec.workload if (spec := fleet.spec(moved.service)) else ""


def _needed(
    settings: EngineSettings,
    fleet: Manifest,
    missing: Sequence[RemovedWorkload],
    references: References | None,
) -> set[str]:
    """Return the missing services whose absence is an outage.

    That includes each process without a manager, because nothing tells its crash from a stop.
    """
    resources = with_discovered_workloads(settings, fleet).resources
    bindings = {str(it.service): resources.get(it.service) for it in missing}
    ended = {name for name, it in bindings.items() if has_no_manager(it)}
    if references is None:
        return ended
    # A crash or a failed deployment is enough to make a plain container vanish.
    deleted = [
        name
        for name, it in bindings.items()
        if not (isinstance(it, OrchestratorBinding) and it.vanishes_on_crash)
    ]
    return ended | references.needed(bindings.keys() - ended, deleted=deleted)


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
    probed = settings.probe.service if settings.probe is not None else ""
    for spec in (it for it in fleet.service if it.is_on_host and it.name != probed):
        binding, removal = bindings.get(spec.name), RemovedWorkload(spec.name, spec.bound)
        there = scan.found.get(spec.workload)
        # A pattern that matches only the project must not drop a service that joined without it.
        shown = (former_names(there) or (there.name,)) if there else ()
        shown += (there.name,) if there and there.name in config.exclude else ()
        is_discovered = spec.found is not None and spec.name not in settings.resources
        if is_discovered and (binding is None or config.leaves_out(binding, spec.name, *shown)):
            yield removal, 0.0
        elif has_no_manager(binding) and not is_discovered:
            continue  # The end of a process proves no intent, and the user expects this one to run.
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
    own = (it for it in fleet.service if not it.workload and not it.node)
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
            is_qualified = name != internal_name(it.name)
            spellings = (it.name, *former_names(replace(it, name=name) if is_qualified else it))
            is_described = not described.isdisjoint(map(name_key, spellings))
            is_unwanted = is_described or config.leaves_out(binding, name, *spellings)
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
    if qualified := name_with_project(service):
        yield internal_name(qualified)
    yield internal_name(f"{service.name} {service.location}")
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
    names = {it.name for it in fleet.service if not it.node}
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
