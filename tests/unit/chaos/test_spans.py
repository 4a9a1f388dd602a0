"""A service's spans are OTLP that our receiver accepts, with the caller's span as parent."""

import random

from hypothesis import given
from hypothesis import strategies as st

from chaos.fleet.spans import MAX_WAITING, ShopSpanRecorder
from engine.observe.telemetry.adapters import otlp
from engine.observe.telemetry.adapters.otlp import OtlpSignal
from engine.observe.telemetry.records import TraceSpan

NOW_NS = 1_800_000_000_000_000_000


def _spans(service: str = "orders") -> ShopSpanRecorder:
    return ShopSpanRecorder(service, "1.0.0", random.Random(1))


def _read(spans: ShopSpanRecorder) -> list[TraceSpan]:
    body = spans.take()
    assert body is not None
    batch = otlp.read(OtlpSignal.TRACES, body, json=True)
    assert batch.rejected == 0
    return [record for record in batch.records if isinstance(record, TraceSpan)]


def test_a_call_is_a_child_of_the_request_that_made_it() -> None:
    gateway, orders = _spans("gateway"), ShopSpanRecorder("orders", "1.0.0", random.Random(2))
    outer = gateway.begin("")
    inner = orders.begin(outer.traceparent)
    orders.end(inner, "POST /orders", NOW_NS, NOW_NS + 12_500_000, error=True)
    gateway.end(
        outer, "POST /checkout", NOW_NS - 1_000_000_000, NOW_NS + 1_000_000_000, error=False
    )
    [parent], [child] = _read(gateway), _read(orders)
    assert (child.trace_id, child.parent_id) == (parent.trace_id, parent.span_id)
    assert (child.service, child.duration_ms, child.error) == ("orders", 12.5, True)
    assert (parent.parent_id, parent.error) == ("", False)


@given(st.text(max_size=80))
def test_an_invalid_header_starts_a_new_trace(text: str) -> None:
    spans = _spans()
    span = spans.begin(text)
    spans.end(span, "GET /", NOW_NS, NOW_NS + 1, error=False)
    assert len(_read(spans)) == 1


def test_unsent_spans_are_bounded_and_drops_are_counted() -> None:
    spans = _spans()
    for _ in range(MAX_WAITING + 3):
        spans.end(spans.begin(""), "GET /", NOW_NS, NOW_NS + 1, error=False)
    assert spans.dropped == 3
    assert len(_read(spans)) == MAX_WAITING
    assert spans.take() is None
