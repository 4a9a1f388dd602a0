"""Notices and timeline lines stay readable, and show no stored status values."""

import pytest
from msgspec.structs import replace

from controlroom.console.draw.status import banner_lines
from controlroom.console.draw.timeline import entry_text, short_timeline_lines, timeline_lines
from controlroom.shared.store import ScreenStore
from engine.stream.link import Connected, StateReceived
from engine.stream.state import TimelineEntry
from engine.stream.wire import StateSnapshot
from tests.console.briefed_states import quiet

NOTICE = (
    "vm/redis#6: the action was not done: the finding redis.memory is not active; check the "
    "service. To close the incident, run: incident-commander incident resolve 6"
)


@pytest.mark.parametrize(("count", "end"), [(1, " …"), (3, " … (and 2 more notices)")])
def test_a_notice_with_one_line_keeps_its_beginning_in_whole_words(count: int, end: str) -> None:
    store = ScreenStore()
    store.take(Connected("ws://127.0.0.1:1"))
    store.take(StateReceived(StateSnapshot(1, 1, replace(quiet(), notices=(NOTICE,) * count)), 0))

    (line,) = banner_lines(store, 0, 80, limit=1)

    assert line.text.startswith(" ▲ vm/redis#6: the action was not done")
    assert line.text.endswith(end)
    assert len(line.text) <= 80
    assert f" ▲ {NOTICE}".startswith(line.text.removesuffix(end) + " ")


@pytest.mark.parametrize("status", ["ended by people", "subsided", "unfounded"])
def test_the_timeline_shows_no_stored_status(status: str) -> None:
    entry = TimelineEntry(at_ms=0, sequence_number=1, kind="closed", who="council", text=status)
    lines = (*short_timeline_lines((entry,), 80), *timeline_lines((entry,), 80))

    assert status not in entry_text(entry) + "".join(it.text for it in lines)
