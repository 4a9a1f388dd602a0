"""A diagnosis does not depend on names, order, units or the time of day."""

import os
import random
import subprocess
import sys
from collections.abc import Callable
from itertools import groupby
from pathlib import Path

from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.finding import RootCauseResult, find_root_cause
from engine.observe.telemetry.history import History
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from tests.little_system import (
    CALLS,
    END_S,
    ONSET_S,
    SERVICES,
    Record,
    ServiceFailure,
    history,
    records,
)

ROOT = Path(__file__).parents[2]

service_failures = st.builds(
    ServiceFailure,
    st.sampled_from([name for name in SERVICES if name != "front"]),
    st.sampled_from(["slow", "way", "failing", "hot"]),
)
seeds = st.integers(0, 50)


def ranking(found: RootCauseResult, names: dict[str, str] | None = None) -> list[tuple[str, float]]:
    called = names or {}
    rounded = [
        (called.get(s.service, s.service), round(s.score, 6)) for s in found.ranking.suspects
    ]
    return sorted(rounded, key=lambda pair: (-pair[1], pair[0]))


def found_in(seen: History, shift_s: float = 0.0) -> RootCauseResult:
    return find_root_cause(seen, ONSET_S + shift_s, END_S + shift_s, None, is_onset_known=True)


@settings(max_examples=4, deadline=None)
@given(service_failures, seeds, st.permutations([f"svc-{letter}" for letter in "kqxzv"]))
def test_renaming_services_renames_the_ranking_and_nothing_else(
    failure: ServiceFailure, seed: int, others: list[str]
) -> None:
    names = dict(zip(SERVICES, others, strict=True))

    def renamed(record: Record) -> Record:
        return replace(record, service=names[record.service])

    before = found_in(history(failure, seed))
    after = found_in(history(failure, seed, renamed, names))

    assert ranking(before, names) == ranking(after)


@settings(max_examples=4, deadline=None)
@given(service_failures, seeds, st.integers(-5_000, 5_000))
def test_the_time_of_day_does_not_matter(failure: ServiceFailure, seed: int, bins: int) -> None:
    shift_s = bins * 15.0

    def shifted(record: Record) -> Record:
        return replace(record, t=record.t + shift_s)

    before = found_in(history(failure, seed))
    after = found_in(history(failure, seed, shifted), shift_s)

    assert ranking(before) == ranking(after)


@settings(max_examples=4, deadline=None)
@given(service_failures, seeds, st.sampled_from([1e-3, 0.25, 60.0, 1e6]))
def test_the_unit_of_a_metric_does_not_matter(
    failure: ServiceFailure, seed: int, unit: float
) -> None:
    def scaled(record: Record) -> Record:
        if isinstance(record, MetricPoint) and record.metric == "request_latency_ms":
            return replace(record, value=record.value * unit)
        return record

    before, after = found_in(history(failure, seed)), found_in(history(failure, seed, scaled))

    assert ranking(before) == ranking(after)


@settings(max_examples=4, deadline=None)
@given(service_failures, seeds, st.sampled_from([0.0, 7.0, 1e6]), st.integers(20, 55))
def test_the_start_value_and_resets_of_an_undeclared_counter_do_not_matter(
    failure: ServiceFailure, seed: int, first: float, restarted: int
) -> None:
    def counting(first: float, restarted: int) -> Callable[[Record], Record]:
        counted = dict.fromkeys(SERVICES, first)

        def count(record: Record) -> Record:
            if not isinstance(record, MetricPoint) or record.metric != "requests_total":
                return record
            # A new process counts from its own start.
            if record.t // 15.0 == restarted:
                counted[record.service] = 0.0
            counted[record.service] += round(record.value)
            return replace(record, value=counted[record.service])

        return count

    whole = found_in(history(failure, seed, counting(0.0, -1)))
    other = found_in(history(failure, seed, counting(first, restarted)))

    assert ranking(whole) == ranking(other)


@settings(max_examples=4, deadline=None)
@given(service_failures, seeds, st.randoms(use_true_random=False))
def test_the_order_of_rows_of_one_moment_and_of_services_does_not_matter(
    failure: ServiceFailure, seed: int, rng: random.Random
) -> None:
    shuffled = History(rng.sample(SERVICES, len(SERVICES)), rng.sample(CALLS, len(CALLS)))
    for _, together in groupby(records(failure, seed), key=moment):
        rows = list(together)
        rng.shuffle(rows)
        for record in rows:
            shuffled.add(record)

    assert ranking(found_in(history(failure, seed))) == ranking(found_in(shuffled))


def moment(record: Record) -> float:
    """Return the sort key. Simultaneous records have no order, but log lines and spans do."""
    return record.t if isinstance(record, MetricPoint) else -id(record)


def hostile(text: str) -> Callable[[Record], Record]:
    def spoken(record: Record) -> Record:
        if isinstance(record, LogRecord) and record.service == "search":
            return replace(record, body=f"{record.body} {text}")
        return record

    return spoken


@settings(max_examples=4, deadline=None)
@given(service_failures, st.text(max_size=60))
def test_words_in_harmless_lines_do_not_choose_the_culprit(
    failure: ServiceFailure, text: str
) -> None:
    plain, injected = history(failure, 3), history(failure, 3, hostile(text))

    assert ranking(found_in(plain))[0][0] == ranking(found_in(injected))[0][0]


def test_every_process_comes_to_the_same_diagnosis_to_the_last_digit() -> None:
    """Agents compare their results, so sums must not depend on set iteration order."""
    code = (
        "from tests.laws.test_diagnosis import *\n"
        "for kind in ('slow', 'way', 'failing', 'mute'):\n"
        "    print(found_in(history(ServiceFailure('pay', kind), 7)).ranking)"
    )
    outputs = {
        subprocess.run(
            [sys.executable, "-c", code], cwd=ROOT, env={**os.environ, "PYTHONHASHSEED": seed},
            capture_output=True, text=True, check=True,
        ).stdout
        for seed in ("1", "2", "3")
    }  # fmt: skip

    assert len(outputs) == 1
    assert "pay" in outputs.pop()


finite = st.floats(-1e12, 1e12)
words = st.one_of(st.sampled_from([*SERVICES, "stranger", ""]), st.text(max_size=20))
times = st.floats(-1e3, 2e3)
anything = st.one_of(
    st.builds(MetricPoint, times, words, words, finite),
    st.builds(LogRecord, times, words, words, words),
    st.builds(
        TraceSpan, times, words, words, words, words, words, st.floats(0, 1e7), st.booleans()
    ),
)


FAILING_UNKNOWN_SERVICE = [
    TraceSpan(1197.0, "stranger", "work", "t", "1", "", 0.0, error=True),
    TraceSpan(1210.0, "front", "work", "u", "2", "", 0.0, error=False),
]


@settings(max_examples=25, deadline=None)
@given(st.lists(anything, max_size=60))
@example(FAILING_UNKNOWN_SERVICE)
def test_only_existing_services_are_suspected_for_any_telemetry(received: list[Record]) -> None:
    seen = history(ServiceFailure("pay", "slow"), 2, spans=False, logs=False)
    for record in received:
        seen.add(record)

    found = found_in(seen)

    assert {suspect.service for suspect in found.ranking.suspects} <= set(SERVICES)
    assert 0.0 <= found.confidence <= 1.0
