"""Queries on the calls between a fleet's services. No I/O."""

from collections.abc import Collection, Container
from functools import lru_cache

from engine.agents.analysis.diagnosis.calls import (
    DependencyGraph,
)
from engine.agents.symptoms.recovery import is_external_caller
from engine.core.types import (
    ServiceName,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.work.brokers import brokers_of


def with_dependencies(
    services: Collection[ServiceName], manifest: Manifest
) -> frozenset[ServiceName]:
    """Return ``services`` and all that they call, directly or indirectly. Guessed calls do not count."""
    calls = [it for it in manifest.call if it.known_by != "guess"]
    found = set(services)
    while new := {it.callee for it in calls if it.caller in found} - found:
        found |= new
    return frozenset(found)


def entry_services(manifest: Manifest) -> set[ServiceName]:
    """Return the services that users call directly."""
    called = {it.callee for it in manifest.call if is_external_caller(it.caller, manifest)}
    return called | {ServiceName(it.service) for it in manifest.slos if it.service}


@lru_cache(maxsize=8)
def graph_of(manifest: Manifest) -> DependencyGraph:
    """Return the call graph of the manifest."""
    names = [str(spec.name) for spec in manifest.service]
    hidden = {
        name: frozenset(
            call.caller for call in manifest.call if call.callee == name and call.protocol != "http"
        )
        for name in names
    }
    reached_by = {name: frozenset({name, *map(str, manifest.callers_of(name))}) for name in names}
    return DependencyGraph(reached_by, hidden)


def callees_of(
    service: str, window: SlidingWindow, ports: Container[int] | None = None
) -> set[str]:
    """Return the services and external dependencies that ``service`` calls on its machine's map.

    With ``ports``, return only those that listen on one of them.
    """
    spec = window.manifest.spec(service)
    report = window.checks.last_report(spec.node) if spec else None
    if report is None or report.system_map is None:
        return set()
    if ports is not None:
        return brokers_of(service, report.system_map, ports)
    return {call.callee for call in report.system_map.connections if call.caller == service}
