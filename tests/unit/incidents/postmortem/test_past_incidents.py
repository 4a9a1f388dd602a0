"""Every incident in a ledger can be found and replayed, and repeated lookups are fast."""

import sqlite3
from pathlib import Path

import pytest

from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.types import NoteAdded
from engine.reports.incidents.postmortem import index
from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.reports.incidents.state_history import (
    CONTEXT_RECORDS,
    MAX_RECENT_RECORDS,
    StateHistory,
    read_between,
)
from engine.stream.past_incidents import PastIncidentFilter
from engine.stream.state import ScreenState
from tests import incident_states
from tests.cluster_harness import CHECKOUT, OPERATOR, ClusterHarness
from tests.unit.consensus.ledger.test_epochs import Rehearing
from tests.unit.incidents.postmortem.incident_ledgers import (
    BEGAN_MS,
    fixed_crash,
    passing,
    write_ledger,
)

SECOND = 1_000_000_000


def test_incidents_are_listed_with_what_was_wrong_and_what_helped(tmp_path: Path) -> None:
    harness = fixed_crash()
    passing(harness)
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")

    second, first = past.all()

    assert (first.key, first.title, first.status) == (CHECKOUT, "payments crashed", "recovered")
    assert (first.service, first.kind, first.repair) == ("payments", "crash", "restarted payments")
    assert (first.fix_kinds, first.fixed_services) == (("restart-service",), ("payments",))
    assert first.opened_ms == past.postmortem(CHECKOUT).began_ms == BEGAN_MS
    assert first.closed_ms == BEGAN_MS + 1_000 * (len(harness.log) - 6)
    assert (second.key, second.status, second.repair) == ("shop/catalog#2", "subsided", "")


def test_incidents_are_listed_before_the_first_probe_result(tmp_path: Path) -> None:
    harness = ClusterHarness(probe=True)
    key = passing(harness)

    (row,) = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache").all()

    assert row.key == key


def test_a_grown_ledger_is_replayed_from_where_it_was_left(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index, "HORIZON", 3)
    harness, cache = fixed_crash(), tmp_path / "cache"
    ledger = write_ledger(harness, tmp_path)
    IncidentHistory(ledger, cache).all()
    passing(harness)
    write_ledger(harness, tmp_path)
    start_numbers = []
    follow = LedgerFileReplayer.follow_dated
    monkeypatch.setattr(
        LedgerFileReplayer,
        "follow_dated",
        lambda *args: start_numbers.append(args[1].epochs.head[0] + 1) or follow(*args),
    )

    grown = IncidentHistory(ledger, cache).all()

    assert min(start_numbers) == len(harness.log) - 4 - 3
    assert grown == IncidentHistory(ledger, tmp_path / "another").all()


@pytest.mark.parametrize("size", [1, 4, 11])
def test_the_result_does_not_depend_on_how_often_it_was_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int
) -> None:
    monkeypatch.setattr(index, "HORIZON", 2)
    monkeypatch.setattr(index, "SNAPSHOT_EVERY_ENTRIES", 3)
    harness = fixed_crash()
    passing(harness)
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "seen by the whole team"))
    for last in range(size, len(harness.log) + size, size):
        ledger = write_ledger(harness, tmp_path, last)
        IncidentHistory(ledger, tmp_path / "often").all()

    often, once = (
        IncidentHistory(ledger, tmp_path / "often"),
        IncidentHistory(ledger, tmp_path / "once"),
    )

    assert often.all() == once.all()
    for row in once.all():
        assert often.postmortem(row.key) == once.postmortem(row.key)


def test_an_incident_has_the_same_postmortem_from_any_earlier_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index, "SNAPSHOT_EVERY_ENTRIES", 3)
    harness = ClusterHarness()
    earlier = [passing(harness) for _ in range(4)]
    ledger = write_ledger(harness, tmp_path)
    past, fresh = (
        IncidentHistory(ledger, tmp_path / "cache"),
        IncidentHistory(ledger, tmp_path / "fresh"),
    )
    past.all()
    fresh.all()
    fresh._index._db.execute("DELETE FROM states")

    for key in earlier:
        assert past.postmortem(key) == fresh.postmortem(key)
    before, _ = past._index.before(earlier[-1])
    assert before.epochs.head[0] >= len(harness.log) - 8


def test_another_ledger_at_the_same_path_is_read_again(tmp_path: Path) -> None:
    cache = tmp_path / "cache"
    ledger = write_ledger(fixed_crash(), tmp_path)
    assert len(IncidentHistory(ledger, cache).all()) == 1
    ledger.unlink()
    harness = ClusterHarness(name="other")
    key = passing(harness)

    found = IncidentHistory(write_ledger(harness, tmp_path), cache).all()

    assert [it.key for it in found] == [key]


def test_history_works_without_a_writable_index(tmp_path: Path) -> None:
    nowhere = tmp_path / "file"
    nowhere.write_text("no folder")

    past = IncidentHistory(write_ledger(fixed_crash(), tmp_path), nowhere)

    assert len(past.all()) == 1
    assert past.postmortem(CHECKOUT).status == "recovered"


def test_a_search_takes_words_of_people_and_of_logs(tmp_path: Path) -> None:
    harness = fixed_crash()
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "The certificate of the BANK"))
    passing(harness)
    rows = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache").all()

    def found(**wanted: object) -> list[str]:
        return [row.number for row in rows if PastIncidentFilter(**wanted).fits(row)]

    assert found(words=("bank", "timed out")) == ["1"]
    assert found(words=("bank", "catalog")) == []
    assert found(service="catalog") == ["2"]
    assert found(kind="crash") == ["1"]
    assert found(since_ms=rows[1].closed_ms + 1) == ["2"]
    assert found() == ["2", "1"]


def test_a_replay_begins_before_the_incident_and_ends_with_it(tmp_path: Path) -> None:
    harness = ClusterHarness()
    passing(harness)
    harness.state_machine.incidents.clear()
    key = passing(harness)
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")
    past.all()

    frames = past.replay(key).frames

    statuses = [frame.state.incident.status for frame in frames if frame.state.incident]
    assert statuses[-1] == "subsided"
    assert "open" in statuses
    chain = sqlite3.connect(tmp_path / "ledger.sqlite").execute(
        "SELECT chain FROM entries ORDER BY sequence_number DESC LIMIT 1"
    )
    assert frames[-1].state.ledger[-1].chain == chain.fetchone()[0].hex()[:12]


def test_a_replay_knows_since_when_another_incident_was_open(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index, "SNAPSHOT_EVERY_ENTRIES", 1)
    harness = ClusterHarness()
    harness.open()
    key = passing(harness)
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")

    shown = [frame.state.incident for frame in past.replay(key).frames]

    assert {row.opened_ms for row in shown if row} <= {BEGAN_MS, BEGAN_MS + 2_000}
    assert past.postmortem(key).incident == key


def test_the_state_history_of_an_incident_outlives_the_two_hour_retention(tmp_path: Path) -> None:
    path = tmp_path / STATE_HISTORY_FILE_NAME
    state_history = StateHistory(path)
    during = next(it for it in incident_states.all_states() if it.incident is not None)
    for second in range(1, MAX_RECENT_RECORDS + 500):
        state = ScreenState(at_ms=1_000 * second)
        if 100 <= second < 110:
            state = ScreenState(at_ms=1_000 * second, incident=during.incident)
        state_history.see(state, second * SECOND)
    state_history.close()

    kept = [it.at_ms // 1_000 for it in read_between(path, 0, 400_000)]

    assert kept == list(range(100 - CONTEXT_RECORDS, 110))
    assert [it.at_ms for it in read_between(path, 105_000, 106_500)] == [105_000, 106_000]
    assert read_between(path, 1 << 50, 1 << 51) == []


def test_the_ledger_is_found_in_an_instance_or_drill_directory(tmp_path: Path) -> None:
    (tmp_path / "run" / "engine").mkdir(parents=True)
    (tmp_path / "drill").mkdir()
    in_run, in_drill = tmp_path / "run/engine/ledger.sqlite", tmp_path / "drill/ledger.sqlite"
    in_run.touch()
    in_drill.touch()

    assert ledger_at(tmp_path / "run") == in_run
    assert ledger_at(tmp_path / "drill") == in_drill
    assert ledger_at(in_run) == in_run
    with pytest.raises(Malformed, match="no ledger found"):
        IncidentHistory(ledger_at(tmp_path / "nothing"), tmp_path)


def test_an_incident_of_a_later_epoch_is_found_reported_and_replayed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index, "SNAPSHOT_EVERY_ENTRIES", 1)
    chronicle = Rehearing(tmp_path).chronicle
    path = chronicle.notary.directory / "ledger.sqlite"
    ledger = SqliteLedger(path, chronicle.genesis)
    ledger.append(chronicle.entries, 0)
    ledger.close()
    past = IncidentHistory(path, tmp_path / "cache")

    (row,) = past.all()

    assert row.opened_ms
    (tried,) = past.postmortem(row.key).tries
    assert (tried.approved_by, tried.outcome) == (OPERATOR, "applied")
    assert (
        past.replay(row.key).frames[-1].state.ledger[-1].chain
        == chronicle.epochs.head[1].hex()[:12]
    )
