"""Rebuilds what the UI showed over time from a ledger, a message trace and state snapshots.

Incidents, votes, certificates and actions come from the ledger. Messages come from the trace, and
the fleet's traffic and health from the state history. The last two sources are unsigned and
optional. A replay without them shows less and displays a notice.
"""

import sqlite3
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.ledger.archives import open_ledger_readonly
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.entry_times import with_timestamps
from engine.core.codec import Malformed, decode
from engine.core.paths import STATE_HISTORY_FILE_NAME, TRACE_FILE_NAME
from engine.core.signing import Ed25519Verifier
from engine.core.types import LedgerEntry
from engine.reports.incidents.bootstrap_files import read_bootstrap_files as read_bootstrap_files
from engine.reports.incidents.finding_store import read_worst_findings
from engine.reports.incidents.message_trace import read_trace
from engine.reports.incidents.postmortem.history import stored_queries_of
from engine.reports.incidents.replay_frames import Stamped
from engine.reports.incidents.replay_frames import frames_of as frames_of
from engine.reports.incidents.state_history import read_state_history
from engine.stream.recording import Progress, RecordedState, StreamRecording

MAX_FRAMES = 100_000
"""Maximum number of frames. Only the newest are kept, but the ledger is always applied from its start."""
_PAGE = 512


def read_recording(ledger: Path, progress: Progress = lambda _: None) -> StreamRecording:
    """Build a replayable recording from a ledger file and the files next to it.

    Raises:
        Malformed: The ledger, its policy or its manifest cannot be used. The message names the file
            and the fix.
    """
    progress(f"reading {ledger}")
    genesis, entries = read_stamped(ledger)
    if not entries:
        raise Malformed(f"{ledger}: this ledger is empty; use a ledger with at least one entry")
    rules, manifest, doubts = read_bootstrap_files(ledger, genesis)
    missing: list[str] = list(doubts)
    messages = _optional_file(ledger, TRACE_FILE_NAME, "consensus messages are not shown", missing)
    events = tuple(read_trace(messages)) if messages is not None else ()
    seen_at = _optional_file(
        ledger, STATE_HISTORY_FILE_NAME, "traffic and health are unknown", missing
    )
    seen = list(read_state_history(seen_at)) if seen_at is not None else []
    frames: list[RecordedState] = []
    verifier = Ed25519Verifier()
    replay = Replay(
        IncidentStateMachine(genesis, rules, manifest, verifier, make_evidence_checker(verifier))
    )
    stored = ((entry, received_ms, at_ns) for entry, at_ns, received_ms in entries)
    entries = [
        (entry, at_ns, time.at_ms) for entry, time, at_ns in with_timestamps(stored, genesis)
    ]
    for frame in frames_of(replay, entries, seen, events, read_worst_findings(ledger), ledger):
        frames.append(frame)
        if len(frames) % _PAGE == 0:
            progress(f"rebuilt {len(frames)} frames")
    missing = [f"replay: {doubt}" for doubt in missing]
    frames = [
        RecordedState(it.at_ns, replace(it.state, notices=(*it.state.notices, *missing)[:8]))
        for it in frames[-MAX_FRAMES:]
    ]
    return StreamRecording(
        str(ledger), tuple(frames), events, tuple(missing), stored_queries_of(ledger)
    )


# --- Files ----------------------------------------------------------------------------------------


def read_stamped(path: Path) -> tuple[Genesis, list[Stamped]]:
    """Read a ledger's initial cluster configuration and timestamped entries, and check the hash chain.

    Raises:
        Malformed: The ledger is missing or damaged.
    """
    if not path.is_file():
        raise Malformed(
            f"{path}: no such ledger; give the path of the ledger.sqlite of an instance or a drill"
        )
    try:
        with open_ledger_readonly(path) as (database, shelf):
            row = database.execute("SELECT value FROM meta WHERE name='genesis'").fetchone()
            rows = [(it.entry, it.chain, it.received_ns, it.received_ms) for it in shelf.pages()]
        genesis = decode(row[0] if row is not None else b"", Genesis)
        epochs = Epochs(Committee(genesis, Ed25519Verifier()))
        entries: list[Stamped] = []
        at_ns = 0
        for number, (blob, kept, received_ns, received_ms) in enumerate(rows, 1):
            entry = decode(blob, LedgerEntry)
            epochs.take(entry)
            if epochs.head != (number, kept):
                raise Malformed(f"entry {number} does not match the hash chain")
            # Keep the log's order, even if a reboot reset the monotonic clock.
            at_ns = max(at_ns, received_ns)
            entries.append((entry, at_ns, received_ms))
    except (sqlite3.DatabaseError, Malformed, TypeError, OverflowError) as error:
        raise Malformed(
            f"{path}: the ledger is damaged or incomplete: {error}; use another copy"
        ) from None
    return genesis, entries


def _optional_file(ledger: Path, name: str, without: str, missing: list[str]) -> Path | None:
    path = ledger.absolute().parent / name
    if path.is_file():
        return path
    missing.append(f"{name} is not next to the ledger: {without}")
    return None
