"""Finds the route that serves a path, and the site that serves a host name. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.matching import matches_name, rules_for
from engine.observe.topology.proxy.model import Location


def route_for[Rule: (Route, Location)](routes: Sequence[Rule], path: str) -> Rule | None:
    """Return the route that serves a request for ``path``, which may have a query.

    An exact match wins, then the first pattern, then the longest prefix. The result is also
    marked as restricted if a restricted route might apply instead.
    """
    found = rules_for(routes, path)
    if any(it.is_restricted for it in found[1:]):
        return replace(found[0], is_restricted=True, audience=max(it.audience for it in found))
    return next(iter(found), None)


def serves_name(site: Site, name: str) -> bool:
    """Check whether the host ``name`` is one of the site's names, or matches one of its patterns."""
    return any(matches_name(it, name) for it in (*site.host_names, *site.name_patterns))
