"""The banner with the notices and the narration of a drill."""

import pytest
from msgspec.structs import replace

from controlroom.window.cards import Card, card_text, notice_rows
from engine.stream.state import DrillRow, ScreenState
from tests.window.scene.test_failing_path import INCIDENT


@pytest.mark.parametrize("wide", [32, 64, 91])
def test_a_long_narration_is_wrapped_and_complete(wide: int) -> None:
    narration = "A report leaves its transaction open, and all payments wait behind it. " * 3
    rows = notice_rows(ScreenState(drill=DrillRow(True, narration.strip())), wide)
    lines = card_text(Card("", rows)).splitlines()

    assert max(map(len, lines)) <= wide
    assert narration.strip() in " ".join(lines)


def test_only_the_displayed_plan_gets_the_windows_request_for_approval() -> None:
    row = replace(INCIDENT, approval_notice="db: run the console")
    state = ScreenState(incident=row, notices=("db: run the console", "web: run the console"))

    shown = card_text(Card("", notice_rows(state, approval="Press A")))

    assert shown == "! Press A\n! web: run the console"
