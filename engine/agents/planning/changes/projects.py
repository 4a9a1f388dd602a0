"""Queries on projects: groups of services that one command deploys together. No I/O."""

from engine.agents.symptoms.call_graph import with_dependencies
from engine.core.types import ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow


def share_project(window: SlidingWindow, first: str, second: str) -> bool:
    """Check whether two services belong to the same project on the same node."""
    project = _project_of(window, first)
    return project is not None and project == _project_of(window, second)


def services_of_other_projects(window: SlidingWindow, service: ServiceName) -> set[ServiceName]:
    """Return the services of other projects that no request for ``service`` or its sites needs.

    A data store that its own project does not call is left out, because any project may share it.
    """
    manifest, own = window.manifest, _project_of(window, service)
    if own is None:
        return set()
    above = {service, *manifest.callers_of(service)}
    sites = (it for it in window.checks.sites.values() if not above.isdisjoint(it.callees))
    entries = {ServiceName(name) for it in sites for name in it.callees}
    related = above | with_dependencies({service, *entries}, manifest)
    return {
        it.name
        for it in manifest.service
        if it.name not in related and _project_of(window, it.name) not in (None, own)
        if it.kind == "http"
        or any(
            call.callee == it.name and share_project(window, call.caller, it.name)
            for call in manifest.call
        )
    }


def failing_other_projects(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> dict[ServiceName, int]:
    """Return when each failing service of another project last went down, halted or lost a site."""
    outages = [it for it in window.checks.current(now_ms) if it.is_site_outage]
    found: dict[ServiceName, int] = {}
    for other in services_of_other_projects(window, service):
        onsets = [it.onset_ms for it in outages if it.service == other]
        reports, dead_ms = window.dead_for(other, now_ms)
        if reports:
            onsets.append(now_ms - dead_ms)
        if window.is_halted(other, now_ms):
            onsets.append(now_ms - window.halted_for_ms(other, now_ms))
        if onsets:
            found[other] = max(onsets)
    return found


def _project_of(window: SlidingWindow, service: str) -> tuple[str, str] | None:
    state, spec = window.changes.state(service), window.manifest.spec(service)
    return (spec.node, state.group) if spec and state and state.group else None
