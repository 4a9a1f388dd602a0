"""The history says which period its availability covers."""

from datetime import UTC

from controlroom.console.draw.history import reliability_text
from engine.incidents.postmortem.reliability import reliability
from engine.web.history_page import history_page

NOW_MS = 1_800_000_000_000  # January 15, 08:00 UTC
OUTAGES = [(NOW_MS - 120_000, NOW_MS)]


def test_a_young_instance_names_the_start_of_its_measurements() -> None:
    history = reliability((), OUTAGES, (NOW_MS - 600_000, NOW_MS), 30, UTC, is_probed=False)
    page = "".join(history_page(history, 30, UTC).parts.values())

    assert reliability_text(history, UTC).endswith("availability 80% since Jan 15 07:50")
    assert "Availability since Jan 15, 07:50 UTC" in page
    assert "worst 20%" in page


def test_a_fully_recorded_period_names_no_start() -> None:
    history = reliability((), OUTAGES, (1, NOW_MS), 30, UTC, is_probed=False)

    assert "since" not in reliability_text(history, UTC)
