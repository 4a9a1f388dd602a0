"""An agent's journal stores the time around incidents, within its limits."""

import zlib

import msgspec
import pytest

from engine.agents.recording import journal as module
from engine.agents.recording.inputs import BlockBuilder, InputsDropped, StoredInput
from engine.agents.recording.journal import (
    LEAD_MS,
    MAX_INCIDENT_MS,
    TAIL_MS,
    InputJournal,
    read_journal,
)
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.samples import MissedScrape


@pytest.fixture(autouse=True)
def free_disk(monkeypatch):
    monkeypatch.setattr(module, "free_bytes", lambda _: 1 << 40)


def run(journal, from_s, to_s, incidents=()):
    for second in range(from_s, to_s):
        journal.add(1_000 * second, MissedScrape(second, "status"))
        journal.flush(1_000 * second, list(incidents))


def stored_seconds(directory):
    return [it.decode().at_ms for it in read_journal(directory, 0, 1 << 60)]


def test_an_idle_agent_writes_nothing(tmp_path):
    run(InputJournal(tmp_path / "inputs"), 1, 900)
    assert not list(tmp_path.iterdir())


def test_an_incident_is_stored_with_the_minutes_before_it_and_its_end(tmp_path):
    journal = InputJournal(tmp_path / "inputs")
    run(journal, 1, 1_000)
    run(journal, 1_000, 1_060, ["shop/web#1"])
    run(journal, 1_060, 1_500)
    seconds = stored_seconds(tmp_path / "inputs")
    assert seconds == list(range(seconds[0], seconds[-1] + 1))
    assert seconds[0] == pytest.approx(1_000 - LEAD_MS // 1_000, abs=10)
    assert seconds[-1] == pytest.approx(1_060 + TAIL_MS // 1_000, abs=10)
    assert {it.stat().st_mode & 0o777 for it in (tmp_path / "inputs").iterdir()} == {0o600}


def test_an_incident_that_stays_open_is_stored_only_for_a_while(tmp_path):
    run(InputJournal(tmp_path), 1, 4_000, ["shop/web#1"])
    assert stored_seconds(tmp_path)[-1] <= (MAX_INCIDENT_MS + TAIL_MS) // 1_000 + 10


@pytest.mark.parametrize(("keep", "is_stored"), [("all", True), ("none", False)])
def test_the_setting_overrides_the_incidents(tmp_path, keep, is_stored):
    run(InputJournal(tmp_path, keep), 1, 20, [] if is_stored else ["shop/web#1"])
    assert bool(stored_seconds(tmp_path)) is is_stored


def test_the_oldest_files_are_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "MAX_FILE_BYTES", 500)
    monkeypatch.setattr(module, "MAX_DISK_BYTES", 3_000)
    run(InputJournal(tmp_path, "all"), 1, 2_000)
    assert sum(it.stat().st_size for it in tmp_path.iterdir()) <= 3_500
    assert stored_seconds(tmp_path)[-1] > 1_990


def test_a_nearly_full_disk_gets_nothing_until_it_has_space_again(tmp_path, monkeypatch):
    journal = InputJournal(tmp_path, "all")
    monkeypatch.setattr(module, "free_bytes", lambda _: 1 << 20)
    run(journal, 1, 30)
    assert not stored_seconds(tmp_path)
    monkeypatch.setattr(module, "free_bytes", lambda _: 1 << 40)
    run(journal, 30, 40)
    assert stored_seconds(tmp_path)[0] == 1


def test_a_flood_is_cut_off_and_counted(tmp_path):
    journal = InputJournal(tmp_path, "all")
    for _ in range(2_000):
        journal.add(1, LogRecord(0.0, "web", "error", "x" * 4_000))
    journal.flush(10_000, [])
    *kept, last = (it.decode() for it in read_journal(tmp_path, 0, 20_000))
    assert last == InputsDropped(2_000 - len(kept))


def test_a_file_that_ends_within_a_block_gives_its_whole_blocks(tmp_path):
    run(InputJournal(tmp_path, "all"), 1, 30)
    whole, (path,) = stored_seconds(tmp_path), tmp_path.iterdir()
    path.write_bytes(path.read_bytes()[:-20])
    assert 0 < len(stored_seconds(tmp_path)) < len(whole)


@pytest.mark.parametrize("count", [0, 1, 15, 16, 70_000])
def test_a_block_is_the_same_as_from_a_list_of_its_inputs(count):
    inputs, block = [(it, MissedScrape(it, "status")) for it in range(count)], BlockBuilder()
    for at_ms, received in inputs:
        block.add(at_ms, received)
    expected = msgspec.msgpack.encode([StoredInput.of(*it) for it in inputs])
    assert zlib.decompress(block.encode()[4:]) == expected
