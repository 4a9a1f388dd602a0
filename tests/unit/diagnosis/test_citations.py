"""Evidence names its source by id, and older ledgers still give the same source."""

import msgspec
import pytest

from engine.agents.diagnosis.citations import citation_of
from engine.core.codec import encode
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import (
    Citation,
    CitationKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    SignalId,
    SignalKind,
)
from engine.outputs.summary.builder import describe_hypothesis

EVENTS = SignalId("db", SignalKind.EVENTS)
CITED = HypothesisEvidence(
    EVENTS, 9_000, "any wording at all", Citation(CitationKind.CHECK, "disk.full")
)


def test_the_wording_of_a_cited_check_does_not_change_the_cause():
    cause = describe_hypothesis(Hypothesis("db", FaultKind.USED_UP, 840, (CITED,)), None)
    assert (cause.cause_id, cause.orchestrator_finding) == ("disk-full", "")


def test_evidence_without_a_citation_keeps_its_released_encoding():
    stored = msgspec.msgpack.decode(encode(HypothesisEvidence(EVENTS, 1, "text")))
    assert list(stored) == ["signal", "weight_permille", "template"]


@pytest.mark.parametrize(
    ("kind", "text", "expected"),
    [
        (SignalKind.LOGS, "No space left on device", Citation(CitationKind.LOG, "disk-full")),
        (
            SignalKind.LIVENESS,
            "health check: HTTP status 503",
            Citation(CitationKind.PROBE, "HTTP status 503"),
        ),
        (
            SignalKind.EVENTS,
            "ResourceQuota small is used up",
            Citation(CitationKind.ORCHESTRATOR, "quota", "ResourceQuota small"),
        ),
        (SignalKind.EVENTS, ProcessLifecycleState.STOPPED.value, Citation(CitationKind.STOP)),
        (SignalKind.EVENTS, "shop/web#3", None),
    ],
)
def test_the_text_of_an_older_ledger_gives_the_citation(kind, text, expected):
    assert citation_of(HypothesisEvidence(SignalId("db", kind), 1, text)) == expected
