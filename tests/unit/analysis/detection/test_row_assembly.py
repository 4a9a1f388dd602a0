"""Samples are assembled into rows regardless of their time offsets."""

import random

import pytest

from engine.agents.analysis.detection.row_assembly import Row, RowAssembler

STEP_S = 60.0
SIGNALS = [(service, metric) for service in "abc" for metric in ("cpu", "p50", "memory", "ops")]


def rows_of(samples: list[tuple[float, tuple[str, str]]], every_s: float = 5.0) -> list[Row]:
    """Return the rows, polled every ``every_s`` seconds."""
    gathering, found, polled_s = RowAssembler(STEP_S), [], 0.0
    for at_s, signal in sorted(samples):
        if at_s // every_s != polled_s:
            found += [row for _, row in gathering.done()]
            polled_s = at_s // every_s
        gathering.add(at_s, signal, at_s)
    return found


@pytest.mark.parametrize("spread_s", [0.0, 4.0, 55.0])
def test_every_row_holds_every_signal_once(spread_s: float) -> None:
    rng = random.Random(1)
    phases = {signal: rng.uniform(0.0, spread_s) for signal in SIGNALS}
    samples = [(step * STEP_S + phases[s], s) for step in range(30) for s in SIGNALS]

    found = rows_of(samples)

    assert len(found) >= 28
    assert all(len(row) == len(SIGNALS) for row in found)
    assert all(max(row.values()) - min(row.values()) < STEP_S for row in found)


def test_a_complete_row_is_emitted_before_the_next_step() -> None:
    gathering, done = RowAssembler(STEP_S), []
    for step in range(10):
        for signal in SIGNALS:
            gathering.add(step * STEP_S, signal, 1.0)
        done = gathering.done()

    assert [at_s for at_s, _ in done] == [9 * STEP_S]


def test_infrequent_or_silent_signals_do_not_delay_rows() -> None:
    gathering, done = RowAssembler(STEP_S), []
    for step in range(40):
        signals = [s for s in SIGNALS if step < 20 or s[0] != "c"]
        signals += [("a", "hourly")] if step % 7 == 3 else []
        for signal in signals:
            gathering.add(step * STEP_S, signal, 1.0)
        done += gathering.done()

    assert done[-1][0] == 39 * STEP_S
    assert 38 <= len(done) <= 40
