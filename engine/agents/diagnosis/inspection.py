"""Decides the causes of what a single inspection has found, as the agents would. No I/O.

This module only builds the evidence of each problem. ``decide`` chooses among the candidates.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet

import msgspec
from msgspec.structs import replace

from engine.agents.diagnosis.decision import decide
from engine.agents.diagnosis.direct_causes import Outage, may_follow
from engine.agents.diagnosis.incident_evidence import Evidence, ServiceEvidence
from engine.agents.diagnosis.model import Candidate, Strength
from engine.agents.diagnosis.timing import SETTLE_MS
from engine.core.types import ServiceName
from engine.observe.checks.collector import RequestChain, ServiceTarget
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.mapping.externals import EXTERNAL, RESOLVER, STALE_POOL, Proof
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CheckRole,
    FindingSeverity,
    WalkedCause,
)
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.sites.walk_causes import (
    SUSPENDED,
    UNRESOLVED,
    WALK_CAUSES,
)
from engine.observe.checks.tracking import with_chain
from engine.observe.fleet.finding_refs import check_finding_digest
from engine.observe.fleet.manifest import (
    EXTERNAL_CALLER,
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)
from engine.observe.telemetry.check_results import CheckResults, TrackedFinding
from engine.observe.telemetry.known_causes import CAUSES, cause_in
from engine.observe.topology.health import Availability
from engine.observe.topology.model import SystemMap
from engine.observe.walk.findings import reproduced_findings, request_chain
from engine.observe.walk.model import StepResult, Walk
from engine.observe.walk.printing import advice_of, logged_cause, walked_cause

_DEFINITIONS = {**CHECKS, SERVICE_DOWN.id: replace(SERVICE_DOWN, role=CheckRole.SYMPTOM)}
"""The agents know a failed service as a process that is down, which is never a cause by itself."""


class CauseFix(msgspec.Struct, frozen=True, kw_only=True):
    """What can remove a cause."""

    advice: str = ""
    command: str = ""
    is_repair: bool = False
    """Whether ``command`` removes the cause. Any other command only shows something."""
    restart_helps: bool = False


class InspectedCause(msgspec.Struct, frozen=True, kw_only=True):
    """The decided cause of one independent problem."""

    id: str
    """The id of a check, or of a kind in ``engine.observe.checks.sites.walk_causes``."""
    object: CheckedObject
    service: str
    """Empty if the machine has the fault."""
    strength: Strength
    statement: str
    evidence: tuple[str, ...] = ()
    fix: CauseFix = CauseFix()
    explains: tuple[str, ...] = ()
    """The sites and services that fail because of it."""
    node: str = ""
    """The node that has the fault, if a walk has continued there."""


def decide_inspection(
    report: CheckReport, walks: Sequence[Walk], services: Sequence[ServiceTarget]
) -> tuple[InspectedCause, ...]:
    """Return one cause for each independent problem for which the decision names one.

    The causes of failing sites come first, then those of failing services, and then the others.
    """
    down = [it for it in walks if it.state is Availability.DOWN]
    system_map = report.system_map or SystemMap()
    findings = _with_walks([_met_by(it, down) for it in report.findings], down, system_map)
    manifest = _manifest(services, system_map, findings)
    results = CheckResults(_DEFINITIONS)
    results.add(replace(report, findings=tuple(findings)), report.at_ms, manifest)
    sources = {check_finding_digest(it, report.node): it for it in reversed(findings)}
    # The ledger's form has only a digest of a name with spaces.
    names = {digest: ServiceName(it.service) for digest, it in sources.items()}
    # All checks have run, so no finding has to wait for the report of an underlying problem.
    tracked = tuple(
        it._replace(
            onset_ms=report.at_ms - SETTLE_MS,
            recorded=replace(
                it.recorded, preexisting=True, service=names.get(it.digest, it.service)
            ),
        )
        for it in results.current(report.at_ms)
    )
    shared = Evidence(
        now_ms=report.at_ms,
        manifest=manifest,
        outage=Outage(frozenset(), report.at_ms, has_onset=False),
        services=_service_evidence(services, findings, down),
        findings=tracked,
        current_findings=frozenset(it.digest for it in tracked),
    )
    causes: dict[tuple[str, CheckedObject], InspectedCause] = {}
    for problem in sorted(tracked, key=lambda it: (it.is_cause, not it.is_site_outage)):
        if not problem.is_critical or problem.check.is_reproduced:
            continue  # A reproduced cause is decided together with its symptom.
        rivals = (
            it for it in tracked if not _is_apart(sources[it.digest], sources[problem.digest])
        )
        evidence = _evidence_of(problem, replace(shared, findings=tuple(rivals)), system_map)
        for leading in decide(evidence).causes[:1]:
            source = sources[(leading.finding or problem).digest]
            cause = _as_cause(leading, source, sources[problem.digest], down)
            known = causes.setdefault((cause.id, cause.object), cause)
            explains = tuple(dict.fromkeys((*known.explains, *cause.explains)))
            causes[cause.id, cause.object] = replace(known, explains=explains)
    decided = _in_order(list(causes.values()), {it.name for it in services if it.kind != "http"})
    return (*decided, *_further_causes(down, decided))


def _is_apart(finding: CheckFinding, problem: CheckFinding) -> bool:
    """Check for a failed dependency other than the one that the walk of ``problem`` has confirmed."""
    walked = _walked_cause(problem)
    if walked is None or not walked.is_confirmed or finding is problem:
        return False
    return finding.object.kind == walked.object.kind == EXTERNAL and finding.object != walked.object


def _further_causes(
    walks: Sequence[Walk], decided: Sequence[InspectedCause]
) -> Iterator[InspectedCause]:
    """Yield the other faults on the failing paths. They are no rivals of a cause, but remain after it."""
    explained = {name for it in decided for name in it.explains}
    seen: set[object] = {it.object for it in decided}
    for walk in (it for it in walks if it.target in explained):
        for cause in walk.further:
            kind, walked = WALK_CAUSES.get(cause.check), walked_cause(cause)
            logged = logged_cause(walked)
            # One service can log the errors of several faults.
            if (key := (cause.object, logged) if logged else cause.object) in seen:
                continue
            seen.add(key)
            meeting = (it for it in walks if any(at.object == cause.object for at in it.further))
            yield InspectedCause(
                id=cause.check,
                object=cause.object,
                service=next(iter(cause.services), ""),
                strength=Strength.CONFIRMED if cause.is_confirmed else Strength.SUSPECTED,
                statement=cause.statement,
                evidence=(
                    *filter(None, [cause.evidence]),
                    "This is a further fault on the same path.",
                ),
                fix=CauseFix(
                    advice=advice_of(walked),
                    command=cause.next_command,
                    is_repair=cause.is_repair,
                    restart_helps=logged.restart_fixes
                    if logged
                    else bool(kind and kind.restart_helps),
                ),
                explains=tuple(it.target for it in meeting),
            )


def _in_order(
    causes: Sequence[InspectedCause], stores: AbstractSet[str]
) -> tuple[InspectedCause, ...]:
    """Put a store's confirmed fault before a leading guess, because the map may lack the call to it."""
    if not causes or causes[0].strength is Strength.CONFIRMED:
        return tuple(causes)
    certain = [it for it in causes if it.strength is Strength.CONFIRMED and it.service in stores]
    return (*certain, *(it for it in causes if it not in certain))


def _with_walks(
    findings: Sequence[CheckFinding], walks: Sequence[Walk], system_map: SystemMap
) -> list[CheckFinding]:
    """Return the findings as a running instance reports them: with their walks and the reproduced causes."""
    walks = sorted((_located(it, system_map) for it in walks), key=lambda it: it.is_site)
    chains = [request_chain(it, system_map) for it in walks]
    reproduced = reproduced_findings(walks, chains)
    shared = {site: it.cause_sites for it in reproduced for site in it.cause_sites}
    # A service that another walk has found down gets no walk of its own.
    chains = [
        replace(it, services=(*it.services, *_down_in(walk)), cause_sites=shared.get(it.site, ()))
        for walk, it in zip(walks, chains, strict=True)
    ]
    return [*reproduced, *(_walked(it, walks, chains) for it in findings)]


def with_met_calls(findings: Sequence[CheckFinding], walks: Sequence[Walk]) -> list[CheckFinding]:
    """Make the findings about a dependency critical if it is a confirmed cause of an outage."""
    down = (it for it in walks if it.state is Availability.DOWN)
    causes = (at for it in down for at in (it.cause, *it.further) if at and at.is_confirmed)
    met = {(it.check, it.object) for it in causes if it.object.kind == EXTERNAL}
    return [
        replace(it, severity=FindingSeverity.CRITICAL, value=int(it.value | Proof.IS_NEEDED))
        if (it.check, it.object) in met
        else it
        for it in findings
    ]


def _met_by(finding: CheckFinding, walks: Sequence[Walk]) -> CheckFinding:
    """Make a dependency's finding critical if a failing request of its caller has met that dependency.

    Without a history, a setting that is never used looks like one whose server has failed.
    """
    if finding.object.kind != EXTERNAL:
        return finding
    names = [it for it in (finding.object.name.rpartition(":")[0], finding.address) if it]
    pattern = re.compile(rf"(?<![\w.-])(?:{'|'.join(map(re.escape, names))})(?![\w-]|\.\w)")
    is_silent = finding.check == RESOLVER.id and not finding.value & Proof.HAS_STANDBY
    for walk in walks:
        if (cause := walk.cause) is None or finding.service not in cause.services[:1]:
            continue
        failed = [f"{it.name} {it.detail}" for it in walk.steps if it.result is StepResult.FAILED]
        is_lookup = cause.check == UNRESOLVED.id or "name-not-resolved" in map(cause_in, failed)
        if any(map(pattern.search, failed)) or (is_silent and is_lookup):
            value = finding.value | Proof.IS_NEEDED
            return replace(finding, severity=FindingSeverity.CRITICAL, value=int(value))
        may_explain = finding.check == STALE_POOL.id or (is_silent and walk.is_timeout)
        if may_explain and not cause.is_confirmed:
            return replace(finding, severity=FindingSeverity.CRITICAL)
    return finding


def _located(walk: Walk, system_map: SystemMap) -> Walk:
    """Assign a cause that no service owns, such as a foreign process, to the service that meets it."""
    if walk.cause is None or walk.cause.services:
        return walk
    proxies = (it.proxy for it in system_map.sites if walk.is_site and it.name == walk.target)
    return replace(walk, cause=replace(walk.cause, services=(next(proxies, walk.target),)))


def _walked(
    finding: CheckFinding, walks: Sequence[Walk], chains: Sequence[RequestChain]
) -> CheckFinding:
    if finding.check == SITE_DOWN.id:
        finding = replace(finding, site=finding.object.name)
        if any(it.target == finding.site for it in walks):  # Its probe may have been less sure.
            finding = replace(finding, severity=FindingSeverity.CRITICAL)
    own = [
        it
        for walk, it in zip(walks, chains, strict=True)
        if not walk.is_site and walk.target == finding.service
    ]
    return with_chain(finding, [*own, *chains])


def _down_in(walk: Walk) -> Iterator[str]:
    return (it.down_service for it in walk.steps if it.down_service)


def _walked_cause(finding: CheckFinding) -> WalkedCause | None:
    return finding.walk.cause if finding.walk is not None else None


def _manifest(
    services: Sequence[ServiceTarget], system_map: SystemMap, findings: Sequence[CheckFinding]
) -> Manifest:
    """Return the services and their calls. A proxy does not count as needing the backends of all its sites."""
    names = {it.name for it in services} | {it.name for it in system_map.services}
    names |= {it.service for it in findings if it.service}
    names.update(*(it.services for it in map(_walked_cause, findings) if it is not None))
    calls = {(it.name, callee) for it in services for callee in it.calls}
    calls |= {(it.caller, it.callee) for it in system_map.connections}
    calls -= {(it.proxy, callee) for it in system_map.sites for callee in it.callees}
    return Manifest(
        name="inspection",
        slo=Slo(EXTERNAL_CALLER, 1_000, 1, 1),
        service=tuple(ServiceSpec(ServiceName(it), "http", "unknown") for it in sorted(names)),
        call=tuple(CallSpec(it, ServiceName(to)) for it, to in sorted(calls) if {it, to} <= names),
    )


def _service_evidence(
    services: Sequence[ServiceTarget], findings: Sequence[CheckFinding], walks: Sequence[Walk]
) -> Mapping[ServiceName, ServiceEvidence]:
    """Return what the managers and the walks show about each service."""
    critical = (it for it in findings if it.severity is FindingSeverity.CRITICAL)
    failed = {it.service for it in critical if it.check == SERVICE_DOWN.id}
    dead = {it.name for it in services if it.name in failed and not it.pids}
    dead.update(*map(_down_in, walks))
    found = {it: ServiceEvidence(is_down=True, was_down=True, is_dead=True) for it in sorted(dead)}
    for walk in walks:
        for name in walk.cause.services[:1] if walk.cause is not None else ():
            known = found.get(name, ServiceEvidence())
            if walk.cause is not None and walk.cause.check == SUSPENDED.id:
                known = replace(known, is_down=True, was_down=True, is_halted=True)
            # The details of the failed tests are the errors that the services have logged or met.
            errors = (cause_in(it.detail) for it in walk.steps if it.result is StepResult.FAILED)
            found[name] = replace(
                known,
                logged_cause=known.logged_cause or ["", *filter(None, errors)][-1],
                fails_without_timeout=known.fails_without_timeout or not walk.is_timeout,
            )
    return {ServiceName(name): it for name, it in found.items()}


def _evidence_of(problem: TrackedFinding, shared: Evidence, system_map: SystemMap) -> Evidence:
    """Return the evidence of the incident that ``problem`` would open."""
    services = {problem.service, *problem.affected}
    if problem.is_cause:
        origins = (it for it in shared.findings if it.is_cause)
        rivals = (it for it in origins if may_follow(problem, it, shared.manifest))
        # Its walk, if it has one, is that of a symptom in the same service.
        findings = tuple(it._replace(walked_cause=None) for it in (problem, *rivals))
        outage = shared.outage._replace(opened_by=frozenset(findings[:1]))
    else:
        sites = (it for it in system_map.sites if it.name == problem.site and not problem.service)
        services.update(ServiceName(name) for it in sites for name in it.callees or (it.proxy,))
        # The walk can have found a dependency that the map lacks.
        walked = problem.walked_cause.services if problem.walked_cause is not None else ()
        services.update(map(ServiceName, walked))
        findings = (
            problem,
            *(it._replace(walked_cause=None) for it in shared.findings if it.is_cause),
        )
        own = problem.cause_sites or frozenset(filter(None, (problem.site,)))
        outage = shared.outage._replace(sites=own, is_reproduced=bool(problem.cause_sites))
    outage = outage._replace(services=frozenset(filter(None, services)))
    return replace(shared, outage=outage, findings=findings)


def _as_cause(
    leading: Candidate, source: CheckFinding, problem: CheckFinding, walks: Sequence[Walk]
) -> InspectedCause:
    """Describe ``leading`` with the texts of ``source``, which is its finding or carries its walk."""
    check = leading.finding.check if leading.finding is not None else WALK_CAUSES[leading.cause]
    known = CAUSES.get(check.cause)
    is_symptom = _DEFINITIONS.get(problem.check, check).role is CheckRole.SYMPTOM
    cause = InspectedCause(
        id=check.id,
        object=source.object,
        service=leading.service,
        strength=leading.strength,
        statement=source.summary,
        evidence=source.details,
        fix=CauseFix(
            advice=known.remedy if known is not None else "",
            command=source.next_command,
            restart_helps=check.restart_helps,
        ),
        explains=tuple(filter(None, (problem.site or problem.service,))) if is_symptom else (),
    )
    walked = _walked_cause(source)
    if walked is None or not (leading.finding is None or check.is_reproduced):
        return cause
    found = (it.cause for it in walks if it.cause and it.cause.object == walked.object)
    logged = logged_cause(walked)
    return replace(
        cause,
        object=walked.object,
        statement=walked.statement,
        evidence=(walked.evidence,) if walked.evidence else (),
        fix=replace(
            cause.fix,
            advice=advice_of(walked),
            restart_helps=logged.restart_fixes if logged else cause.fix.restart_helps,
            command=walked.next_command,
            is_repair=walked.is_repair,
        ),
        node=next((it.node for it in found), ""),
    )
