"""How the findings of direct checks relate to an outage and to each other. No I/O.

A finding can explain an incident if it is about an affected service or one of its dependencies, and
if it began at about the same time.
"""

from collections.abc import Collection
from typing import NamedTuple

from engine.agents.diagnosis.timing import (
    LAG_MS,
    LEAD_MS,
)
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST, location_of
from engine.core.types import FaultKind, ServiceName
from engine.observe.checks.model import Check
from engine.observe.checks.network.catalogue import PATH_BROKEN
from engine.observe.fleet.instances import siblings_of
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding

EFFECT_KINDS = frozenset(
    {FaultKind.BACKLOG, FaultKind.SLOW, FaultKind.OVERLOADED, FaultKind.UNREACHABLE}
)
"""Faults that almost any other fault can lead to."""


class Outage(NamedTuple):
    """The location and the start time of an incident's symptoms."""

    services: frozenset[ServiceName]
    """The services with symptoms. An incident about a machine has the machine's subject here."""
    onset_ms: int
    opened_by: frozenset[TrackedFinding] = frozenset()
    """The findings that opened the incident, if it had no other symptoms."""
    sites: frozenset[str] = frozenset()
    """The sites whose failure leads the incident. Empty if they are not known."""
    is_reproduced: bool = False
    """Whether walks have reproduced the cause of that failure."""
    has_onset: bool = True
    """False in a single inspection, which cannot tell what began together."""


class DirectCause(NamedTuple):
    """The finding that explains an incident."""

    finding: TrackedFinding
    service: ServiceName
    """The service to blame. Empty if only the machine is at fault."""
    is_confirmed: bool


def explains(finding: TrackedFinding, outage: Outage, manifest: Manifest) -> bool:
    """Check whether ``finding`` can be the cause of ``outage``, by its location and its onset."""
    return finding.is_cause and fits(finding, outage, manifest)


def fits(finding: TrackedFinding, outage: Outage, manifest: Manifest) -> bool:
    """Check whether the location and the onset of ``finding`` match those of ``outage``."""
    if any(
        it.recorded.object == finding.recorded.object and it.service == finding.service
        for it in outage.opened_by
    ):
        return True
    if not onset_fits(finding, outage) or is_of_other_site(finding, outage):
        return False
    # A site also needs its proxy, which is no dependency of its backend. A walk's finding names both.
    if (
        finding.is_cause
        and not finding.check.is_reproduced
        and outage.sites & set(finding.cause_sites)
    ):
        return True
    # A queue that grows behind a service does not make that service fail.
    is_backlog = finding.check.fault is FaultKind.BACKLOG
    # Nor does a dependency explain a forecast, because no call has failed yet.
    is_forecast = {it.check.is_forecast for it in outage.opened_by} == {True}
    is_local = is_backlog or is_forecast
    reached = outage.services if is_local else with_dependencies(outage.services, manifest)
    if finding.check.id == OVERLOADED_HOST:
        return shares_machine(finding, reached, manifest)
    if is_backlog:
        return finding.service in reached
    if finding.check.id == PATH_BROKEN.id:  # Other callers still reach the service.
        return not reached.isdisjoint(finding.affected)
    return not reached.isdisjoint((finding.service, *finding.affected))


def is_of_other_site(finding: TrackedFinding, outage: Outage) -> bool:
    """Check whether walks show that ``finding`` and ``outage`` have different causes.

    All sites pass through their proxy, so the map alone would tie any problem there to each of them.
    """
    if finding.cause_sites:
        return bool(outage.sites) and outage.sites.isdisjoint(finding.cause_sites)
    is_walked_site = finding.is_site_outage and finding.is_walked
    return outage.is_reproduced and is_walked_site and finding.site not in outage.sites


def onset_fits(finding: TrackedFinding, outage: Outage) -> bool:
    """Check whether ``finding`` began at about the same time as ``outage``, or may have."""
    if not outage.has_onset:
        return True
    offset_ms = finding.onset_ms - outage.onset_ms
    return not finding.recorded.preexisting and -LEAD_MS <= offset_ms <= LAG_MS


def may_follow(effect: TrackedFinding, cause: TrackedFinding, manifest: Manifest) -> bool:
    """Check whether the problem in one finding (``cause``) can have led to that in another (``effect``)."""
    if effect.check.id == cause.check.id or effect.check.is_reproduced:
        return False
    if cause.is_network and (effect.check.follows or effect.check.fault in EFFECT_KINDS):
        return not cut_off_by(cause, manifest).isdisjoint((effect.service, *effect.affected))
    is_overload = cause.check.id == OVERLOADED_HOST
    is_plausible = cause.check.id in effect.check.follows or (
        effect.check.fault in EFFECT_KINDS
        and (cause.is_critical if is_overload else not is_common_effect(cause.check))
    )
    needed = possible_origins(effect, manifest)
    is_near = not needed.isdisjoint((cause.service, *cause.affected)) or (
        not cause.service and cause.recorded.object.node == effect.recorded.object.node
    )
    return is_plausible and is_near


def cut_off_by(finding: TrackedFinding, manifest: Manifest) -> frozenset[ServiceName]:
    """Return the services of a dead host, or the callers behind a broken path, with all their callers."""
    return frozenset(finding.affected).union(*map(manifest.callers_of, finding.affected))


def is_same_problem(one: TrackedFinding, other: TrackedFinding, manifest: Manifest) -> bool:
    """Check whether two findings show the same kind of fault in the same location.

    An example is two findings about blocking database sessions.
    """
    kinds = {it.check.cause or it.check.id for it in (one, other)}
    here, there = location_of(one, manifest), location_of(other, manifest)
    is_shared = one.is_of_dependency and (one.recorded.object.name == other.recorded.object.name)
    return len(kinds) == 1 and (here == there or is_shared or there in siblings_of(manifest, here))


def may_be_effect(finding: TrackedFinding) -> bool:
    """Check whether the problem in ``finding`` can be a side effect of some other problem."""
    return bool(finding.check.follows) or is_common_effect(finding.check)


def is_common_effect(check: Check) -> bool:
    """Check whether almost any other fault can lead to a finding of ``check``."""
    return check.fault in EFFECT_KINDS and not check.is_reproduced


def possible_origins(finding: TrackedFinding, manifest: Manifest) -> frozenset[ServiceName]:
    """Return the services whose failure can have led to ``finding``."""
    found = with_dependencies(tuple(filter(None, (finding.service, *finding.affected))), manifest)
    if finding.check.fault is not FaultKind.BACKLOG:
        return found
    # One of a broker's direct callers consumes the queue.
    callers = [ServiceName(it.caller) for it in manifest.call if it.callee == finding.service]
    return found | with_dependencies(callers, manifest)


def shares_machine(
    finding: TrackedFinding, services: Collection[ServiceName], manifest: Manifest
) -> bool:
    """Check whether ``finding`` is about a machine on which one of ``services`` runs."""
    node = finding.recorded.object.node
    return not finding.service and any(
        it.node == node for it in manifest.service if it.name in services
    )
