"""Adds the sites and the external dependencies to the services on the floor of the scene. No I/O.

Their names on the floor are ``site:NAME`` and ``external:NAME``. No service's name has a colon.
"""

from typing import NamedTuple

from engine.stream.state import Health, LinkRow, ScreenState, ServiceRow
from engine.stream.system_map import TRAFFIC_MINUTES, sites_in_order

MAX_SITES, MAX_EXTERNALS = 5, 4
"""More labels do not fit into a column. The failing ones are drawn, and the rest are counted."""
SHAPES = {"site": 2, "external": 3}
"""The index of each kind's mesh in ``shapes.services``."""


class FloorRows(NamedTuple):
    """The objects on the floor, each in the form of a service, and the links between them."""

    bodies: dict[str, ServiceRow]
    links: dict[str, LinkRow]


def kind_and_name(name: str) -> tuple[str, str]:
    """Split a name on the floor into ``site``, ``external`` or ``service``, and the plain name."""
    kind, _, rest = name.partition(":")
    return (kind, rest) if rest and kind in SHAPES else ("service", name)


def floor_rows(state: ScreenState) -> FloorRows:
    """Return the services and their links, with the most urgent sites and external dependencies."""
    if not (state.sites or state.externals):
        return FloorRows(state.services, state.links)
    sites = sites_in_order(state)[:MAX_SITES]
    externals = sorted(
        state.externals.values(), key=lambda it: (it.health is not Health.BROKEN, it.name)
    )
    healths = {f"site:{it.name}": it.health for it in sites}
    healths |= {f"external:{it.name}": it.health for it in externals[:MAX_EXTERNALS]}
    bodies = {it: ServiceRow(it, healths[it], "", 0, 0.0, 0.0, 0.0) for it in sorted(healths)}
    bodies |= state.services
    calls = [(*it, 0.0, 0.0) for it in (state.map.connections if state.map else ())]
    for site in sites:
        requests = site.requests or 0
        errors = 1.0 if site.health is Health.BROKEN else site.failed / max(1, requests)
        if site.health is Health.OK and (proxy := state.services.get(site.proxy)) is not None:
            errors = min(errors, proxy.errors)  # The site's count includes failures that are over.
        calls.append((f"site:{site.name}", site.proxy, requests / (60 * TRAFFIC_MINUTES), errors))
    links = {}
    for caller, name, rate, errors in sorted(calls):
        callee = f"external:{name}" if name in state.externals else name
        if caller in bodies and callee in bodies:
            links[f"{caller}>{callee}"] = LinkRow(caller, callee, rate, errors, 0.0)
    # The sites take the place of the anonymous users who call their proxy.
    proxies = {it.proxy for it in sites}
    links |= {
        key: it
        for key, it in state.links.items()
        if it.caller in bodies or it.callee not in proxies
    }
    return FloorRows(bodies, links)
