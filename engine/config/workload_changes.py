"""Comparison of the fleet with the workloads that exist in its watched namespaces. No I/O."""

import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain

from engine.config.loader import EngineSettings, binding_digest, with_discovered_workloads
from engine.config.services import internal_name
from engine.consensus.cluster.join_tokens import name_key, names_in_use
from engine.consensus.cluster.watched_workloads import (
    MAX_REPORT_BYTES,
    MAX_REPORTS,
    WorkloadAmendments,
    with_workloads,
)
from engine.core.codec import encode
from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    AddedWorkload,
    MovedPort,
    RemovedWorkload,
    ServiceName,
    WorkloadLink,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import MAX_FLEET_BYTES, Manifest
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.workload_watch import Candidate, WorkloadKey, workload_key

ADD_AFTER_S = 10.0
"""How long a workload must exist, so that the workloads of one installation join together."""
REMOVE_AFTER_S = 30.0
"""How long a workload must be gone, so that deleting and recreating it keeps its settings."""
MAX_DISCOVERED_FLEET_BYTES = MAX_FLEET_BYTES - 4_096
"""Discovery stops short of the manifest's size limit, which leaves room for operators' edits."""
MAX_AT_ONCE = MAX_REPORTS * MAX_ITEMS
_Change = AddedWorkload | RemovedWorkload


def key_of(binding: OrchestratorBinding) -> WorkloadKey | None:
    """Return what identifies the workload of ``binding``, or None outside a cluster."""
    return binding.workload_key


class WorkloadDifferences:
    """Decides which workloads to add to the fleet and which to remove, once a difference has lasted."""

    def __init__(self) -> None:
        self.left_out: tuple[str, ...] = ()
        """The workloads that are not monitored because the fleet is full."""
        self._since_s: dict[_Change, float] = {}

    def due(
        self,
        settings: EngineSettings,
        fleet: Manifest,
        found: Mapping[WorkloadKey, Candidate],
        is_visible: Callable[[OrchestratorBinding], bool],
        now_s: float,
    ) -> list[WorkloadsChanged]:
        """Return the reports to submit now.

        ``found`` has the existing workloads. ``is_visible`` returns whether the list of a
        workload's kind is current. If it is not, the workload's absence means nothing.
        """
        wanted: list[_Change] = [
            *_removals(settings, fleet, found, is_visible),
            *_additions(settings, fleet, found),
        ]
        self._since_s = {it: self._since_s.get(it, now_s) for it in wanted}
        ages = [(it, now_s - since_s) for it, since_s in self._since_s.items()]
        gone = [it for it, s in ages if isinstance(it, RemovedWorkload) and s >= REMOVE_AFTER_S]
        new = [it for it, _ in ages if isinstance(it, AddedWorkload)]
        if not any(isinstance(it, AddedWorkload) and s >= ADD_AFTER_S for it, s in ages):
            new = []
        reports, self.left_out = reports_for(fleet, new, gone)
        return reports


def reports_for(
    fleet: Manifest,
    new: list[AddedWorkload],
    gone: Sequence[RemovedWorkload],
    links: Sequence[WorkloadLink] = (),
) -> tuple[list[WorkloadsChanged], tuple[str, ...]]:
    """Return one epoch's reports of the changes that have an effect, and the workloads without room."""
    rest = with_workloads(fleet, WorkloadAmendments(removed=tuple(gone)))
    removed = tuple(it for it in gone if rest.spec(it.service) is None)
    added = _fitting(rest, new[:MAX_AT_ONCE])
    is_full = len(added) < len(new[:MAX_AT_ONCE])
    left_out = tuple(it.workload for it in new[len(added) :]) if is_full else ()
    links = tuple(links[:MAX_AT_ONCE])
    if (
        links
        and len(encode(with_workloads(rest, WorkloadAmendments(added, (), links))))
        > MAX_DISCOVERED_FLEET_BYTES
    ):
        links = tuple(it for it in links if isinstance(it, MovedPort))
    reports, count = list[WorkloadsChanged](), MAX_ITEMS
    while (added or removed or links) and len(reports) < MAX_REPORTS:
        report = WorkloadsChanged(added[:count], removed[:count], links[:count])
        if count > 1 and len(encode(report)) > MAX_REPORT_BYTES:
            count //= 2
        else:
            reports.append(report)
            added, removed, links = added[count:], removed[count:], links[count:]
    return reports, left_out


def _removals(
    settings: EngineSettings,
    fleet: Manifest,
    found: Mapping[WorkloadKey, Candidate],
    is_visible: Callable[[OrchestratorBinding], bool],
) -> Iterator[RemovedWorkload]:
    """Yield the services whose workload is gone. Selectors do not apply to a listed service."""
    bindings = with_discovered_workloads(settings, fleet).resources
    listed = set(map(workload_key, settings.resources.values()))
    probed = settings.probe.service if settings.probe is not None else ""
    for spec in fleet.service:
        if not spec.workload or spec.node or spec.is_on_host or spec.name == probed:
            continue
        binding = bindings.get(spec.name)
        if binding is None:
            # The settings now name another cluster, or have lost the service's own resource.
            yield RemovedWorkload(spec.name, spec.bound)
        elif isinstance(binding, OrchestratorBinding) and (key := key_of(binding)):
            there = found.get(key)
            is_wanted = there is not None and (
                spec.name in settings.resources or (there.is_selected and key not in listed)
            )
            if not is_wanted and is_visible(binding):
                yield RemovedWorkload(spec.name, spec.bound)


def _additions(
    settings: EngineSettings, fleet: Manifest, found: Mapping[WorkloadKey, Candidate]
) -> Iterator[AddedWorkload]:
    """Yield the workloads that no service monitors. A listed one keeps its name and its settings."""
    bindings = with_discovered_workloads(settings, fleet).resources
    named = set(map(workload_key, bindings.values()))
    listed = {workload_key(it): name for name, it in settings.resources.items()}
    taken = {*names_in_use(fleet), *map(name_key, settings.resources)}
    for key, it in sorted(found.items()):
        if key in named or len(key[1]) > MAX_TEXT or not (it.is_selected or key in listed):
            continue
        names = chain(map(internal_name, it.names), _names(key))
        name = listed.get(key) or next(n for n in names if name_key(n) not in taken)
        taken.add(name_key(name))
        bound = binding_digest(settings.resources.get(name, it.binding))
        yield AddedWorkload(ServiceName(name), key[1], bound, it.watch, it.kind, it.stateful)


def _names(key: WorkloadKey) -> Iterator[str]:
    """Yield service names for a workload, in order of preference."""
    namespace, _, name = key[1].split("/", 2)
    yield internal_name(name)
    yield internal_name(f"{name}-{namespace}")
    digest = hashlib.sha256(repr(key).encode()).hexdigest()
    for digits in range(6, 24):
        yield internal_name(f"{name[:40]}-{digest[:digits]}")


def _fitting(fleet: Manifest, new: list[AddedWorkload]) -> tuple[AddedWorkload, ...]:
    """Return as many of the first new workloads as the manifest has room for."""
    for count, it in enumerate(new):
        fleet = with_workloads(fleet, WorkloadAmendments((it,)))
        if fleet.spec(it.service) is None or len(encode(fleet)) > MAX_DISCOVERED_FLEET_BYTES:
            return tuple(new[:count])
    return tuple(new)
