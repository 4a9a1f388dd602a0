import pytest

from engine.reports.backtest.query_plan import (
    MAX_POINTS_PER_SERIES,
    TimeChunk,
    choose_step,
    split_in_half,
    split_into_chunks,
)

MONTH = TimeChunk(1_700_000_000, 1_700_000_000 + 30 * 86_400)


@pytest.mark.parametrize(("series", "sample_s"), [(50, 15.0), (2_000, 60.0), (20_000, 300.0)])
def test_the_past_is_asked_for_without_gaps_in_pieces_that_a_server_answers(series, sample_s):
    step_s = choose_step(series, MONTH.to_s - MONTH.from_s, sample_s)
    chunks = list(split_into_chunks(MONTH, step_s, series))
    times = [at_s for it in chunks for at_s in range(it.from_s, it.to_s + 1, step_s)]
    assert times == list(range(times[0], times[-1] + 1, step_s))
    assert times[0] - MONTH.from_s < step_s
    assert MONTH.to_s - times[-1] < step_s
    assert max((it.to_s - it.from_s) / step_s for it in chunks) <= MAX_POINTS_PER_SERIES


def test_halves_are_the_whole():
    stretch = TimeChunk(0, 60 * 100)
    first, second = split_in_half(stretch, 60) or (stretch, stretch)
    assert (first.from_s, second.to_s, second.from_s - first.to_s) == (0, 6_000, 60)
    assert split_in_half(TimeChunk(0, 60 * 59), 60) is None
