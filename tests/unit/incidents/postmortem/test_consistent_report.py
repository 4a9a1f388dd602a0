"""An incident report does not contradict itself."""

from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import (
    Anomaly,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    SignalId,
    SignalKind,
)
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.stream.state import Health, ServiceRow
from tests import cluster_harness
from tests.cluster_harness import CHECKOUT, DETECTION, DIAGNOSIS, PAYMENTS, RESOLUTION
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

    postmortem, text = after_fetching_again(played((20, None)), tmp_path)

    assert postmortem.ended_ms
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
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, hypotheses, ruled_out))
    harness.wait(1)

    postmortem, _ = after_fetching_again(harness, tmp_path)

    assert postmortem.cause.suspect is not None
    assert "certificate" in postmortem.cause.suspect.text
    assert [it.service for it in (*postmortem.cause.less_likely, *postmortem.cause.ruled_out)] == [
        "orders"
    ]


@pytest.mark.parametrize("is_called", [True, False])
def test_failed_requests_count_only_if_they_can_reach_the_service(tmp_path, monkeypatch, is_called):
    fleet = tmp_path / "with-backup.toml"
    call = '[[call]]\ncaller = "gateway"\ncallee = "backup"\n' if is_called else ""
    service = '[[service]]\nname = "backup"\nkind = "http"\nrelease = "1.0.0"\n'
    fleet.write_text(f"{cluster_harness.SHOP.read_text()}\n{service}{call}")
    manifest = cluster_harness.read_manifest(fleet)
    monkeypatch.setattr(cluster_harness, "MANIFEST", manifest)
    genesis = partial(cluster_harness.make_genesis, manifest=manifest)
    monkeypatch.setattr(cluster_harness, "make_genesis", genesis)
    harness, key = TimedCluster(probe=False), "shop/backup#1"
    down = (Anomaly(SignalId("backup", SignalKind.LIVENESS), 0, 1_000, 1, 990),)
    harness.submit(DETECTION, IncidentOpened(key, down))
    harness.submit(DIAGNOSIS, IncidentCorroborated(key, down))
    harness.wait(60)
    harness.submit(RESOLUTION, IncidentCorroborated(key, down))
    logged = {"gateway": ServiceRow("gateway", Health.OK, "1", 1, 20.0, 0.2, 5.0)}
    states = (probe_shows(BEGAN_MS + 1_000 * it, Health.OK) for it in range(60))
    record(tmp_path, *(replace(it, services=logged) for it in states))

    ledger = harness.store(tmp_path)
    fleet.replace(tmp_path / "fleet.toml")

    history = IncidentHistory(ledger, tmp_path / "cache")

    assert bool(history.postmortem(key).incident_summary.user_impact.failed) is is_called
