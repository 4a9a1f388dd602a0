"""Reads and writes what a piece of evidence cites: a check, a probe, a log line or an orchestrator."""

from msgspec.structs import replace

from engine.agents.diagnosis.text_citations import citation_in_text
from engine.agents.diagnosis.timing import RECENT_ERRORS_MS
from engine.agents.symptoms.check_causes import own_failure
from engine.core.types import Citation, CitationKind, HypothesisEvidence, SignalKind
from engine.observe.fleet.findings import (
    FINDING_EXPLANATIONS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.sliding_window import SlidingWindow


def citation_of(evidence: HypothesisEvidence) -> Citation | None:
    """Return what ``evidence`` cites, or None. Ledgers before format 5 have only its text."""
    return evidence.cites or citation_in_text(evidence)


def cited_id(evidence: HypothesisEvidence, kind: CitationKind) -> str:
    """Return the id that ``evidence`` cites if its citation is of the given kind, and otherwise ""."""
    cited = citation_of(evidence)
    return cited.id if cited is not None and cited.kind is kind else ""


def cited_finding(evidence: HypothesisEvidence) -> OrchestratorFinding | None:
    """Return the kind and the object of the orchestrator's finding that ``evidence`` cites, or None."""
    cited = citation_of(evidence)
    is_finding = cited is not None and cited.kind is CitationKind.ORCHESTRATOR
    if cited is None or not is_finding or cited.id not in FINDING_EXPLANATIONS:
        return None
    return OrchestratorFinding(OrchestratorFindingKind(cited.id), cited.object)


def with_citation(
    evidence: HypothesisEvidence, window: SlidingWindow, now_ms: int
) -> HypothesisEvidence:
    """Return ``evidence`` with a citation of the observation in ``window`` whose text it quotes."""
    cited = _observed(evidence, window, now_ms) if evidence.template else None
    return evidence if cited is None else replace(evidence, cites=cited)


def _observed(evidence: HypothesisEvidence, window: SlidingWindow, now_ms: int) -> Citation | None:
    service, text = evidence.signal.service, evidence.template
    if evidence.signal.kind is SignalKind.LOGS:
        causes = (
            it.cause
            for it in window.logs(service, now_ms - RECENT_ERRORS_MS, now_ms)
            if it.template == text
        )
        return Citation(CitationKind.LOG, next(filter(None, causes), "") or cause_in(text))
    if evidence.signal.kind is SignalKind.LIVENESS:
        failure = own_failure(window, service, now_ms)
        return Citation(CitationKind.PROBE, failure.reason) if failure is not None else None
    status = window.status(service)
    found = next((it for it in (status.findings if status else ()) if it.in_words == text), None)
    return Citation(CitationKind.ORCHESTRATOR, found.kind.value, found.thing) if found else None
