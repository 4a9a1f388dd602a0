"""Responses of the Prometheus HTTP API, including features of newer servers."""

import msgspec

from engine.observe.telemetry.adapters.prometheus_api import Query, read
from engine.observe.telemetry.records import MetricKind, MetricPoint

QUERY = Query("queue", '{service!=""}', kind=MetricKind.COUNTER)


def answer(*rows: dict[str, object]) -> bytes:
    data = {"resultType": "matrix", "result": rows}
    return msgspec.json.encode({"status": "success", "data": data})


def test_a_native_histogram_is_left_out_and_counted_and_the_others_are_read() -> None:
    plain: dict[str, object] = {"metric": {"service": "orders"}, "values": [[1, "7"]]}
    native: dict[str, object] = {
        "metric": {"service": "orders"},
        "histograms": [[1, {"count": "3", "sum": "1"}]],
    }

    batch = read(answer(native, plain), QUERY)

    assert batch.records == (MetricPoint(1.0, "orders", "queue", 7.0, MetricKind.COUNTER),)
    assert (batch.rejected, "native histogram" in batch.why) == (1, True)


def test_the_labels_of_a_container_are_not_too_long() -> None:
    labels = {"service": "orders", "id": "/kubepods.slice/" + "a" * 150, "image": "b" * 90}

    assert len(read(answer({"metric": labels, "values": [[1, "7"]]}), QUERY).records) == 1


def test_a_total_is_a_counter_unless_the_query_specifies_another_kind() -> None:
    kinds = [
        Query("http_requests_total", "x").values_are,
        Query("queue_length", "x").values_are,
        Query("seats_total", "x", kind=MetricKind.GAUGE).values_are,
    ]

    assert kinds == [MetricKind.COUNTER, MetricKind.GAUGE, MetricKind.GAUGE]
