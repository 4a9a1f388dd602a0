"""The route of the failing requests, from the entry point to the incident's cause. No I/O.

A route uses only known calls, and needs an entry point that shows the failure. Where the state
fits several routes equally well, each of them is kept.
"""

from collections import defaultdict, deque
from itertools import pairwise
from typing import NamedTuple

from controlroom.window.scene.map_objects import FloorRows, floor_rows, kind_and_name
from engine.stream.service_status import WARN_SHARE
from engine.stream.state import Health, IncidentRow, LinkRow, ScreenState

MAX_STEPS = 2_000
"""The limit of the search, which runs within a frame. A fleet with more routes shows no path."""
_FAILING = (Health.WARN, Health.BROKEN)
_Route = tuple[str, ...]


class PathHop(NamedTuple):
    """One step of a path."""

    names: tuple[str, ...]
    """The names on the floor. There are several if the requests can take any of them."""
    is_failing: bool


class FailingPath(NamedTuple):
    """The hops from the entry point to the cause, which is the last one."""

    hops: tuple[PathHop, ...] = ()
    links: frozenset[tuple[str, str]] = frozenset()
    """The calls between the hops, without those of alternatives that show no failure."""

    @property
    def cause(self) -> str:
        """The name of the last hop, or an empty string if there is no path."""
        return self.hops[-1].names[0] if self.hops else ""


NO_PATH = FailingPath()


def failing_path(state: ScreenState) -> FailingPath:
    """Return the path of the displayed incident, or ``NO_PATH`` if the state shows none."""
    row = state.incident
    if row is None or row.closed_ms or row.suspect not in state.services:
        return NO_PATH
    floor = floor_rows(state)
    cause = _cause(row, floor)
    failing = {name for name, it in floor.bodies.items() if it.health in _FAILING}
    entries = _entries(state, row, floor, failing)
    failing.update((cause, *entries))
    routes = [
        it
        for it in _routes(floor, entries, cause)
        if row.suspect in it and _follows_site(state, it)
    ]

    def rank(route: _Route) -> tuple[int, int]:
        # A failure spreads from the cause to its callers, so the longest failing chain explains most.
        return sum(it not in failing for it in route), -sum(it in failing for it in route)

    best = min(map(rank, routes), default=None)
    return _merged([it for it in routes if rank(it) == best], failing)


def cause_word(row: IncidentRow) -> str:
    """Return the word that marks the last hop."""
    return "cause" if row.cause_status == "confirmed" else "suspect"


def _cause(row: IncidentRow, floor: FloorRows) -> str:
    """Return the suspect, or the external dependency that its finding is about."""
    suspect = row.suspect or ""
    external = f"external:{row.finding.object.name}" if row.finding is not None else ""
    return external if f"{suspect}>{external}" in floor.links else suspect


def _entries(
    state: ScreenState, row: IncidentRow, floor: FloorRows, failing: set[str]
) -> list[str]:
    """Return the failing sites of the incident, or else the callers whose requests fail."""
    walked = row.finding.site if row.finding is not None else ""
    sites = {name: it for it in state.sites.values() if (name := f"site:{it.name}") in failing}
    if own := [name for name, it in sites.items() if it.incident == row.key or it.name == walked]:
        return own
    if state.beside and not row.hurts_users:
        return []  # The failures may belong to another incident.
    # A proxy's failures do not show which of its sites is affected, unless it has only one.
    only = [
        f"site:{it.name}"
        for it in state.sites.values()
        if len(state.sites) == 1 and it.proxy in failing and not it.incident
    ]
    callers = [
        it.caller
        for it in floor.links.values()
        if it.caller not in floor.bodies and (_fails(it) or it.callee in failing)
    ]
    proxies = [it.proxy for it in state.sites.values() if it.proxy in failing]
    unclaimed = [name for name, it in sites.items() if not it.incident]
    return list(dict.fromkeys(unclaimed or only or callers or proxies))


def _fails(link: LinkRow) -> bool:
    return link.errors >= WARN_SHARE or link.health in _FAILING


def _routes(floor: FloorRows, entries: list[str], cause: str) -> list[_Route]:
    """Return every chain of calls from an entry to ``cause``, or none if there are too many."""
    callers: dict[str, list[str]] = defaultdict(list)
    for link in floor.links.values():
        callers[link.callee].append(link.caller)
    waiting: deque[_Route] = deque([(cause,)])
    found: list[_Route] = []
    for _ in range(MAX_STEPS):
        if not waiting:
            return found
        route = waiting.popleft()
        if route[0] in entries and route[1:]:
            found.append(route)
        waiting.extend((it, *route) for it in callers[route[0]] if it not in route)
    return []


def _follows_site(state: ScreenState, route: _Route) -> bool:
    """Check that a route from a site leaves the proxy for a backend of that site."""
    kind, name = kind_and_name(route[0])
    return kind != "site" or len(route) < 3 or route[2] in state.sites[name].backends


def _merged(routes: list[_Route], failing: set[str]) -> FailingPath:
    """Combine routes of the same length, hop by hop."""
    columns = [tuple(sorted(set(it))) for it in zip(*routes, strict=True)]
    certain = failing | {it[0] for it in columns if len(it) == 1}
    return FailingPath(
        tuple(PathHop(it, failing.issuperset(it)) for it in columns),
        frozenset(call for it in routes for call in pairwise(it) if certain.issuperset(call)),
    )
