"""A service's health and current traffic, as every screen and command shows them. No I/O."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.types import MuteKind
from engine.stream.state import (
    NO_DATA,
    Health,
    HostRow,
    IncidentRow,
    MuteRow,
    ScreenState,
    ServiceRow,
    SiteRow,
    SloRow,
    TrendRow,
    WorkRow,
)

WARN_SHARE = 0.02
"""The share of failed requests from which a service is no longer healthy."""
BROKEN_SHARE = 0.1
"""The share of failed requests from which a service is broken, unless they are too few to tell."""
BROKEN_MIN_RATE = 0.5
"""The failed requests per second that are enough without an outage: three in six seconds."""
COMPLETED, PROGRESS_UNKNOWN = "completed", "running; progress unknown"
REQUESTS_FAIL, PROBES_FAIL = "requests fail", "user probe fails"


class ServiceTraffic(NamedTuple):
    """A service's requests in the last few seconds. A figure that is not measured is None."""

    rate: float | None
    """Requests per second."""
    errors: float | None
    """The fraction of requests, or else of probes, that fail."""
    latency_ms: float | None


def service_traffic(state: ScreenState, row: ServiceRow) -> ServiceTraffic:
    """Return the figures that are shown beside a service's health."""
    # A proxy that is down logs nothing, so only the probes show its failures.
    errors = row.errors or _failing_probes(state).get(row.name, 0.0)
    return ServiceTraffic(
        row.rate if row.rate or row.counts_requests else None,
        errors if row.rate or errors else None,
        row.p95_ms or row.mean_ms or None,
    )


def with_current_interval(trend: TrendRow, state: ScreenState) -> TrendRow:
    """Return ``trend`` with the service's current figures for the interval that has not ended yet.

    Without them, a chart shows no errors during the first seconds of an incident.
    """
    row = state.services.get(trend.service)
    if row is None or not 0 <= state.at_ms - trend.end_ms < trend.step_ms:
        return trend
    rate, errors, _ = service_traffic(state, row)
    if not errors:
        return trend
    return replace(
        trend,
        end_ms=trend.end_ms + trend.step_ms,
        requests_per_minute=(
            *trend.requests_per_minute,
            NO_DATA if rate is None else round(60 * rate),
        ),
        errors_permille=(*trend.errors_permille, round(1_000 * errors)),
        latency_ms=(*trend.latency_ms, NO_DATA),
    )


def host_health(row: HostRow, state: ScreenState) -> Health:
    """Return the health to show for a host. One whose node is unreachable counts as broken."""
    node = state.nodes.get(row.name)
    return Health.BROKEN if node is not None and not node.reachable else row.health


def measures_users(state: ScreenState) -> bool:
    """Check whether any probe or request count would show that user requests fail."""
    is_probed = any(it.health not in (None, Health.UNKNOWN) for it in state.links.values())
    return state.slo is not None or is_probed or counts_requests(state)


def counts_requests(state: ScreenState) -> bool:
    """Check whether the requests of any service or site are counted. A probe tests only a few pages."""
    return any(it.rate or it.counts_requests for it in state.services.values()) or any(
        it.requests is not None for it in state.sites.values()
    )


def covering_mute(state: ScreenState, service: str) -> MuteRow | None:
    """Return the mute of another target because of which ``service`` fails."""
    return next((it for it in state.mutes.values() if service in it.services), None)


def site_mute(state: ScreenState, site: SiteRow) -> MuteRow | None:
    """Return a site's mute. The mutes of the services that fail to serve it also cover the site."""
    mute = state.mutes.get(MuteKind.SITE.target(site.name))
    failing = (site.proxy,) if site.health is Health.WARN else site.failing_services
    of_services = [
        state.mutes.get(MuteKind.SERVICE.target(it)) or covering_mute(state, it) for it in failing
    ]
    return of_services[0] if mute is None and of_services and all(of_services) else mute


def with_service_status(state: ScreenState) -> ScreenState:
    """Return ``state`` in which no service looks healthier than another part of the state shows.

    A service's own checks can pass although it causes an open incident, its site is down or its
    requests fail. It is then degraded, with that reason as its note, or broken if the failure is severe.
    """
    marked: dict[str, ServiceRow] = {}
    for name, reason in _problems(state):
        row = state.services.get(name)
        if row is not None and row.health is Health.OK and name not in marked:
            marked[name] = replace(row, health=Health.WARN, note=reason)
    state = _with_services(state, {it.name: it for it in _unproven_jobs(state)} | marked)
    return _with_worker_status(_with_services(state, {it.name: it for it in _broken(state)}))


def _with_services(state: ScreenState, rows: dict[str, ServiceRow]) -> ScreenState:
    return replace(state, services=state.services | rows) if rows else state


def _open_incidents(state: ScreenState) -> list[IncidentRow]:
    rows = (state.incident, *state.beside.values())
    return [it for it in rows if it is not None and not it.closed_ms and it.status != "claimed"]


def _broken(state: ScreenState) -> Iterator[ServiceRow]:
    """Yield, as broken, the degraded services that fail many requests or are the cause of an outage.

    What is muted stays degraded, so that ``status`` only warns of it.
    """
    for row in state.services.values():
        if row.health is not Health.WARN or row.worked_on:
            continue
        incidents = [
            it for it in _open_incidents(state) if row.name in (it.suspect, *(it.services or ()))
        ]
        sites = [
            it
            for it in state.sites.values()
            if row.name in it.failing_services or (it.failing_services and it.proxy == row.name)
        ]
        unmuted = [
            it for it in incidents if not any(it.key in m.incidents for m in state.mutes.values())
        ]
        is_in_outage = bool(unmuted) or any(site_mute(state, it) is None for it in sites)
        if (incidents or sites or covering_mute(state, row.name)) and not is_in_outage:
            continue
        # Such a note means that the service's own checks pass.
        is_only_named = any(row.note == incident_note(it, row.name) for it in incidents)
        errors = service_traffic(state, row).errors or 0.0
        if errors >= BROKEN_SHARE and (is_in_outage or errors * row.rate >= BROKEN_MIN_RATE):
            note = REQUESTS_FAIL if is_only_named else row.note
            yield replace(row, health=Health.BROKEN, note=note)
        elif not is_only_named and any(
            it.suspect == row.name and it.cause_status == "confirmed" and it.hurts_users
            for it in unmuted
        ):
            yield replace(row, health=Health.BROKEN)


def _unproven_jobs(state: ScreenState) -> Iterator[ServiceRow]:
    """Yield the services that have completed for their manager, but whose job shows no success."""
    for job in state.work.values():
        row = state.services.get(job.service)
        if job.kind == "job" and job.health is not Health.OK and row and row.note == COMPLETED:
            is_failing = job.health is Health.BROKEN and not job.is_packaged
            yield replace(row, health=Health.WARN if is_failing else row.health, note=job.detail)


def _with_worker_status(state: ScreenState) -> ScreenState:
    """Make the two rows of each worker agree, if its process runs and its progress is unknown."""
    services: dict[str, ServiceRow] = {}
    work: dict[str, WorkRow] = {}
    for key, worker in state.work.items():
        row = state.services.get(worker.service)
        if worker.kind != "worker" or worker.health is not Health.UNKNOWN or row is None:
            continue
        if row.health is not Health.OK:
            continue
        if failing := _failing_dependency(state, row.name):
            note = f"depends on {failing.label}, which is failing"
            services[row.name] = replace(row, health=Health.WARN, note=note)
            detail = "; ".join(filter(None, (note, worker.detail)))
            work[key] = replace(worker, health=Health.WARN, detail=detail)
        elif queue := _failing_queue(state, row.name):
            services[row.name] = replace(
                row, health=Health.WARN, note=f"its queue {queue} is failing"
            )
        elif not row.note:
            services[row.name] = replace(row, note=PROGRESS_UNKNOWN)
    return _with_services(replace(state, work=state.work | work) if work else state, services)


def _failing_queue(state: ScreenState, service: str) -> str:
    """Return the name of a failing queue that only ``service`` consumes, or an empty string."""
    queues = (it for it in state.work.values() if it.consumers == (service,))
    return next((it.name for it in queues if it.health is Health.BROKEN), "")


def _failing_dependency(state: ScreenState, name: str) -> ServiceRow | None:
    """Return a service that ``name`` calls, and that is broken and not muted."""
    for caller, callee in state.map.connections if state.map else ():
        row = state.services.get(callee) if caller == name else None
        if (
            row
            and row.health is Health.BROKEN
            and MuteKind.SERVICE.target(callee) not in state.mutes
        ):
            return row
    return None


def _problems(state: ScreenState) -> Iterator[tuple[str, str]]:
    """Yield services with the reason why they are not healthy, the most specific reasons first."""
    incidents = _open_incidents(state)
    yield from ((it.suspect, incident_note(it, it.suspect)) for it in incidents if it.suspect)
    down = [it for it in state.sites.values() if it.failing_services]
    for name in {name for it in down for name in it.failing_services}:
        yield name, outage_note([it for it in down if name in it.failing_services])
    yield from ((name, incident_note(it, name)) for it in incidents for name in it.services or ())
    yield from (
        (it.name, REQUESTS_FAIL) for it in state.services.values() if it.errors >= WARN_SHARE
    )
    yield from ((name, PROBES_FAIL) for name in _failing_probes(state))


def _failing_probes(state: ScreenState) -> dict[str, float]:
    return {it.callee: it.errors for it in state.links.values() if it.health is Health.BROKEN}


def incident_note(incident: IncidentRow, service: str) -> str:
    """Return the note of an otherwise healthy service that is part of an open incident."""
    name = f"incident #{incident.key.rpartition('#')[2]}"
    if service != incident.suspect:
        return f"part of {name}"
    return f"{'cause' if incident.cause_status == 'confirmed' else 'suspect'} of {name}"


def outage_note(sites: list[SiteRow]) -> str:
    """Return the note of an otherwise healthy service whose ``sites`` are down."""
    return f"site {sites[0].name} is down" if len(sites) == 1 else f"{len(sites)} sites are down"


def slo_health(slo: SloRow) -> Health:
    """Return the health to show beside the SLO's success rate, which lags behind a recovery."""
    if not slo.green:
        return Health.BROKEN
    return Health.WARN if 1 - slo.success > WARN_SHARE else Health.OK
