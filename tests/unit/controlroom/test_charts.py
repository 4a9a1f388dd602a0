"""Sparklines, charts and the log tail of the console."""

from datetime import UTC

import pytest
from hypothesis import given
from hypothesis import strategies as st

from controlroom.console.draw.charts import (
    INCIDENT_MARK,
    SCALE_WIDTH,
    Marker,
    Series,
    axis_line,
    chart,
    chart_group,
    sparkline,
)
from controlroom.shared.log_tail import MAX_LINES, LogTail
from engine.stream.queries import LogEntry, LogPage
from engine.stream.state import NO_DATA

MINUTE_MS = 60_000


def series(*values: int) -> Series:
    """Return one value for each minute from midnight."""
    return Series("load", values, len(values) * MINUTE_MS, MINUTE_MS, lambda it: f"{it:.0f}")


def test_a_missing_value_differs_from_zero() -> None:
    assert sparkline(series(NO_DATA, 0, 7), 3).text == "·▁█"
    assert [line.text for line in chart(series(NO_DATA, 0, 5, 10), 11, 4)[1:3]] == [
        "    10┤   █",
        "     0┤·_██",
    ]


@given(st.integers(0, 59), st.integers(1, 150))
def test_a_spike_is_visible_at_any_width(position: int, width: int) -> None:
    assert "█" in sparkline(series(*(9 * (it == position) for it in range(60))), width).text


def test_labels_and_markers_are_at_their_times() -> None:
    markers = [Marker(8 * MINUTE_MS), Marker(8 * MINUTE_MS, INCIDENT_MARK), Marker(-1)]

    axis = axis_line(series(*[0] * 20), SCALE_WIDTH + 20, markers, UTC)

    assert axis.text[SCALE_WIDTH:] == "┴00:00─◆!─┴00:10────"


@pytest.mark.parametrize("width", [30, 58, 90, 200])
@pytest.mark.parametrize("values", [(), (NO_DATA,), (0, 10**9)])
def test_a_group_of_charts_fits_its_space(width: int, values: tuple[int, ...]) -> None:
    lines = chart_group([series(*values)] * 3, width, 6)

    assert 4 <= len(lines) <= 6
    assert max(len(line.text) for line in lines) <= width


def test_a_log_tail_is_bounded_and_remembers_where_lines_were_skipped() -> None:
    entry = LogEntry(0, "info", "line")
    tail = LogTail().extended(LogPage((entry,) * MAX_LINES, cursor=1, skipped=99))
    tail = tail.extended(LogPage(cursor=2, skipped=3)).extended(LogPage((entry,) * 2, 3, 4))

    assert (len(tail.lines), tail.skipped) == (MAX_LINES, 7)
    assert [line.skipped_before for line in tail.lines[-3:]] == [0, 7, 0]
