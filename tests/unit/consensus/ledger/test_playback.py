"""Playback of an instance from its ledger, with the message trace and state history beside it."""

import asyncio
import shutil
import sqlite3
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from controlroom.console.plain_text import print_events
from controlroom.shared.recording_player import RecordingSource
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME, TRACE_FILE_NAME
from engine.core.types import TraceEvent
from engine.reports.incidents.message_trace import MessageTrace
from engine.reports.incidents.replay import read_recording
from engine.reports.incidents.state_history import (
    MAX_RECENT_RECORDS,
    StateHistory,
    read_state_history,
)
from engine.stream.state import Health, ScreenState
from tests import incident_states
from tests.cluster_harness import DETECTION, DIAGNOSIS, PREDICTION, ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary

SECOND = 1_000_000_000


def a_run(directory: Path) -> Path:
    """Write the ledger of one resolved incident, with no other file in its directory."""
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()
    return Notary(harness, directory).database()


def seen(*states: ScreenState) -> list[tuple[int, ScreenState]]:
    return [(second * SECOND, state) for second, state in enumerate(states, 1)]


def keep(path: Path, states: list[tuple[int, ScreenState]]) -> None:
    state_history = StateHistory(path)
    for at_ns, state in states:
        state_history.see(state, at_ns)
    state_history.close()


def messages() -> list[TraceEvent]:
    return [
        TraceEvent(DETECTION, DIAGNOSIS, "status", 3, 7, b"12345678", SECOND - 5, SECOND),
        TraceEvent(
            PREDICTION, DIAGNOSIS, "commit", 3, 7, b"12345678", 0, SECOND, "from an old view"
        ),
    ]


def test_a_recording_ends_where_the_ledger_does(tmp_path: Path) -> None:
    recording = read_recording(a_run(tmp_path))

    last = recording.frames[-1].state
    assert last.incident is not None
    assert last.incident.status == "recovered"
    assert last.swarm is not None
    assert last.swarm.executed == len(last.ledger) == len(recording.frames)
    assert [len(frame.state.timeline) for frame in recording.frames] == sorted(
        len(frame.state.timeline) for frame in recording.frames
    )


def test_files_missing_beside_the_ledger_are_reported(tmp_path: Path) -> None:
    recording = read_recording(a_run(tmp_path))

    assert [line.partition(" is not next to the ledger")[0] for line in recording.missing] == [
        f"replay: {TRACE_FILE_NAME}",
        f"replay: {STATE_HISTORY_FILE_NAME}",
    ]
    assert set(recording.missing) <= set(recording.frames[0].state.notices)


def test_messages_come_from_the_trace_and_name_their_sender(tmp_path: Path) -> None:
    ledger = a_run(tmp_path)
    trace = MessageTrace(tmp_path / TRACE_FILE_NAME)
    trace.add(messages())
    trace.close()

    recording = read_recording(ledger)

    # Accepted heartbeats are shown live, but not stored.
    assert list(recording.messages) == [it for it in messages() if it.kind != "status"]
    assert len(recording.missing) == 1


def test_the_fleet_comes_from_the_state_history_and_the_incident_from_the_ledger(
    tmp_path: Path,
) -> None:
    ledger = a_run(tmp_path)
    frames = incident_states.all_states()
    keep(tmp_path / STATE_HISTORY_FILE_NAME, seen(frames[0], frames[1]))

    recording = read_recording(ledger)

    assert recording.missing[0].startswith(f"replay: {TRACE_FILE_NAME}")
    first, last = recording.frames[-2].state, recording.frames[-1].state
    assert first.services == frames[0].services
    assert last.services["payments"].health is Health.BROKEN
    assert last.links == frames[1].links
    assert last.incident is not None
    assert last.incident.status == "recovered"
    assert last.slo is not None
    assert last.slo.history == (1000, frames[1].slo.history[-1] if frames[1].slo else 0)
    assert last.agents["detection-1"].vote == "accept"


def test_the_state_history_has_one_record_per_second_and_is_bounded(tmp_path: Path) -> None:
    path = tmp_path / STATE_HISTORY_FILE_NAME
    state = ScreenState(at_ms=1)
    keep(path, [(tenth * SECOND // 10, state) for tenth in range(100)])
    assert len(list(read_state_history(path))) == 10

    keep(path, [(second * SECOND, state) for second in range(MAX_RECENT_RECORDS + 50)])
    assert len(list(read_state_history(path))) == MAX_RECENT_RECORDS


def test_the_state_history_holds_data_that_is_not_in_the_ledger(tmp_path: Path) -> None:
    whole = incident_states.all_states()[-1]
    keep(tmp_path / STATE_HISTORY_FILE_NAME, seen(whole))

    ((at_ns, found),) = read_state_history(tmp_path / STATE_HISTORY_FILE_NAME)

    assert at_ns == SECOND
    assert whole.slo is not None
    assert found == replace(
        whole,
        incident=None,
        timeline=(),
        ledger=(),
        slo=replace(whole.slo, history=whole.slo.history[-1:]),
    )


@pytest.mark.parametrize(
    "name", [TRACE_FILE_NAME, STATE_HISTORY_FILE_NAME, "ledger.sqlite", "policy.toml"]
)
def test_a_damaged_file_gets_one_line_that_names_it(tmp_path: Path, name: str) -> None:
    ledger = a_run(tmp_path)
    (tmp_path / name).write_bytes(b"SQLite format 3\0 and nothing more")

    with pytest.raises(Malformed, match=name) as caught:
        read_recording(ledger)

    assert "\n" not in str(caught.value)


def test_a_ledger_without_its_policy_reports_where_to_copy_it_from(tmp_path: Path) -> None:
    directory = tmp_path / "copy"  # The parent directory is searched too, so it must be ours.
    directory.mkdir()
    ledger = a_run(directory)
    (directory / "fleet.toml").unlink()

    with pytest.raises(Malformed, match=r"fleet\.toml are not next to the ledger; copy them"):
        read_recording(ledger)


def test_a_policy_not_pinned_by_the_genesis_is_flagged_but_still_shown(
    tmp_path: Path,
) -> None:
    ledger = a_run(tmp_path)
    policy = tmp_path / "policy.toml"
    policy.write_text(policy.read_text().replace("recover_ms = 30000", "recover_ms = 31000"))

    recording = read_recording(ledger)

    assert "differs from the one recorded in the genesis" in recording.missing[0]


def test_a_tampered_ledger_is_not_shown(tmp_path: Path) -> None:
    ledger = a_run(tmp_path)
    with sqlite3.connect(ledger) as database:
        database.execute("UPDATE entries SET chain = x'00' WHERE sequence_number = 2")
    database.close()

    with pytest.raises(Malformed, match="entry 2 does not match the hash chain"):
        read_recording(ledger)


# Each example writes a database, so its duration depends on the machine.
@settings(deadline=None, max_examples=30)
@given(st.binary(max_size=400))
def test_arbitrary_bytes_in_the_state_history_cause_only_the_expected_error(
    tmp_path_factory: pytest.TempPathFactory, blob: bytes
) -> None:
    directory = tmp_path_factory.mktemp("fuzz")
    path = directory / STATE_HISTORY_FILE_NAME
    keep(path, seen(ScreenState(at_ms=1)))
    with sqlite3.connect(path) as database:
        database.execute("UPDATE sightings SET state = ?", (blob,))
    database.close()
    message = STATE_HISTORY_FILE_NAME
    try:
        list(read_state_history(path))
    except Malformed as error:
        message = str(error)
    shutil.rmtree(directory)

    assert STATE_HISTORY_FILE_NAME in message


async def test_a_replay_prints_every_event_and_ends(tmp_path: Path) -> None:
    recording = read_recording(a_run(tmp_path))
    lines: list[str] = []
    source = RecordingSource(recording, lambda: 0, at_once=True)

    async with asyncio.timeout(10):
        await print_events(source, lambda: 0, lines.append)

    assert any("recovered" in line for line in lines)
    assert "closed" in lines[-1]
