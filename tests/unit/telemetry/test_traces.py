"""A span's time is attributed to services once its children have arrived, in any order."""

import random

from engine.observe.telemetry.records import TraceSpan
from engine.observe.telemetry.span_join import GRACE_S, Edge, Operation
from engine.observe.telemetry.traces import OperationCall, TraceStatistics


def trace(number: int, at_s: float) -> list[TraceSpan]:
    """Return a trace in which a takes 100 ms, its call to b 60 ms, and the work in b 50 ms."""
    name = str(number)
    return [
        TraceSpan(at_s + 0.02, "b", "work", name, "3", "2", 50.0, False),
        TraceSpan(at_s + 0.01, "a", "call", name, "2", "1", 60.0, False),
        TraceSpan(at_s, "a", "serve", name, "1", "", 100.0, False),
    ]


def ingest_spans(book: TraceStatistics, spans: list[TraceSpan]) -> None:
    for span in spans:
        book.add(span)
    book.add(TraceSpan(max(s.t for s in spans) + GRACE_S + 1, "z", "end", "z", "z", "", 0.0, False))


def test_time_is_split_into_work_and_network_time() -> None:
    book = TraceStatistics()

    ingest_spans(book, trace(1, 10.0))

    assert list(book.work[Operation("b", "work")].bins[0].values) == [50.0]
    assert list(book.work[Operation("a", "serve")].bins[0].values) == [40.0]
    assert list(book.gaps[Edge("a", "b")].bins[0].values) == [10.0]
    assert book.calls[OperationCall(Operation("a", "serve"), "b")].bins[0].count == 1
    assert book.entries[Operation("b", "work")].bins[0].count == 1


def test_the_order_within_the_grace_does_not_matter() -> None:
    spans = [span for number in range(30) for span in trace(number, 10.0 + number / 10)]
    ordered, shuffled = TraceStatistics(), TraceStatistics()
    ingest_spans(ordered, spans)
    random.Random(4).shuffle(spans)
    ingest_spans(shuffled, spans)

    def sums(book: TraceStatistics) -> dict[object, tuple[int, float]]:
        kept = [
            *book.work.items(),
            *book.gaps.items(),
            *book.entries.items(),
            *book.calls.items(),
        ]
        return {
            k: (sum(b.count for b in v.bins), round(sum(sum(b.values) for b in v.bins), 6))
            for k, v in kept
        }

    assert sums(ordered) == sums(shuffled)


def test_an_error_that_a_child_explains_is_not_its_parents_own() -> None:
    book = TraceStatistics()
    child, call, parent = (
        TraceSpan(s.t, s.service, s.name, s.trace_id, s.span_id, s.parent_id, s.duration_ms, True)
        for s in trace(1, 10.0)
    )

    ingest_spans(book, [child, call, parent])

    assert book.work[Operation("b", "work")].bins[0].errors == 1
    assert book.work[Operation("a", "serve")].bins[0].errors == 0
