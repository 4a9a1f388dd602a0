"""Finds the release links of discovered services, and which of their changes can be undone."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.config.discovery.capabilities import binding_of
from engine.config.host_services import host_service
from engine.core.quantities import pluralize
from engine.core.types import ChangeKind
from engine.observe.changes.host.servers import server_of
from engine.observe.changes.observer import Part
from engine.observe.changes.read.host.observer import HostObserver
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.host import clock
from engine.observe.host.files import is_directory
from engine.observe.platforms.discovered import DiscoveredService, one_line
from engine.observe.platforms.registry import binding_type

_FILE_KINDS = {
    ChangeKind.ENVIRONMENT: "variables file",
    ChangeKind.CONFIG: "configuration file",
}


def with_undo(services: Sequence[DiscoveredService]) -> tuple[DiscoveredService, ...]:
    """Return the services with their restorable parts, and the systemd units with their release link."""
    hosted = {
        it.name: found
        for it in services
        if it.resource and (found := host_service(binding_of(it.resource)))
    }
    targets = tuple(
        ServiceTarget(name=it.name, pids=(it.pid,) if it.pid else ()) for it in services
    )
    context = CheckContext(now_ms=clock.time_ns() // 1_000_000, services=targets, once=True)
    parts = HostObserver(hosted).read(context, {}).parts
    restorable = [it for it in parts if it.restore and not it.is_read_only]
    return tuple(
        _with_parts(service, [it for it in restorable if it.service == service.name])
        for service in services
    )


def _with_parts(service: DiscoveredService, parts: Sequence[Part]) -> DiscoveredService:
    links = [it.name for it in parts if "link" in it.restore]
    undoable = [f"release link {it}" for it in links]
    undoable += [f"git checkout {it.name}" for it in parts if "checkout" in it.restore]
    platform, hosted = binding_type(service.resource), host_service(binding_of(service.resource))
    is_unit = hosted is not None and bool(hosted.unit)
    if platform is not None and any(it.kind is ChangeKind.UNIT for it in parts):
        undoable.append(platform.definition_noun)
    for kind, noun in _FILE_KINDS.items():
        if count := sum(it.kind is kind for it in parts):
            undoable.append(pluralize(count, noun))
    resource = dict(service.resource)
    # The binding takes a link that moved after the start as a release that is not live yet. That
    # does not hold for a web server's document root, which takes effect at once.
    is_web = any(server_of(it) for it in service.program.split())
    if is_unit and len(links) == 1 and is_directory(links[0]) and not service.job and not is_web:
        resource["release_link"] = links[0]
    return replace(service, resource=resource, undoable=tuple(map(one_line, undoable)))
