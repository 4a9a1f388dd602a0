"""A sustained anomaly with user impact opens an incident and keeps it open until the anomaly ends."""

from collections.abc import Sequence
from typing import NamedTuple

import pytest

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect.detection import anomalies, incident_subject
from engine.agents.planning.vote.firsthand import has_direct_evidence, is_relayed_only
from engine.agents.symptoms.recovery import has_recovered
from engine.core.types import ServiceName, SignalKind
from engine.observe.telemetry.active_anomalies import ActiveAnomaly
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import RelayMarker
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.lived_run import FLEET

PAY = ServiceName("pay")
NOW_MS = 1_800_000_000_000
NOW_S = NOW_MS / 1_000
SINCE_S = NOW_S - 120.0


class StubDetector(NamedTuple):
    """A stub detector that returns preset anomalies."""

    anomalies: Sequence[ActiveAnomaly]

    def take(self, record: object, times: int = 1) -> None: ...

    def follow(self, services: object, calls: object) -> None: ...

    def active_anomalies(self, now_s: float) -> Sequence[ActiveAnomaly]:
        return self.anomalies


def window(kind: SignalKind, metric: str = "") -> SlidingWindow:
    """Return a window that has only metrics and spans, with one confirmed anomaly."""
    found = SlidingWindow(
        FLEET,
        cadence=UNDECLARED,
        watch=StubDetector([ActiveAnomaly(PAY, kind, metric, 0.98, SINCE_S)]),
    )
    found.remember(MetricPoint(NOW_S - 600.0, PAY, "cpu_pct", 20.0))
    return found


def opens(seen: SlidingWindow) -> bool:
    return incident_subject(anomalies(seen, FLEET, NOW_MS), FLEET) is not None


@pytest.mark.parametrize(
    ("metric", "usual", "now", "is_hurt"),
    [
        ("latency_ms", 20.0, 60.0, False),
        ("latency_ms", 20.0, 400.0, True),
        ("request.duration.seconds", 0.02, 0.06, False),
        ("request.duration.seconds", 0.02, 0.4, True),
        ("p95", 20.0, 50.0, False),
        ("p95", 20.0, 90.0, True),
    ],
)
def test_latency_opens_an_incident_only_when_users_would_notice(
    metric: str, usual: float, now: float, *, is_hurt: bool
) -> None:
    seen = window(SignalKind.LATENCY, metric)
    for step in range(40):
        at_s = NOW_S - 600.0 + 15.0 * step
        seen.remember(MetricPoint(at_s, PAY, metric, now if at_s >= SINCE_S else usual))

    assert opens(seen) is is_hurt


@pytest.mark.parametrize(
    ("kind", "is_hurt"),
    [(SignalKind.ERRORS, True), (SignalKind.TRAFFIC, False), (SignalKind.LOGS, True)],
)
def test_failures_open_an_incident_but_missing_calls_do_not(
    kind: SignalKind, *, is_hurt: bool
) -> None:
    assert opens(window(kind)) is is_hurt


def test_an_incident_lasts_as_long_as_its_anomaly() -> None:
    seen = window(SignalKind.ERRORS)
    opened_ms = NOW_MS - 60_000

    assert not has_recovered(seen, FLEET, opened_ms, NOW_MS, {PAY})
    seen.watch = StubDetector([])
    assert has_recovered(seen, FLEET, opened_ms, NOW_MS, {PAY})


def test_telemetry_that_may_have_been_relayed_is_not_direct_evidence() -> None:
    seen = window(SignalKind.ERRORS)
    assert has_direct_evidence(seen, PAY, NOW_MS)

    seen.add(RelayMarker(NOW_MS - 1_000, "", ""))

    assert not has_direct_evidence(seen, PAY, NOW_MS)
    assert is_relayed_only(seen, [PAY], NOW_MS)


def test_a_metric_of_any_name_can_be_reported_as_evidence() -> None:
    seen = window(SignalKind.ERRORS)
    for step in range(80):
        at_s = NOW_S - 1_200.0 + 15.0 * step
        is_bad = at_s >= SINCE_S
        seen.remember(MetricPoint(at_s, PAY, "heapUsed", 900.0 if is_bad else 100.0 + step % 3))
        seen.remember(
            TraceSpan(at_s, PAY, "serve", f"{step}", "1", "", 20.0 + step % 5, error=is_bad)
        )

    best, *_ = rank(seen, FLEET, NOW_MS).hypotheses

    assert best.service == PAY
    assert SignalKind.MEMORY in {evidence.signal.kind for evidence in best.evidence}
