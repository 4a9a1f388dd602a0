import pytest

from engine._compat.kept.backtest_queries import auxiliary_queries, plan_queries, relevant_metrics
from engine.backtest.query_plan import (
    MAX_POINTS_PER_SERIES,
    TimeChunk,
    split_in_half,
)
from engine.core.codec import Malformed

MONTH = TimeChunk(1_700_000_000, 1_700_000_000 + 30 * 86_400)


def looked(names, services, **more):
    return [
        {"__name__": name, "service": f"s{it}", "job": "all", **more}
        for name in names
        for it in range(services)
    ]


def test_request_metrics_are_queried_first_and_runtime_metrics_never():
    names = relevant_metrics(
        ["go_goroutines", "queue_depth", "up", "http_requests_total", "x_bucket", "no metric"]
    )
    assert names == ["http_requests_total", "up", "queue_depth"]


def test_counters_are_asked_for_as_rates_and_times_as_means():
    names = ["http_requests_total", "took_seconds_sum", "took_seconds_count", "queue_depth"]
    found = plan_queries(names, looked(names, 2, code="200"), MONTH, 15.0)
    asked = {it.metric: it.promql for it in found.queries}
    assert found.label == "service"
    assert list(asked) == ["errors", "requests", "took_duration_seconds", "queue_depth"]
    assert 'rate(http_requests_total{code=~"5.."}[74999ms])' in asked["errors"]
    assert (
        "/ sum by (service) (rate(took_seconds_count[74999ms]))" in asked["took_duration_seconds"]
    )


@pytest.mark.parametrize(
    ("services", "sample_s"), [(1, 15.0), (40, 60.0), (900, 15.0), (5_000, 300.0)]
)
def test_the_past_is_asked_for_without_gaps_in_pieces_that_a_server_answers(services, sample_s):
    names = [f"depth_{it}" for it in range(50)]
    found = plan_queries(names, looked(names, services), MONTH, sample_s)
    times = [at_s for it in found.stretches for at_s in range(it.from_s, it.to_s + 1, found.step_s)]
    assert times == list(range(times[0], times[-1] + 1, found.step_s))
    assert times[0] - MONTH.from_s < found.step_s
    assert MONTH.to_s - times[-1] < found.step_s
    assert (
        max((it.to_s - it.from_s) / found.step_s for it in found.stretches) <= MAX_POINTS_PER_SERIES
    )
    assert len(found.queries) + found.left_out == 50


def test_halves_are_the_whole():
    stretch = TimeChunk(0, 60 * 100)
    first, second = split_in_half(stretch, 60) or (stretch, stretch)
    assert (first.from_s, second.to_s, second.from_s - first.to_s) == (0, 6_000, 60)
    assert split_in_half(TimeChunk(0, 60 * 59), 60) is None


def test_where_no_label_tells_services_apart_it_has_to_be_named():
    with pytest.raises(Malformed, match="--label service"):
        plan_queries(["depth"], [{"__name__": "depth", "host": "a"}], MONTH, 15.0)
    assert (
        plan_queries(["depth"], [{"__name__": "depth", "host": "a"}], MONTH, 15.0, "host").label
        == "host"
    )


def test_latency_is_queried_per_call_but_monitored_per_service():
    rows = [
        {"__name__": name, "service": "front", "peer": peer}
        for name in ("call_seconds_sum", "call_seconds_count", "call_bytes")
        for peer in ("orders", "payments")
    ]
    found = plan_queries(
        ["call_seconds_sum", "call_seconds_count", "call_bytes"], rows, MONTH, 60.0
    )
    slow, size = found.queries
    assert slow.promql.count("by (service, peer)") == 2
    assert slow.of_service.count("by (service)") == 2
    assert "by (service)" in size.promql


def test_an_alert_that_fired_between_two_steps_is_found():
    (alerts,) = auxiliary_queries(["ALERTS"], "service", 900)
    assert 'last_over_time(ALERTS{alertstate="firing"}[899999ms])' in alerts.promql
