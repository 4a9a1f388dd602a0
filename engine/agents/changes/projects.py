"""Queries on projects: groups of services that one command deploys together. No I/O."""

from engine.core.types import ServiceName
from engine.symptoms.call_graph import with_dependencies
from engine.telemetry.sliding_window import SlidingWindow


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


def _project_of(window: SlidingWindow, service: str) -> tuple[str, str] | None:
    state, spec = window.changes.state(service), window.manifest.spec(service)
    return (spec.place, state.group) if spec and state and state.group else None
