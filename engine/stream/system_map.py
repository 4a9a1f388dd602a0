"""The order, health and texts of sites and of the map, which all UI clients share. No I/O."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from engine.core.types import MuteKind, MuteOrigin
from engine.stream.mutes import MAINTENANCE_REASON, external_target, is_maintenance
from engine.stream.service_status import (
    PROBES_FAIL,
    REQUESTS_FAIL,
    covering_mute,
    incident_note,
    outage_note,
    site_mute,
)
from engine.stream.state import Health, MapLine, MuteRow, ScreenState, ServiceRow, SiteRow

STATE_WORDS = {
    Health.BROKEN: "down",
    Health.WARN: "degraded",
    Health.UNKNOWN: "unknown",
    Health.OK: "up",
}
"""The word for each health on the map, most urgent first."""
SERVICE_WORDS = STATE_WORDS | {Health.BROKEN: "failing"}
"""A service can be running and still fail its requests."""
TRAFFIC_MINUTES = 5
_RANKS = {health: rank for rank, health in enumerate(STATE_WORDS)}


class MapStatus(NamedTuple):
    """The health of a site, a service or an external dependency."""

    health: Health
    detail: str = ""
    mute: MuteRow | None = None
    incident: str = ""
    is_service: bool = False

    @property
    def word(self) -> str:
        return (SERVICE_WORDS if self.is_service else STATE_WORDS)[self.health]

    @property
    def mute_label(self) -> str:
        """``muted``, ``maintenance``, ``known problem`` or an empty string."""
        if self.mute is None:
            return ""
        if is_maintenance(self.mute):
            return MAINTENANCE_REASON
        return "muted" if self.mute.origin == MuteOrigin.OPERATOR else "known problem"

    @property
    def text(self) -> str:
        """The whole status, such as ``down: HTTP 502 [incident #3, muted]``."""
        incident = self.incident and f"incident #{self.incident.rpartition('#')[2]}"
        marks = ", ".join(filter(None, (incident, self.mute_label)))
        return self.word + (self.detail and f": {self.detail}") + (marks and f" [{marks}]")

    @property
    def rank(self) -> tuple[bool, bool, int]:
        """A sort key that puts new problems first, then muted ones, then what is healthy."""
        return self.health in (Health.OK, Health.UNKNOWN), bool(self.mute), _RANKS[self.health]


def site_status(state: ScreenState, site: SiteRow) -> MapStatus:
    """Return a site's status. The mutes of the services that fail to serve it also cover the site."""
    return MapStatus(site.health, site.detail, site_mute(state, site), site.incident)


def status_of(state: ScreenState, kind: str, name: str) -> MapStatus:
    """Return the status of a site, a service or an external dependency."""
    if kind == "site" and name in state.sites:
        return site_status(state, state.sites[name])
    if kind == "external" and name in state.externals:
        external = state.externals[name]
        return MapStatus(external.health, external.detail, state.mutes.get(external_target(name)))
    if kind != "service" or (row := state.services.get(name)) is None:
        return MapStatus(Health.UNKNOWN)
    mute = state.mutes.get(MuteKind.SERVICE.target(name))
    if mute is None and row.health is Health.WARN:
        mute = _mute_of_reason(state, row) or covering_mute(state, name)
    elif mute is None and row.health is Health.BROKEN:
        # A caller's health check may test its dependency, but a proxy's does not.
        is_proxy = any(it.proxy == name for it in state.sites.values())
        mute = None if is_proxy else covering_mute(state, name)
    return MapStatus(row.health, row.worked_on or row.note, mute, is_service=True)


def _mute_of_reason(state: ScreenState, row: ServiceRow) -> MuteRow | None:
    """Return the mute of the incident or the sites because of which a service is degraded."""
    for incident in filter(None, (state.incident, *state.beside.values())):
        if row.note == incident_note(incident, row.name):
            return next((it for it in state.mutes.values() if incident.key in it.incidents), None)
    down = [it for it in state.sites.values() if row.name in it.failing_services]
    if row.note in (REQUESTS_FAIL, PROBES_FAIL):
        down = [it for it in state.sites.values() if it.failing_services and it.proxy == row.name]
    elif not down or row.note != outage_note(down):
        return None
    mutes = [site_status(state, it).mute for it in down]
    return mutes[0] if mutes and all(mutes) else None


def line_status(state: ScreenState, line: MapLine) -> MapStatus | None:
    """Return the status of a line of the map, or None for a route, which has no health."""
    return None if line.kind == "route" else status_of(state, line.kind, line.name)


def sites_in_order(state: ScreenState) -> list[SiteRow]:
    """Return the sites, failing ones first and then by name."""
    return sorted(state.sites.values(), key=lambda it: (site_status(state, it).rank, it.name))


def new_outages(state: ScreenState) -> list[SiteRow]:
    """Return the sites that are down, and neither muted nor known problems."""
    down = (it for it in state.sites.values() if it.health is Health.BROKEN)
    return [it for it in down if site_status(state, it).mute is None]


def trees_in_order(state: ScreenState) -> list[list[MapLine]]:
    """Return the lines of the map, grouped by their root. Trees with a failure come first."""
    trees: list[list[MapLine]] = []
    for line in state.map.lines if state.map else ():
        if not (line.branch and trees):
            trees.append([])
        trees[-1].append(line)

    def rank(tree: list[MapLine]) -> tuple[bool, bool]:
        statuses = filter(None, (line_status(state, it) for it in tree))
        down = [it for it in statuses if it.health is Health.BROKEN]
        return not down, all(it.mute for it in down)

    return sorted(trees, key=rank)


def state_counts(healths: Iterable[Health], words: Mapping[Health, str] = STATE_WORDS) -> str:
    """Count the states, as in ``1 down, 5 up``."""
    counts = Counter(healths)
    return ", ".join(f"{counts[it]} {word}" for it, word in words.items() if counts[it])


def site_figures(site: SiteRow) -> tuple[str, str, str]:
    """Format a site's latency, availability and traffic. What is not measured is empty."""
    latency = availability = traffic = ""
    if (ms := site.latency_ms) is not None:
        latency = f"{ms or '<1'} ms" if ms < 1_000 else f"{ms / 1_000:.1f} s"
    if site.availability_permille is not None:
        availability = f"{site.availability_permille / 10:g}%"
    if site.requests is not None:
        rate = site.requests / TRAFFIC_MINUTES
        traffic = f"{rate:.3g}/min" if rate < 600 else f"{rate / 60:.0f}/s"
    return latency, availability, traffic


def site_note(state: ScreenState, site: SiteRow) -> str:
    """Return what needs attention about a site, or an empty string."""
    is_up = site.health is Health.OK
    when = "earlier (last 5 min)" if is_up else "in 5 min"
    parts = (
        site_status(state, site).mute_label,
        "" if is_up else site.detail,
        f"{site.failed} of {site.requests} requests failed {when}" if site.failed else "",
    )
    return "; ".join(filter(None, parts))
