"""Requests and log lines as statistical trials: telling failures from bursts and from the baseline."""

import random
from collections.abc import Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.agents.analysis.detection.cusum_table import (
    ERROR_LOG_SPIKE,
    FAILED,
    WARM_UP_S,
    CusumKey,
    CusumTable,
)
from engine.agents.analysis.detection.log_surges import LogSurges
from engine.agents.analysis.detection.persistence import (
    MIN_BINS,
    MIN_OBSERVATIONS,
    THRESHOLD,
    FailureCusum,
)
from engine.agents.analysis.detection.requests import (
    LATE_IN,
    LATE_WORK,
    MISSING,
    RequestMonitor,
)
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.records import LogRecord, TraceSpan

BROKEN_S = WARM_UP_S + 300.0
END_S = BROKEN_S + 120.0


def request(
    at_s: float,
    rng: random.Random,
    network_ms: float = 0.0,
    work_ms: float = 0.0,
    error: bool = False,
    calls_bank: bool = True,
) -> Iterator[TraceSpan]:
    """Yield the spans of a request from ``web`` through ``pay`` to ``bank``. Child spans end first."""
    trace, own = f"t{at_s}", 20.0 * rng.lognormvariate(0.0, 0.2) + work_ms
    bank_ms = 10.0 * rng.lognormvariate(0.0, 0.2)
    if calls_bank:
        yield TraceSpan(at_s, "bank", "debit", trace, "4", "3", bank_ms, error=False)
        yield TraceSpan(at_s, "pay", "call bank", trace, "3", "2", bank_ms + 4.0, error=False)
    pay_ms = own + (bank_ms + 4.0 if calls_bank else 0.0)
    yield TraceSpan(at_s, "pay", "pay", trace, "2", "1", pay_ms, error=error)
    web_ms = pay_ms + 5.0 + network_ms
    yield TraceSpan(at_s, "web", "call pay", trace, "1", "0", web_ms, error=False)
    yield TraceSpan(at_s, "web", "GET /", trace, "0", "", web_ms + 3.0, error=False)


def broken(
    fault: dict[str, float | bool], from_s: float = BROKEN_S, every: int = 1
) -> list[CusumKey]:
    rows, rng = CusumTable(), random.Random(1)
    requests, found, index = RequestMonitor(rows), [], 0
    at_s = 0.0
    while at_s < END_S:
        index += 1
        is_hit = at_s >= from_s and index % every == 0
        for span in request(at_s, rng, **fault if is_hit else {}):  # type: ignore[arg-type]
            requests.add(span)
        found += [each.row for each in rows.broken(at_s)]
        at_s += 4.0
    return found


@pytest.mark.parametrize(
    ("fault", "row"),
    [
        ({"network_ms": 300.0}, CusumKey("pay", LATE_IN)),
        ({"work_ms": 900.0}, CusumKey("pay", LATE_WORK)),
        ({"error": True}, CusumKey("pay", FAILED, "pay")),
        ({"calls_bank": False}, CusumKey("pay", MISSING, "pay to bank")),
    ],
)
def test_a_request_type_that_almost_always_fails_is_broken(
    fault: dict[str, float | bool], row: CusumKey
) -> None:
    assert row in broken(fault)


def test_a_request_type_that_fails_occasionally_is_not_broken() -> None:
    assert not broken({"network_ms": 300.0}, every=3)


def test_nothing_is_broken_where_nothing_changes() -> None:
    assert not broken({}, from_s=END_S)


def test_a_constant_failure_rate_is_the_baseline() -> None:
    assert not broken({"error": True}, from_s=0.0)


def bins(wrong: list[float], trials: int = 6) -> list[float]:
    """Return the score in nats after each bin of ``trials`` trials, given each bin's failure share."""
    row, scores = FailureCusum(), []
    for share in wrong:
        for index in range(trials):
            row.add(wrong=index < share * trials)
        scores.append(row.close())
    return scores


def test_a_burst_within_one_bin_has_a_capped_score() -> None:
    assert max(bins([0.0] * 20 + [1.0] + [0.0] * 5, trials=500)) < THRESHOLD / 4


def test_a_new_baseline_is_eventually_accepted() -> None:
    scores = bins([0.0] * 20 + [1.0] * 400)

    assert max(scores) >= THRESHOLD
    assert scores[-1] == 0.0


@given(st.lists(st.tuples(st.integers(0, 50), st.integers(0, 50)), max_size=300))
def test_scores_stay_within_bounds_for_any_input(counts: list[tuple[int, int]]) -> None:
    row = FailureCusum()
    for judged, (wrong, fine) in enumerate(counts, start=1):
        for _ in range(wrong):
            row.add(wrong=True)
        for _ in range(fine):
            row.add(wrong=False)
        nats = row.close()
        assert 0.0 <= nats <= 2.5 * max(0, judged - MIN_BINS)
    assert row.trials == row.wrong == 0
    assert MIN_OBSERVATIONS > 0


def crying(
    spike_from_s: float, template: str = "request {} failed", usual: float = 0.0
) -> list[CusumKey]:
    rows, rng, found = CusumTable(), random.Random(2), []
    surges, at_s = LogSurges(rows), 0.0
    while at_s < END_S:
        surges.add(LogRecord(at_s, "pay", "INFO", f"paid {rng.randrange(10**6)}"))
        if rng.random() < usual:
            surges.add(LogRecord(at_s, "pay", "ERROR", "cache miss"))
        if at_s >= spike_from_s and rng.random() < 0.7:
            line = template.format(rng.randrange(10**6))
            surges.add(LogRecord(at_s, "pay", "ERROR", line))
        found += [each.row for each in rows.broken(at_s)]
        at_s += 3.0
    return found


def test_an_error_log_spike_is_detected() -> None:
    assert CusumKey("pay", ERROR_LOG_SPIKE) in crying(BROKEN_S)


def test_new_messages_are_detected_in_a_log_that_always_had_many_errors() -> None:
    assert CusumKey("pay", ERROR_LOG_SPIKE) in crying(BROKEN_S, usual=0.9)


def test_a_log_that_always_had_many_errors_is_not_a_spike() -> None:
    assert not crying(END_S, usual=0.9)
    assert BIN_S > 0


def test_two_rows_below_the_threshold_do_not_add_up() -> None:
    rows = CusumTable()
    for index in range(44):
        for signal in (FAILED, ERROR_LOG_SPIKE):
            rows.add(index * BIN_S, CusumKey("pay", signal), wrong=index >= 40)

    assert not rows.broken(44 * BIN_S)
