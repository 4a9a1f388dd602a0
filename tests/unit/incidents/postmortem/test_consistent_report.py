"""An incident report does not contradict itself."""

from pathlib import Path

from engine.core.types import (
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentDiagnosed,
    SignalId,
    SignalKind,
)
from engine.stream.state import Health
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, PAYMENTS
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS
from tests.unit.incidents.postmortem.test_no_data import (
    after_fetching_again,
    played,
    probe_shows,
    record,
)
from tests.unit.incidents.postmortem.timed_cluster import TimedCluster

EXPIRED = "probe: TLS certificate expired"


def test_a_closed_incident_has_an_end_time_although_requests_still_failed(tmp_path: Path) -> None:
    record(tmp_path, *(probe_shows(BEGAN_MS + 1_000 * it, Health.BROKEN) for it in range(120)))

    told, text = after_fetching_again(played((20, None)), tmp_path)

    assert told.ended_ms
    assert "until now" not in text
    assert "until the incident closed at" in text
    assert "succeeded again" not in text


def test_the_cause_is_not_among_its_own_alternatives(tmp_path: Path) -> None:
    expired = (HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LIVENESS), 6_000, EXPIRED),)
    harness = TimedCluster(probe=False)
    harness.open()
    hypotheses = (
        Hypothesis(PAYMENTS, FaultKind.ERRORS, 900, expired),
        Hypothesis(PAYMENTS, FaultKind.HANG, 20, expired),
        Hypothesis("orders", FaultKind.CRASH, 20),
    )
    ruled_out = (Hypothesis(PAYMENTS, FaultKind.SLOW, 0, expired),)
    harness.say(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, hypotheses, ruled_out))
    harness.wait(1)

    told, _ = after_fetching_again(harness, tmp_path)

    assert told.cause.suspect is not None
    assert "certificate" in told.cause.suspect.text
    assert [it.service for it in (*told.cause.less_likely, *told.cause.ruled_out)] == ["orders"]
