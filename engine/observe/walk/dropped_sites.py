"""Finds the sites that a deploy has just taken out of their proxy, and thereby off the map. No I/O."""

from collections.abc import Iterator, Mapping

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import WRONG_LABEL
from engine.observe.topology.health import Availability
from engine.observe.topology.model import SystemMap
from engine.observe.topology.proxy.model import DroppedRoute
from engine.observe.walk.container_causes import label_text
from engine.observe.walk.container_links import ContainerLinks
from engine.observe.walk.model import Cause, Step, StepResult, System, Walk, WalkedService

MAX_DROPPED = 8


def dropped_sites(
    services: Mapping[str, WalkedService], system: System, system_map: SystemMap, host: str = ""
) -> Iterator[Walk]:
    """Yield a walk for each such site, or for the one named ``host``."""
    links = ContainerLinks(services, system)
    if not any(it.former_labels for it in links.records):
        return
    served = {name for it in system_map.sites for name in it.host_names}
    for proxy in services:
        routes = (it for it in system.proxy_config(proxy).dropped_routes if it.host not in served)
        for route in [it for it in routes if host in ("", it.host)][:MAX_DROPPED]:
            record = links.named(route.container)
            if record is None or not (host or system.resolve("", route.host)):
                continue
            owner = links.service_of(record)
            cause = Cause(
                False,
                CheckedObject("label", route.change.label),
                f"Since its last deploy, {label_text(record, route.change.label)} {route.change.text}.",
                services=(owner.name, proxy) if owner else (proxy,),
                check=WRONG_LABEL.id,
            )
            step = Step(f"{proxy} has no route for {route.host}", StepResult.FAILED)
            if _is_stranded(route, system, system_map):
                summary = (
                    f"{route.host} is down (it has lost its route, but its name still leads here)"
                )
                yield Walk(route.host, Availability.DOWN, summary, (step,), cause)
            else:
                summary = f"{route.host} has lost its route, which may be intended"
                yield Walk(route.host, Availability.UNKNOWN, summary, (step,), cause)


def _is_stranded(route: DroppedRoute, system: System, system_map: SystemMap) -> bool:
    """Check whether DNS sends a site's visitors here, and neither a new name nor a wildcard takes them."""
    own = {at for it in system_map.hosts for at in it.addresses}
    return not (
        own.isdisjoint(system.resolve("", route.host) or ())
        or any(system.resolve("", it) for it in route.successors[:MAX_DROPPED])
        or any(it.name_patterns for it in system_map.sites)
    )
