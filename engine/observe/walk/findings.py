"""Converts walks to the findings and chains of a check report. No I/O."""

import shlex
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.observe.checks.collector import RequestChain
from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.checks.sites.catalogue import DEFINITION_CHECKS, STALE_ADDRESS, WALK_CHECKS
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.topology.model import SystemMap
from engine.observe.walk.model import Walk
from engine.observe.walk.printing import for_report, request_walk, walk_lines

REPRODUCED_CHECKS = tuple(it.id for it in WALK_CHECKS)


def united(first: CheckFinding, other: CheckFinding) -> CheckFinding:
    """Return ``first`` with the services and sites that ``other`` has found for the same cause."""
    affected = tuple(dict.fromkeys((*first.affected, *other.affected)))
    sites = tuple(dict.fromkeys((*first.cause_sites, *other.cause_sites)))
    return replace(first, affected=affected, cause_sites=sites)


def request_chain(walk: Walk, system_map: SystemMap) -> RequestChain:
    """Return ``walk`` in the form that is added to the findings about its site or service."""
    walk = for_report(walk)
    lines, data = tuple(walk_lines(walk, has_advice=False)), request_walk(walk)
    if not walk.is_site:
        behind = (name for it in system_map.sites if it.proxy == walk.target for name in it.callees)
        return RequestChain("", (walk.target, *behind), lines, walk=data)
    sites = [it for it in system_map.sites if it.name == walk.target]
    callees = (name for it in sites for name in it.callees)
    route = walk.cause.route if walk.cause is not None else ""
    routes = tuple((it.proxy, route) for it in sites if route)
    return RequestChain(walk.target, tuple(callees), lines, routes=routes, walk=data)


def reproduced_findings(
    walks: Sequence[Walk], chains: Sequence[RequestChain]
) -> list[CheckFinding]:
    """Return one finding for each cause that the walks have reproduced. ``chains`` has one for each walk."""
    found: dict[object, CheckFinding] = {}
    for it in _findings(walks, chains):
        found[it.identity] = united(found.get(it.identity, it), it)
    return list(found.values())


def _findings(walks: Sequence[Walk], chains: Sequence[RequestChain]) -> Iterator[CheckFinding]:
    for walk, chain in zip(walks, chains, strict=True):
        cause = walk.cause
        kind = WALK_CAUSES.get(cause.check) if cause else None
        if cause and cause.is_confirmed and cause.services and kind and kind.is_reproduced:
            service, *callers = cause.services
            affected = dict.fromkeys((*callers, *chain.services[:1] * (len(chain.services) == 1)))
            yield CheckFinding(
                check=cause.check,
                severity=FindingSeverity.CRITICAL,
                object=cause.object,
                # The files and lines would push the cause out of a headline.
                summary=cause.statement
                if kind in (*DEFINITION_CHECKS, STALE_ADDRESS)
                else cause.summary,
                next_command=f"{COMMAND} inspect {shlex.quote(walk.target)}",
                service=service,
                affected=tuple(it for it in affected if it != service),
                chain=chain.lines,
                walk=chain.walk,
                cause_sites=(walk.target,) if walk.is_site else (),
            )
