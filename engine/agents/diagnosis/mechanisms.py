"""Turns the evidence of an incident into candidates for its cause. No I/O.

Each mechanism gives a candidate the most strength that its own evidence allows. It does not look at
the other mechanisms: ``engine.agents.diagnosis.rules`` compares their candidates.
"""

from collections.abc import Callable, Iterator

from engine.agents.diagnosis.citations import citation_of
from engine.agents.diagnosis.direct_causes import explains, onset_fits, shares_machine
from engine.agents.diagnosis.incident_evidence import Evidence
from engine.agents.diagnosis.model import Candidate, Mechanism, Strength
from engine.agents.diagnosis.timing import DEATH_SETTLE_MS, SETTLE_MS
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST, location_of
from engine.core.types import CitationKind, FaultKind, Hypothesis, ServiceName
from engine.observe.changes.verdicts.blame import BlameStatus
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.fleet.finding_refs import object_name
from engine.observe.telemetry.check_results import TrackedFinding

_WITHOUT_CAUSE_ID = (CitationKind.PROBE, CitationKind.CHANGE)


def changes(evidence: Evidence) -> Iterator[Candidate]:
    """Yield each suspected deployment. Only a blamed one of a service near the incident is a cause."""
    for it in evidence.deployments:
        is_cause = it.blame_status is BlameStatus.BLAMED and it.service in evidence.changeable
        yield Candidate(
            mechanism=Mechanism.CHANGE,
            cause=it.fault.value,
            service=it.service,
            fault=it.fault,
            strength=Strength.SUSPECTED if is_cause else Strength.POSSIBLE,
            object=it.kinds[0].value,
            onset_ms=it.started_ms,
            deployment=it,
        )


def findings(evidence: Evidence) -> Iterator[Candidate]:
    """Yield the findings that can be causes. One is a cause if its place and its onset fit the outage."""
    outage, manifest = evidence.outage, evidence.manifest
    recent = (
        it for it in evidence.findings if it.is_cause and (it.is_critical or onset_fits(it, outage))
    )
    for it in sorted(recent, key=lambda it: (not it.service, it.onset_ms // SETTLE_MS, it.digest)):
        is_cause = (
            it.is_critical
            and it.digest in evidence.current_findings
            and it.check.id != OVERLOADED_HOST
            and explains(it, outage, manifest)
        )
        strength = Strength.CONFIRMED if is_cause else Strength.POSSIBLE
        yield _from_finding(Mechanism.FINDING, it, location_of(it, manifest), strength)


def logged_warnings(evidence: Evidence) -> Iterator[Candidate]:
    """Yield each recent warning whose cause a needed service logs.

    A service logs a full disk on which it keeps no file open, so that no check connects the two.
    The warning is confirmed only if no other finding near that service has the same cause.
    A critical finding that predates monitoring counts too: as a known problem, it has no incident.
    """
    outage, manifest = evidence.outage, evidence.manifest
    current = [
        it for it in evidence.findings if it.is_cause and it.digest in evidence.current_findings
    ]
    for service in () if outage.opened_by else sorted(with_dependencies(outage.services, manifest)):
        if not (logged := evidence.service(service).logged_cause):
            continue
        needed = with_dependencies((service,), manifest)
        alike = [
            it
            for it in current
            if it.check.cause == logged
            and (it.service in needed or shares_machine(it, (service,), manifest))
        ]
        strength = Strength.CONFIRMED if len(alike) == 1 else Strength.SUSPECTED
        for it in sorted(alike, key=lambda it: -it.onset_ms):
            if it.recorded.preexisting if it.is_critical else onset_fits(it, outage):
                yield _from_finding(Mechanism.WARNING, it, it.service or service, strength)


def threats(evidence: Evidence) -> Iterator[Candidate]:
    """Yield a finding that opened the incident, and is a forecast or shows its own fix."""
    opening = {it.digest for it in evidence.outage.opened_by}
    for it in _critical(evidence):
        if it.digest in opening and (it.cleanups or it.certificate_fix or it.check.is_forecast):
            service = it.leaking_service or location_of(it, evidence.manifest)
            yield _from_finding(Mechanism.THREAT, it, service, Strength.CONFIRMED)


def overloads(evidence: Evidence) -> Iterator[Candidate]:
    """Yield an overloaded host that opened the incident or runs a service that the incident needs.

    An overload that has just begun, or began long before the outage, is only suspected.
    """
    outage, manifest = evidence.outage, evidence.manifest
    reached = with_dependencies(outage.services, manifest)
    for it in _critical(evidence):
        if it.check.id != OVERLOADED_HOST:
            continue
        if any(it.digest == own.digest for own in outage.opened_by):
            yield _from_finding(Mechanism.OVERLOAD, it, ServiceName(""), Strength.CONFIRMED)
        elif not outage.opened_by and shares_machine(it, reached, manifest):
            is_settled = evidence.now_ms - max(it.onset_ms, outage.onset_ms) >= SETTLE_MS
            strength = (
                Strength.CONFIRMED if is_settled and onset_fits(it, outage) else Strength.SUSPECTED
            )
            yield _from_finding(Mechanism.OVERLOAD, it, ServiceName(""), strength)


def walks(evidence: Evidence) -> Iterator[Candidate]:
    """Yield the causes at which the walks of the outage's sites or services have ended."""
    outage, found = evidence.outage, dict[tuple[str, str, str], Candidate]()
    reported = {(it.check.id, it.service) for it in evidence.findings}
    for it in _critical(evidence):
        cause = it.walked_cause
        is_own = it.site in outage.sites if outage.sites else it.service in outage.services
        if cause is None or cause.check not in WALK_CAUSES or not (is_own and cause.services):
            continue
        service, subject = ServiceName(cause.services[0]), cause.object
        if evidence.manifest.spec(service) is not None and (cause.check, service) not in reported:
            name = f"{subject.kind} {object_name(subject.kind, subject.name)}"
            found[cause.check, service, name] = Candidate(
                mechanism=Mechanism.WALK,
                cause=cause.check,
                service=service,
                fault=WALK_CAUSES[cause.check].fault,
                strength=Strength.CONFIRMED if cause.is_confirmed else Strength.SUSPECTED,
                object=name,
                onset_ms=it.onset_ms,
            )
    yield from sorted(found.values(), key=lambda it: (-it.strength, it.service, it.cause))


def ranked_services(evidence: Evidence) -> Iterator[Candidate]:
    """Yield this agent's own ranking if it has one, and otherwise the ledger's diagnosis."""
    for it in evidence.agreed if evidence.ranking is None else evidence.ranking.hypotheses:
        yield candidate_of(it)


def processes(evidence: Evidence) -> Iterator[Candidate]:
    """Yield each process that is down or stopped. It is confirmed if nothing made it exit."""
    reached = with_dependencies(evidence.outage.services, evidence.manifest)
    for service, it in evidence.services.items():
        is_halted = it.is_halted or (it.has_halted_replica and not it.is_down)
        if not (it.was_down or is_halted or it.is_forgotten or it.stopped_ms is not None):
            continue
        is_settled = it.down_for_ms >= DEATH_SETTLE_MS or it.was_signalled or it.has_halted_replica
        is_unexplained = is_settled and (is_halted or not it.has_reason_to_exit)
        is_confirmed = it.is_forgotten or (service in reached and is_unexplained)
        yield Candidate(
            mechanism=Mechanism.PROCESS,
            cause="halted" if is_halted else "dead" if it.stopped_ms is None else "stopped",
            service=service,
            fault=FaultKind.HANG if is_halted else FaultKind.CRASH,
            strength=Strength.CONFIRMED if is_confirmed else Strength.POSSIBLE,
            onset_ms=it.stopped_ms or evidence.now_ms - it.down_for_ms,
        )


def logged_causes(evidence: Evidence) -> Iterator[Candidate]:
    """Yield the known cause that each service logs."""
    for service, it in evidence.services.items():
        if it.logged_cause:
            yield Candidate(
                mechanism=Mechanism.LOG,
                cause=it.logged_cause,
                service=service,
                fault=FaultKind.ERRORS,
                strength=Strength.POSSIBLE,
            )


def symptoms(evidence: Evidence) -> Iterator[Candidate]:
    """Yield the findings that are symptoms of the incident. They show what fails, but not why."""
    for it in _critical(evidence):
        if it.digest in evidence.symptom_findings:
            service = location_of(it, evidence.manifest)
            yield _from_finding(Mechanism.SYMPTOM, it, service, Strength.POSSIBLE)


MECHANISMS: tuple[Callable[[Evidence], Iterator[Candidate]], ...] = (
    *(changes, findings, logged_warnings, threats, overloads),
    *(walks, ranked_services, processes, logged_causes, symptoms),
)
"""All mechanisms, in the order of ``Mechanism``. Each yields its most likely candidate first."""


def candidate_of(hypothesis: Hypothesis) -> Candidate:
    """Convert a hypothesis to a candidate, with the cause and the object that its evidence cites."""
    citations = (citation_of(it) for it in hypothesis.evidence if it.weight_permille > 0)
    cited = next(
        (it for it in citations if it and it.id and it.kind not in _WITHOUT_CAUSE_ID), None
    )
    return Candidate(
        mechanism=Mechanism.RANKING,
        cause=cited.id if cited else hypothesis.kind.value,
        service=hypothesis.service,
        fault=hypothesis.kind,
        strength=Strength.SUSPECTED,
        object=cited.object if cited else "",
        hypothesis=hypothesis,
    )


def _critical(evidence: Evidence) -> Iterator[TrackedFinding]:
    return (
        it for it in evidence.findings if it.is_critical and it.digest in evidence.current_findings
    )


def _from_finding(
    mechanism: Mechanism, finding: TrackedFinding, service: ServiceName, strength: Strength
) -> Candidate:
    found = finding.recorded.object
    return Candidate(
        mechanism=mechanism,
        cause=finding.check.id,
        service=service,
        fault=finding.check.fault,
        strength=strength,
        object=f"{found.kind} {found.name}",
        onset_ms=finding.onset_ms,
        finding=finding,
    )
