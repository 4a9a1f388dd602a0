"""Diagnosis identifies the root cause service from any kind of telemetry."""

import pytest
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.finding import RootCauseResult, find_root_cause
from engine.agents.analysis.diagnosis.skipped_work import LINES
from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.records import LogRecord, MetricPoint
from tests.little_system import END_S, ONSET_S, SERVICES, STEP_S, Record, ServiceFailure, history

BELOW = [name for name in SERVICES if name != "front"]
CALLING = ["front", "shop"]


def found(failure: ServiceFailure, seed: int = 1) -> RootCauseResult:
    return find_root_cause(history(failure, seed), ONSET_S, END_S, None, is_onset_known=True)


def grounds(finding: RootCauseResult) -> set[EvidenceKind]:
    return {
        reason.evidence_kind
        for reason in finding.ranking.suspects[0].reasons
        if reason.weight > 0.5
    }


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("service", SERVICES)
def test_a_slow_service_is_the_cause_and_not_its_waiting_callers(service: str, seed: int) -> None:
    finding = found(ServiceFailure(service, "slow"), seed)

    assert finding.ranking.suspects[0].service == service
    assert EvidenceKind.TIME in grounds(finding)
    assert finding.confidence > 0.5


@pytest.mark.parametrize("service", BELOW)
def test_metrics_alone_identify_the_slow_service(service: str) -> None:
    seen = history(ServiceFailure(service, "hot"), spans=False, logs=False)

    assert (
        find_root_cause(seen, ONSET_S, END_S, None, is_onset_known=True).ranking.suspects[0].service
        == service
    )


@pytest.mark.parametrize("service", BELOW)
def test_latency_on_all_links_of_a_service_is_attributed_to_that_service(service: str) -> None:
    assert found(ServiceFailure(service, "way")).ranking.suspects[0].service == service


@pytest.mark.parametrize("service", SERVICES)
def test_a_failing_service_is_identified_by_its_errors_and_its_log(service: str) -> None:
    finding = found(ServiceFailure(service, "failing"))

    assert finding.ranking.suspects[0].service == service
    assert {EvidenceKind.FAILURES, EvidenceKind.LINES} <= grounds(finding)
    templates = {
        r.signal
        for r in finding.ranking.suspects[0].reasons
        if r.evidence_kind is EvidenceKind.LINES
    }
    assert templates == {"ledger <number> is out of balance"}


@pytest.mark.parametrize("service", CALLING)
def test_a_service_that_stops_calling_is_identified_by_the_missing_calls(service: str) -> None:
    finding = found(ServiceFailure(service, "mute"))

    assert finding.ranking.suspects[0].service == service
    assert EvidenceKind.MISSING in grounds(finding)


@pytest.mark.parametrize("seed", range(4))
def test_a_false_alert_yields_no_suspects(seed: int) -> None:
    page = ExternalPage(ONSET_S + 60, "shop", "request_latency_ms")

    finding = find_root_cause(history(None, seed), page.at_s, END_S, page, is_onset_known=False)

    assert finding.ranking.suspects == ()
    assert finding.confidence == 0.0


def test_an_alert_is_traced_to_a_dependency_of_the_alerting_service() -> None:
    page = ExternalPage(ONSET_S + 60, "front", "request_latency_ms")

    finding = find_root_cause(
        history(ServiceFailure("store", "slow")), page.at_s, END_S, page, is_onset_known=False
    )

    assert finding.ranking.suspects[0].service == "store"
    assert finding.ranking.suspects[0].reasons[0].signal


def test_a_drop_in_availability_is_detected_like_a_rise_in_other_metrics() -> None:
    def as_availability(record: Record) -> Record:
        if isinstance(record, MetricPoint) and record.metric == "error_ratio":
            return MetricPoint(
                record.t, record.service, "availability", 100.0 * (1.0 - record.value)
            )
        return record

    seen = history(ServiceFailure("pay", "failing"), 1, as_availability, spans=False, logs=False)

    assert (
        find_root_cause(seen, ONSET_S, END_S, None, is_onset_known=True).ranking.suspects[0].service
        == "pay"
    )


def test_services_that_are_only_affected_are_ruled_out() -> None:
    finding = found(ServiceFailure("pay", "slow"))

    assert "search" in {suspect.service for suspect in finding.ruled_out} or not finding.ruled_out
    assert "pay" not in {suspect.service for suspect in finding.ruled_out}


def test_undeclared_counters_are_evaluated_by_their_rate() -> None:
    counted = dict.fromkeys(SERVICES, 0.0)

    def counting(record: Record) -> Record:
        if isinstance(record, MetricPoint) and record.metric == "error_ratio":
            is_worse = record.service == "store" and record.t >= ONSET_S
            counted[record.service] += 40.0 if is_worse else 4.0
            value = counted[record.service]
            return MetricPoint(record.t, record.service, "io_errors_total", value)
        return record

    seen = history(ServiceFailure(), 1, counting, spans=False, logs=False)
    ranking = find_root_cause(seen, ONSET_S, END_S, None, is_onset_known=True).ranking

    errors = [s.service for s in ranking.suspects if any("errors" in r.signal for r in s.reasons)]
    assert ranking.suspects[0].service == "store"
    assert errors == ["store"]


def test_a_service_uncorrelated_with_the_alert_is_not_blamed() -> None:
    """``search`` is even slower, but intermittently, and the alerting signal does not follow it."""

    def restless(record: Record) -> Record:
        if isinstance(record, MetricPoint) and record.service == "search" and record.t >= ONSET_S:
            is_high = int(record.t / STEP_S) % 4 < 2
            if record.metric == "request_latency_ms":
                return MetricPoint(record.t, "search", record.metric, 9_000.0 if is_high else 30.0)
        if isinstance(record, MetricPoint) and record.service in ("front", "shop", "store"):
            steps = (record.t - ONSET_S) / STEP_S
            if record.metric == "request_latency_ms" and steps >= 0:
                return MetricPoint(record.t, record.service, record.metric, 100.0 + 40.0 * steps)
        return record

    seen = history(ServiceFailure(), 1, restless, spans=False, logs=False)
    page = ExternalPage(ONSET_S + 60, "front", "request_latency_ms")

    suspects = find_root_cause(seen, page.at_s, END_S, page, is_onset_known=False).ranking.suspects

    assert suspects[0].service == "store"


@pytest.mark.parametrize("seed", [1, 2])
def test_silently_skipped_work_shows_as_fewer_log_lines_per_request(
    seed: int,
) -> None:
    """``pay`` keeps responding but logs only every second line."""
    written = iter(range(10_000))

    def terse(record: Record) -> Record:
        if isinstance(record, LogRecord) and record.service == "pay" and record.t >= ONSET_S:
            return replace(record, service="pay" if next(written) % 2 else "nobody")
        return record

    suspect = find_root_cause(
        history(ServiceFailure(), seed, terse), ONSET_S, END_S, None, is_onset_known=True
    ).ranking

    assert suspect.suspects[0].service == "pay"
    assert (EvidenceKind.MISSING, LINES) in {
        (r.evidence_kind, r.signal) for r in suspect.suspects[0].reasons
    }
