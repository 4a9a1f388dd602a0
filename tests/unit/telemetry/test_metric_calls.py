"""HTTP metrics from common libraries become readings that are interpolated between samples."""

from itertools import pairwise

import pytest

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import (
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)
from engine.observe.telemetry.calls.meter import CallMeter
from engine.observe.telemetry.records import MetricKind, MetricPoint, SpanKind, TraceSpan
from engine.observe.telemetry.samples import LinkObservation

START_S = 1_800_000_000
FLEET = Manifest(
    "tiny",
    Slo("web", 990, 1_000, 5_000),
    tuple(ServiceSpec(ServiceName(name), "http", "1") for name in ("web", "order-service", "tax")),
    (
        CallSpec("customers", ServiceName("web")),
        CallSpec("web", ServiceName("order-service")),
        CallSpec("web", ServiceName("tax")),
        CallSpec("order-service", ServiceName("tax")),
    ),
)
Growth = dict[str, float]
"""Increase per sampling period, by series."""


def played(
    service: str,
    growth: Growth,
    *,
    period_s: int = 15,
    samples: int = 8,
    delay_s: float = 0.0,
    kind: MetricKind = MetricKind.COUNTER,
    meter: CallMeter | None = None,
    wait_s: int = 0,
) -> list[LinkObservation]:
    """Return every reading produced while ``service`` is sampled."""
    meter = meter or CallMeter(FLEET)
    found = []
    for quarter in range(4 * (period_s * samples + wait_s)):
        number, rest = divmod(quarter / 4 - delay_s, period_s)
        if rest == 0 and 0 <= number < samples:
            for series, more in growth.items():
                value = more if kind is MetricKind.DELTA else 1_000 + more * number
                at_s = START_S + number * period_s
                meter.take(MetricPoint(at_s, service, series, float(value), kind))
        found += meter.readings(START_S * 1_000 + 250 * quarter)
    return found


@pytest.mark.parametrize(
    ("service", "growth", "link"),
    [
        (
            "web",
            {
                'http.client.request.duration_count{http.response.status_code="200",'
                'server.address="orderservice.shop.svc",server.port="80"}': 90,
                'http.client.request.duration_count{error.type="timeout",'
                'server.address="orderservice.shop.svc",server.port="80"}': 10,
            },
            ("web", "order-service"),
        ),
        (
            "OrderService",
            {
                'http_server_requests_seconds_count{outcome="SUCCESS",status="200"}': 80,
                'http_server_requests_seconds_count{outcome="CLIENT_ERROR",status="404"}': 10,
                'http_server_requests_seconds_count{outcome="SERVER_ERROR",status="500"}': 10,
            },
            ("web", "order-service"),
        ),
        (
            "web",
            {'http_requests_total{code="200"}': 90, 'http_requests_total{code="503"}': 10},
            ("customers", "web"),
        ),
        (
            "web",
            {
                'http_requests_total{status="2xx"}': 90,
                'http_requests_total{status="5xx"}': 10,
                # The same calls again, in a series without the outcome.
                'http_request_duration_seconds_count{method="GET"}': 100,
            },
            ("customers", "web"),
        ),
        (
            "web",
            {
                'flask_http_request_total{method="GET",status="200"}': 90,
                'flask_http_request_total{method="GET",status="500"}': 10,
            },
            ("customers", "web"),
        ),
        (
            "tax",
            {
                'istio_requests_total{response_code="200",source_workload="order-service",'
                'destination_service_name="tax",reporter="source"}': 90,
                'istio_requests_total{response_code="0",source_workload="order-service",'
                'destination_service_name="tax",reporter="source"}': 10,
                'istio_requests_total{response_code="200",source_workload="order-service",'
                'destination_service_name="tax",reporter="destination"}': 90,
            },
            ("order-service", "tax"),
        ),
        (
            "tax",
            {
                'grpc_server_handled_total{grpc_code="OK"}': 60,
                'grpc_server_handled_total{grpc_code="NotFound"}': 30,
                'grpc_server_handled_total{grpc_code="Unavailable"}': 10,
            },
            ("", "tax"),
        ),
    ],
)
@pytest.mark.parametrize("kind", [MetricKind.COUNTER, MetricKind.DELTA])
def test_each_metric_dialect_gives_caller_callee_and_outcome(
    service: str, growth: Growth, link: tuple[str, str], kind: MetricKind
) -> None:
    found = played(service, growth, kind=kind, wait_s=20)

    last = found[-1]
    assert {(seen.caller, seen.callee) for seen in found} == {link}
    assert (last.requests, last.errors) == (700, 70)


@pytest.mark.parametrize("period_s", [10, 15, 60])
@pytest.mark.parametrize("delay_s", [0.0, 3.0])
def test_readings_keep_increasing_between_two_samples(period_s: int, delay_s: float) -> None:
    series = 'http_requests_total{code="200"}'
    found = played("web", {series: 10 * period_s}, period_s=period_s, delay_s=delay_s)

    grown = [
        later.requests - earlier.requests
        for earlier, later in pairwise(found)
        if later.at_ms <= (START_S + period_s * 7) * 1_000
    ]
    assert len(grown) > 4 * period_s
    # The first second starts where interpolation starts. The lag adjusts within the first periods.
    assert min(grown[1:]) >= 7
    assert max(grown) <= 13
    assert period_s * 1_000 <= found[-1].lag_ms <= (period_s + delay_s + 3) * 1_000


def test_late_calls_are_those_outside_the_first_bucket_that_holds_the_slo() -> None:
    name = "http.server.request.duration"
    buckets = {"0.5": 50, "1": 80, "2.5": 95, "+Inf": 100}
    growth: Growth = {f'{name}_bucket{{le="{le}"}}': count for le, count in buckets.items()}
    growth |= {f"{name}_count": 100, f"{name}_sum": 40.0}

    last = played("web", growth, wait_s=20)[-1]

    assert (last.requests, last.late, last.busy_ms) == (700, 140, 280_000)


@pytest.mark.parametrize(
    ("series", "wanted"),
    [
        ('http_requests_total{code="200",instance="10.0.0.1:80"}', 100 + 40 + 100),
        # A sum over several processes, one of which has exited.
        ('http_requests_total{code="200"}', 100 + 100),
    ],
)
def test_a_process_that_starts_again_counts_from_0_and_no_reading_falls(
    series: str, wanted: int
) -> None:
    meter, last = CallMeter(FLEET), 0
    for number, value in enumerate((500, 600, 40, 140, 140)):
        at_s = START_S + 10 * number
        meter.take(MetricPoint(at_s, "web", series, value, MetricKind.COUNTER))
        for second in range(10):
            for seen in meter.readings((at_s + second) * 1_000):
                assert seen.requests >= last
                last = seen.requests

    assert last == wanted


def test_the_first_failures_of_a_watched_service_count() -> None:
    meter = CallMeter(FLEET)
    played("web", {'http_requests_total{code="200"}': 100}, samples=3, meter=meter)
    at_s = START_S + 45
    for code, value in (("200", 1_200), ("500", 37)):
        meter.take(
            MetricPoint(
                at_s, "web", f'http_requests_total{{code="{code}"}}', value, MetricKind.COUNTER
            )
        )

    found = [seen for s in range(30) for seen in meter.readings((at_s + s) * 1_000)]

    assert found[-1].errors == 37


def test_a_source_that_falls_silent_gives_no_more_readings() -> None:
    found = played("web", {'http_requests_total{code="200"}': 100}, samples=4, wait_s=120)

    assert 45 + 3 * 15 - 1 <= found[-1].at_ms / 1_000 - START_S <= 45 + 3 * 15 + 1


def test_the_callers_spans_take_precedence_over_the_callees_metrics() -> None:
    meter = CallMeter(FLEET)
    growth: Growth = {'http_requests_total{code="200"}': 150}
    before = played("order-service", growth, samples=4, meter=meter)[-1].requests
    for number in range(5):
        at_s = START_S + 60 + number
        meter.take(
            TraceSpan(
                at_s,
                "web",
                "GET",
                str(number),
                "1",
                "",
                1.0,
                False,
                "",
                SpanKind.CLIENT,
                "order-service:80",
            )
        )
    after = [seen for s in range(60, 85) for seen in meter.readings((START_S + s) * 1_000)]

    assert {seen.caller for seen in after} == {"web"}
    assert after[-1].requests - before <= 5 + 10 * 8, (
        "metrics count until spans do, not beside them"
    )
    assert after[-1].requests == after[-8].requests


def test_metrics_that_are_not_calls_are_not_counted() -> None:
    growth: Growth = {
        "process_cpu_seconds_total": 5,
        'http_server_active_requests{method="GET"}': 3,
        'http_client_request_duration_seconds_count{server_address="api.example.com"}': 9,
    }
    meter = CallMeter(FLEET)

    assert played("web", growth, meter=meter) == []
    assert meter.unknown == 8
