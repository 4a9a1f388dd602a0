"""Evidence from live state: process status, health checks, releases and forecasts. No I/O.

Orchestrator status, health checks, external alerts and exhaustion forecasts are each evidence about
one service. A recent change counts only if that service's own symptoms began after it, so an
unrelated release gets no weight.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engine.agents.analysis.diagnosis.calls import CallSymptoms, DependencyGraph
from engine.agents.analysis.diagnosis.evidence import MIN_WEIGHT, CauseEvidence, EvidenceKind
from engine.agents.analysis.diagnosis.internal_state import (
    ServiceInternals,
    internal_state_evidence,
)
from engine.core.types import SignalKind
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind

ONSET_SLACK_MS = 3_000
LATEST_ONSET_MS = 60_000
"""A release is not blamed for failures that begin more than this long after it went live."""
LATEST_REPORTED_ONSET_MS = 600_000
"""Maximum delay from a release to an orchestrator report that no instance works.

It is long because the orchestrator retries several times before it reports the failure.
"""
POD_STARTUP_MS = 60_000
"""Time allowed from the creation of a pod to the start of its program."""
DOWN_WEIGHTS = (0.0, 2.0, 5.0)
"""Weight by the number of consecutive "down" statuses. The last applies to all higher counts."""
NOT_ANSWERING = 1.5
MAX_NOT_ANSWERING = 4.5
HUNG_AFTER_CHECKS = 6
"""Count of unanswered health checks at which a service is considered hung.

On a user's fleet each check counts as three, so two are enough. A stopped process gets this count directly.
"""
UNHEALTHY_WEIGHT = 0.5
MAX_UNHEALTHY_WEIGHT = 1.0
TLS_FAILURE = 8.0
"""Weight of a TLS failure. No other service can cause one, and it explains their lost traffic."""
ALERTED = 5.0
"""Weight of an external alert or of a log line that names the cause.

It is enough to make a suspect on its own, but lower than the weight of a direct observation.
"""
RUNNING_OUT = 6.0
"""Weight of a forecast that a resource will run out.

It outweighs minor symptoms. A fault with real impact also gets evidence from every caller.
"""
HINT = 0.25
"""Tie-breaking weight of each extra alert or affected service, and of an unconfirmed new error.

A new error is unconfirmed while the log has not been followed for long enough.
"""
FINDING_WEIGHT = 6.0
"""Weight of an object that the orchestrator reports as faulty.

It exceeds the weight of an exited process, which another service may have caused.
"""
SYMPTOM = 4.0
"""Weight of an instance that exits or is not ready for an unknown reason."""
PARTIAL_OUTAGE_FACTOR = 0.6
"""Discount for a service with some working pods, when another service has none."""
MIN_FINDING_WEIGHT = 0.5
MAX_AFFECTED_SERVICES = 4
BLOCKED_REQUESTS_WEIGHT = 3.0
"""Weight of a routing flaw that is not known to have appeared together with the failure."""
FLAW_ONSET_MS = 120_000
"""A flaw that is this much older than a failure was already there while all was well."""
OLD_FAILURE_FACTOR = 0.6
"""Discount for pods that had been failing for long when other pods began to fail."""


class ServiceFacts(NamedTuple):
    """The live state of one service, apart from its request counts."""

    service: str
    gone: int = 0
    """Number of consecutive status reports in which the service was down."""
    gone_ms: int | None = None
    """Time at which the service went down."""
    refused: int = 0
    """Number of consecutive refused health checks."""
    silent: int = 0
    """Number of consecutive unanswered health checks."""
    works_on: bool = False
    """Whether the service still responds slowly or makes calls, so it is overloaded but not hung."""
    answers_somebody: bool = False
    """For a data store, whether it responds to any caller, which shows that it is not hung."""
    unwell: int = 0
    """Number of consecutive health checks that returned a failure."""
    alerts: int = 0
    """Number of external alerts that are firing for the service."""
    alerted_ms: int | None = None
    """Start time of the earliest firing alert."""
    running_out: str = ""
    """The resource that is approaching its limit, or empty."""
    running_out_ms: int | None = None
    """Time at which the resource began to approach its limit."""
    changed_ms: int | None = None
    """Time at which the latest release went live, if it is recent."""
    new_template: str = ""
    """Template of an error message that first appeared after the symptoms began."""
    findings: tuple[OrchestratorFinding, ...] = ()
    """The orchestrator's findings on why the service's instances do not work, strongest first."""
    named_cause: bool = False
    """Whether the service's log names a cause that only a person can fix."""
    inside: ServiceInternals = ServiceInternals()
    is_stalled: bool = False
    """Whether the service's backlog is stalled and growing."""
    fails_tls: bool = False
    """Whether the probe or the health check cannot establish TLS with the service."""
    is_halted: bool = False
    """Whether a signal has stopped its process. No dependency can be the reason for that."""

    @property
    def newest_change_ms(self) -> int | None:
        """Time of the latest release or configuration change."""
        changes = [at for at in (self.changed_ms, self.inside.settings_ms) if at is not None]
        return max(changes, default=None)

    @property
    def is_reconfigured(self) -> bool:
        """Whether the latest change was a configuration change."""
        return self.inside.settings_ms is not None and (
            self.inside.settings_ms == self.newest_change_ms
        )


_UNCONNECTED = DependencyGraph({}, {})


def onset_ms(symptoms: CallSymptoms, fact: ServiceFacts) -> int | None:
    """Return when a service's symptoms began, from its request counts or its live state."""
    began = [symptoms.onset_ms, fact.gone_ms, fact.alerted_ms]
    known = [at_ms for at_ms in began if at_ms is not None]
    if not known and fact.running_out_ms is not None:
        return fact.running_out_ms
    return min(known, default=None)


def follows_change(symptoms: CallSymptoms, fact: ServiceFacts) -> bool:
    """Check whether the service's symptoms began shortly after its latest change."""
    began_ms, changed_ms = onset_ms(symptoms, fact), fact.newest_change_ms
    finding = _release_finding(fact)
    if changed_ms is not None and began_ms is None and finding is not None:
        # A finding about a pod dates from its creation, but a release dates from its start.
        began_ms = (
            changed_ms if abs(finding.since_ms - changed_ms) <= POD_STARTUP_MS else finding.since_ms
        )
    if changed_ms is None or began_ms is None:
        return False
    latest_ms = LATEST_REPORTED_ONSET_MS if finding is not None else LATEST_ONSET_MS
    return -ONSET_SLACK_MS <= began_ms - changed_ms <= latest_ms


def _release_finding(fact: ServiceFacts) -> OrchestratorFinding | None:
    """Return the first orchestrator-reported problem that a bad release could explain, or None.

    Only problems that affect all instances of the service count.
    """
    findings = (it for it in fact.findings if not it.serves and it.meaning.release_may_bring)
    return next(findings, None)


def fact_reasons(
    facts: Mapping[str, ServiceFacts],
    seen: Mapping[str, CallSymptoms],
    graph: DependencyGraph = _UNCONNECTED,
    began_ms: int | None = None,
    among: Collection[str] | None = None,
) -> list[CauseEvidence]:
    """Return the root cause evidence from each service's live state, such as its status and health checks.

    Args:
        facts: The live state of each service.
        seen: The symptoms of each service, from request counts.
        graph: The calls between the services.
        began_ms: When the failure began, if that is known. Older flaws are not its cause.
        among: The suspects, if other services have their own incidents.
    """
    found = []
    facts = {name: _for_failure_since(it, began_ms) for name, it in facts.items()}
    suspects = [it for name, it in facts.items() if among is None or name in among]
    strongest = [it.findings[0] for it in suspects if it.findings]
    is_down = any(map(_is_down, strongest))
    victims = Counter(fact.findings[0].thing for fact in facts.values() if fact.findings)
    for service, fact in facts.items():
        below = [facts[it] for it in facts if _depends(service, it, graph)]
        weights = {
            EvidenceKind.GONE: _liveness(fact, seen[service], below),
            EvidenceKind.EVENTS: _flaw_weight(fact, strongest, began_ms)
            or _finding_weight(fact, below, victims, strongest, is_down=is_down),
            EvidenceKind.ALERT: (ALERTED + HINT * fact.alerts) if fact.alerts else 0.0,
            EvidenceKind.RUNNING_OUT: RUNNING_OUT if fact.running_out or fact.is_stalled else 0.0,
            EvidenceKind.CHANGE: _change(fact, seen[service]),
            EvidenceKind.LINES: _lines(fact, seen[service]),
        }
        signals = {
            EvidenceKind.RUNNING_OUT: fact.running_out or str(SignalKind.QUEUE),
            EvidenceKind.LINES: fact.new_template,
        }
        if fact.findings:
            signals[EvidenceKind.EVENTS] = fact.findings[0].in_words
        found += [
            CauseEvidence(
                service, evidence_kind, weight, signals.get(evidence_kind, str(evidence_kind))
            )
            for evidence_kind, weight in weights.items()
            if weight >= MIN_WEIGHT
        ]
        found += internal_state_evidence(service, fact.inside)
    return found


def blocked_callers(
    facts: Mapping[str, ServiceFacts],
    graph: DependencyGraph,
    now_ms: int,
    among: Collection[str] | None = None,
) -> frozenset[str]:
    """Return the services that depend on a service that has just gone down or is hung.

    The outage alone explains any latency, failures, open files or alerts of these callers, which
    often look worse than the idle failed service. The search can be limited to outages of certain
    services (``among``).
    """
    return frozenset(
        caller
        for service, fact in facts.items()
        if _is_newly_down_or_hung(fact, now_ms) and (among is None or service in among)
        for caller in graph.reached_by.get(service, ())
        if _depends(caller, service, graph) and not (caller in facts and facts[caller].is_halted)
    )


def _is_newly_down_or_hung(fact: ServiceFacts, now_ms: int) -> bool:
    if fact.gone_ms is not None:
        # The callers of a service that has been down for long evidently work without it.
        return fact.gone > 1 and now_ms - fact.gone_ms <= LATEST_ONSET_MS
    return max(fact.silent, fact.refused) >= HUNG_AFTER_CHECKS


def _is_down(finding: OrchestratorFinding) -> bool:
    is_blocked = finding.meaning.blocks_requests and not (
        finding.is_guess or finding.may_be_symptom
    )
    return is_blocked or (finding.meaning.keeps_from_work and not finding.serves)


def is_preexisting(finding: OrchestratorFinding, began_ms: int) -> bool:
    """Check whether a service worked in spite of ``finding`` before a failure began at ``began_ms``."""
    is_tolerated = finding.serves and not (finding.is_new_release or finding.is_of_one_replica)
    return is_tolerated and began_ms - finding.since_ms > FLAW_ONSET_MS


def _for_failure_since(fact: ServiceFacts, began_ms: int | None) -> ServiceFacts:
    """Return a service's state without the orchestrator's findings that cannot explain a failure."""
    if began_ms is None:
        return fact
    return fact._replace(
        findings=tuple(it for it in fact.findings if not is_preexisting(it, began_ms))
    )


def _flaw_weight(
    fact: ServiceFacts, strongest: Sequence[OrchestratorFinding], began_ms: int | None
) -> float:
    """Return the weight of a service's strongest finding if its pods work in spite of it, or else 0.

    ``strongest`` holds the strongest finding of each suspect. Of several flaws, the newest weighs most.
    """
    if not fact.findings or (flaw := fact.findings[0]).meaning.keeps_from_work:
        return 0.0
    if flaw.meaning.is_symptom or flaw.may_be_symptom or flaw.is_guess:
        return MIN_FINDING_WEIGHT / 2
    if not flaw.meaning.blocks_requests:
        return MIN_FINDING_WEIGHT
    # An undated flaw may be the newest.
    is_older = any(
        0 < flaw.since_ms < it.since_ms for it in strongest if it.meaning.blocks_requests
    )
    is_uncalled = flaw.kind is OrchestratorFindingKind.NO_ENDPOINTS
    weight = BLOCKED_REQUESTS_WEIGHT if began_ms is None else FINDING_WEIGHT
    return weight - HINT * is_older - 2 * HINT * is_uncalled


def _is_partial(finding: OrchestratorFinding) -> bool:
    """Check whether an orchestrator-reported problem affects only one node or instance.

    The service's other instances must still be serving.
    """
    is_one = finding.meaning.restart_may_fix or finding.kind is OrchestratorFindingKind.NODE
    return finding.serves and is_one


def _finding_weight(
    fact: ServiceFacts,
    below: Sequence[ServiceFacts],
    victims: Mapping[str, int],
    strongest: Sequence[OrchestratorFinding],
    *,
    is_down: bool,
) -> float:
    """Return the evidence weight of the problem that the orchestrator reports for a service.

    The weight that the service already gets for being down is subtracted. An instance that exits or
    is not ready gets little weight if a dependency is also failing. A problem that affects several
    services gets slightly more.

    Args:
        fact: The live state of the service.
        below: The live states of its dependencies.
        victims: The number of services that each faulty orchestrator object affects.
        strongest: The strongest finding of each suspect.
        is_down: Whether the orchestrator reports any suspect as completely down or unreachable.
    """
    if not fact.findings:
        return 0.0
    weight = FINDING_WEIGHT
    if fact.findings[0].may_be_symptom:
        weight = MIN_FINDING_WEIGHT
    elif fact.findings[0].meaning.is_symptom:
        weight = MIN_FINDING_WEIGHT if any(map(_does_not_work, below)) else SYMPTOM
    if is_down and _is_partial(fact.findings[0]):
        weight *= PARTIAL_OUTAGE_FACTOR
    if not fact.findings[0].may_be_symptom and _has_long_failed(fact.findings[0], strongest):
        weight *= OLD_FAILURE_FACTOR
    others = min(MAX_AFFECTED_SERVICES, victims[fact.findings[0].thing] - 1)
    weight += HINT * others
    return max(MIN_FINDING_WEIGHT, weight - DOWN_WEIGHTS[min(fact.gone, len(DOWN_WEIGHTS) - 1)])


def _has_long_failed(
    finding: OrchestratorFinding, strongest: Sequence[OrchestratorFinding]
) -> bool:
    """Check whether ``finding`` is much older than another suspect's independent failure."""
    return finding.since_ms > 0 and any(
        it.since_ms - finding.since_ms > LATEST_REPORTED_ONSET_MS
        for it in strongest
        if it.thing != finding.thing
        and not it.may_be_symptom
        and (_is_down(it) or it.is_new_release)
    )


def _does_not_work(fact: ServiceFacts) -> bool:
    return bool(fact.gone) or any(
        it.meaning.keeps_from_work or (it.meaning.blocks_requests and not it.is_guess)
        for it in fact.findings
    )


def _lines(fact: ServiceFacts, symptoms: CallSymptoms) -> float:
    if fact.named_cause:
        return ALERTED
    return HINT * symptoms.own_share if fact.new_template else 0.0


def _depends(caller: str, callee: str, graph: DependencyGraph) -> bool:
    """Check whether ``caller`` depends on ``callee``, directly or indirectly.

    The result is False if ``callee`` also depends on ``caller``.
    """
    above = graph.reached_by.get(callee, frozenset())
    return caller != callee and caller in above and callee not in graph.reached_by.get(caller, ())


def _liveness(fact: ServiceFacts, symptoms: CallSymptoms, below: Sequence[ServiceFacts]) -> float:
    """Return the weight of the evidence that a service is down or hung.

    Many health checks also test the service's dependencies. A failed check is therefore ignored
    while a dependency is down or unresponsive.
    """
    if fact.fails_tls:
        return TLS_FAILURE
    if not fact.is_halted and any(it.gone or it.refused or it.silent for it in below):
        return DOWN_WEIGHTS[min(fact.gone, len(DOWN_WEIGHTS) - 1)]
    not_answering = max(fact.refused, fact.silent, symptoms.unanswered)
    unhealthy_weight = min(MAX_NOT_ANSWERING, NOT_ANSWERING * not_answering)
    unhealthy_weight += min(MAX_UNHEALTHY_WEIGHT, UNHEALTHY_WEIGHT * fact.unwell)
    return max(DOWN_WEIGHTS[min(fact.gone, len(DOWN_WEIGHTS) - 1)], unhealthy_weight)


def _change(fact: ServiceFacts, symptoms: CallSymptoms) -> float:
    if not follows_change(symptoms, fact):
        return 0.0
    is_sure = fact.gone or fact.running_out or _release_finding(fact) is not None
    return 1.0 if is_sure else symptoms.own_share
