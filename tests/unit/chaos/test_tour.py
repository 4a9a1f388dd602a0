"""The tour's incidents, and its narration in the drill status."""

import tempfile
from pathlib import Path

import pytest
from msgspec.structs import replace

from chaos.cli.demo import tour_exit_code
from chaos.drill import tour
from chaos.drill.active_marker import (
    Narration,
    clear_drill_marker,
    mark_drill_active,
    write_narration,
)
from chaos.drill.engine_drills import DRILL_BANNER, DrillLauncher
from chaos.drill.environment import EnvironmentFailure, manifest_path, prepare_data_dir
from chaos.drill.measurement import aborted_run_record
from controlroom.window.cards import Card, card_text, notice_rows
from engine.consensus.cluster.policy import DRILL_RULES
from engine.core.types import FaultKind
from engine.stream.state import ScreenState


def test_the_tour_has_a_crash_a_bad_release_and_a_lock() -> None:
    truths = [it.plan().expectation for it in tour.STOPS]

    assert [it and (it.service, it.kind) for it in truths] == [
        ("payments", FaultKind.CRASH),
        ("cart", FaultKind.BAD_DEPLOY),
        ("postgres", FaultKind.LOCKED),
    ]


def test_the_drill_status_has_the_announcement_and_then_the_result(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    paths = prepare_data_dir(manifest_path("shop"), DRILL_RULES)
    launcher = DrillLauncher(paths)

    write_narration(paths, Narration("a crash"))
    mark_drill_active(paths)
    assert launcher.row.text == "a crash"

    clear_drill_marker(paths)
    write_narration(paths, Narration("it is over", passed=True))
    assert (launcher.row.last, launcher.row.passed) == ("it is over", True)

    mark_drill_active(paths)
    assert launcher.row.text == DRILL_BANNER


def record_with(**fields):
    aborted = aborted_run_record("leak", "swarm", 1, "catalog", "")
    return replace(aborted, carried_out=True, detect_s=2.0, act_s=3.0, **fields)


def test_the_full_tour_adds_a_foreseeable_leak_and_ends_with_a_faulty_agent():
    stops = [(it.plan().expectation.kind, it.plan().foreseeable) for it in tour.FULL_TOUR]

    assert stops == [
        (FaultKind.BAD_DEPLOY, False),
        (FaultKind.LOCKED, False),
        (FaultKind.LEAK, True),
        (FaultKind.CRASH, False),
    ]
    assert [it.agent_fault for it in tour.FULL_TOUR] == [None] * 3 + [tour.CONFLICTING_VOTES]


def test_the_table_shows_outages_failures_and_incidents_that_did_not_run():
    records = [
        record_with(impact_s=0.5, recover_s=8.0),
        record_with(impact_s=9.0, recover_s=4.0, prevented=True),
        record_with(impact_s=0.5, failure="not recovered"),
    ]

    assert [" ".join(it.split()) for it in tour.results_table(tour.FULL_TOUR, records)[1:]] == [
        "bad release ✓ passed 2.0 s 3.0 s 7.5 s 0",
        "database lock ✓ passed 2.0 s 3.0 s none 0",
        "leak ✖ FAILED 2.0 s 3.0 s not recovered 0",
        "crash, faulty agent not run",
    ]


def test_a_leak_that_failed_requests_is_not_reported_as_prevented():
    late = tour.conclusion(3, record_with(impact_s=30.0, recover_s=31.0), tour.FULL_TOUR)
    early = tour.conclusion(3, record_with(recover_s=31.0, prevented=True), tour.FULL_TOUR)

    assert "forecast" not in late
    assert "The outage lasted 1.0 s" in late
    assert "on a forecast, so no customer's request failed" in early


def test_every_view_shows_that_the_tour_is_over(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    paths = prepare_data_dir(manifest_path("shop"), DRILL_RULES)
    record = record_with(recover_s=3.0, quarantined=("diagnosis-1",))
    write_narration(paths, Narration("", True, banner=tour.banner(4, record, tour.FULL_TOUR)))

    rows = notice_rows(ScreenState(drill=DrillLauncher(paths).row), 200)

    assert card_text(Card("", rows)).split("✓ ")[1].startswith("The tour is over.")
    assert "quarantined the faulty diagnosis-1" in card_text(Card("", rows))


def test_the_exit_code_distinguishes_a_failure_a_signal_and_a_user_who_quits():
    passed, failed = record_with(), record_with(failure="not recovered")

    assert tour_exit_code([passed] * 4, None) == 0
    assert tour_exit_code([passed, failed], 0) == 1
    assert tour_exit_code([passed], None) == 130
    assert tour_exit_code([passed], 0) == 0
    with pytest.raises(EnvironmentFailure, match="exited with -6 during the tour"):
        tour_exit_code([], -6)


def test_an_incident_that_has_begun_is_reported_as_interrupted():
    rows = tour.results_table(tour.FULL_TOUR, [], started=1)[1:3]

    assert [" ".join(it.split()) for it in rows] == [
        "bad release interrupted",
        "database lock not run",
    ]
