"""The differences of Thanos, Mimir and VictoriaMetrics, in the backtest and in live polling."""

import asyncio
import time

import pytest

from engine.observe.telemetry.adapters.prometheus_api import headers_of
from engine.observe.telemetry.adapters.prometheus_discovered import metric_points
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.calls.metric_dialects import ReportingSide, read
from engine.observe.telemetry.calls.outcomes import failed
from engine.observe.telemetry.promql.answers import partial_reason
from engine.reports.backtest import prometheus_client
from engine.reports.backtest.query_plan import TimeChunk
from engine.reports.backtest.response_cache import PrometheusResponseCache
from tests.unit.incidents.backtest.prometheus_double import Double, listening

NOW_S = int(time.time())


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr(prometheus_client, "MIN_PAUSE_S", 0.0)
    double = Double(("cart",), {"http_requests_total": lambda *_: 5.0})
    with listening(double):
        yield double


def download(server, directory):
    kept = PrometheusResponseCache(directory, server.url)
    span = kept.begin("", TimeChunk(NOW_S - 4 * 3_600, NOW_S))
    config = PrometheusConfig(server.url)
    return asyncio.run(prometheus_client.download_history(config, span, "", kept, lambda *_: None))


def test_a_partial_answer_is_reported_and_asked_for_again(server, tmp_path):
    whole = server.answer
    server.answer = lambda *args: (
        (found := whole(*args))[0],
        {**found[1], "warnings": ["store-1 is unavailable"]},
    )
    partial = download(server, tmp_path)
    server.answer = whole

    assert "store-1 is unavailable" in partial.left_out[0].reason
    assert "requests" in partial.unanswered
    assert download(server, tmp_path).unanswered == ()


def test_a_range_that_is_rejected_with_status_400_is_split(server, tmp_path):
    whole = server.answer

    def limited(path, given):
        is_long = given.get("step") == "60" and int(given["end"]) - int(given["start"]) > 7_200
        error = {"error": "the query time range exceeds the limit"}
        return (400, error) if is_long else whole(path, given)

    server.answer = limited

    assert download(server, tmp_path).unanswered == ()


@pytest.mark.parametrize(
    ("body", "is_partial"),
    [
        (b'{"isPartial": true}', True),
        (b'{"isPartial": false}', False),
        (b'{"warnings": ["PromQL info: metric might not be a counter"]}', False),
    ],
)
def test_only_lost_data_makes_an_answer_partial(body, is_partial):
    assert bool(partial_reason(body)) is is_partial


def test_a_username_turns_the_token_into_a_password(tmp_path):
    (path := tmp_path / "password").write_text("open\n")
    path.chmod(0o600)

    headers = headers_of(PrometheusConfig("http://p", token_file=str(path), username="ana"))

    assert headers == {"Authorization": "Basic YW5hOm9wZW4="}


def test_polled_rates_become_calls_that_the_agents_count():
    values = {("front", "cart", "client_requests"): 10.0, ("front", "cart", "client_errors"): 4.0}

    calls = [(read(it.metric), it.value) for it in metric_points(values, 0, 15)]

    assert {
        (it.side, it.labels["server_address"], failed(it.labels), n) for it, n in calls if it
    } == {
        (ReportingSide.CALLER, "cart", False, 90),
        (ReportingSide.CALLER, "cart", True, 60),
    }
