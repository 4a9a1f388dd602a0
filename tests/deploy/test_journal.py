"""The deployment journal is synced, stays consistent and can be resumed after any interruption."""

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.codec import Malformed
from infra.deploy.journal import (
    DeployJournalLine,
    DeployProgress,
    DeployRunDirectory,
    DeployRunStore,
)
from infra.deploy.local_lock import DeployLockHeld, DeployLockHolder, holder_of, local_lock
from infra.deploy.run import (
    AssemblySynthesised,
    DeployKind,
    DeployPhase,
    DeployRunState,
    DeployStarted,
    PreflightCompleted,
)

BEGAN = DeployStarted(1, DeployKind.APPLY, "local", "here", "b", False, False, 0, 0)
ME = DeployLockHolder("anna@desk", 1, 7, 0)


@pytest.fixture
def shelf(tmp_path: Path) -> DeployRunStore:
    return DeployRunStore(tmp_path, "local").make()


@pytest.fixture
def directory(shelf: DeployRunStore) -> DeployRunDirectory:
    directory = shelf.new()
    for event in (BEGAN, PreflightCompleted(()), DeployProgress("S", "R", "T", "CREATE_COMPLETE")):
        directory.append(DeployJournalLine(1, 2, event))
    return directory


def test_the_deployment_state_is_rebuilt_from_its_journal(directory: DeployRunDirectory) -> None:
    assert directory.run().phase is DeployPhase.SYNTHESIS
    assert len(directory.lines()) == 3


def test_a_partial_line_is_dropped_and_the_next_line_is_intact(
    directory: DeployRunDirectory,
) -> None:
    with directory.events.open("ab") as file:
        file.write(b'{"at_ms":3,"pid":2,"what":{"event":"synth')

    assert directory.run().phase is DeployPhase.SYNTHESIS
    directory.truncate_partial_line()
    directory.append(DeployJournalLine(3, 2, AssemblySynthesised("aa")))
    assert directory.run().phase is DeployPhase.PLAN


def test_an_invalid_line_is_reported_with_its_position(directory: DeployRunDirectory) -> None:
    with directory.events.open("ab") as file:
        file.write(b'{"at_ms":"x"}\n')

    with pytest.raises(Malformed, match=r"events\.jsonl: line 4"):
        directory.run()


def test_events_in_an_impossible_order_are_rejected(directory: DeployRunDirectory) -> None:
    directory.append(DeployJournalLine(3, 2, BEGAN))

    with pytest.raises(Malformed, match="is not valid in phase"):
        directory.run()


@given(st.binary(max_size=200))
def test_any_journal_content_is_read_or_rejected(data: bytes) -> None:
    import tempfile

    with tempfile.TemporaryDirectory() as name:
        directory = DeployRunDirectory(Path(name))
        directory.events.write_bytes(
            msgspec.json.encode(DeployJournalLine(1, 2, BEGAN)) + b"\n" + data
        )
        try:
            run = directory.run()
        except Malformed:
            return
        assert run.number == 1


FULL = """
import resource, sys
from pathlib import Path
from infra.deploy.journal import DeployJournalLine, DeployRunDirectory
from infra.deploy.run import AssemblySynthesised
folder = DeployRunDirectory(Path(sys.argv[1]))
size = folder.events.stat().st_size
resource.setrlimit(resource.RLIMIT_FSIZE, (size + 20, size + 20))
try:
    folder.append(DeployJournalLine(3, 2, AssemblySynthesised("aa")))
except OSError as error:
    assert folder.events.stat().st_size == size, "half a line stands in the way"
    sys.exit(f"refused: {error.errno}")
"""


def test_a_full_disk_leaves_the_journal_unchanged(directory: DeployRunDirectory) -> None:
    done = subprocess.run(
        [sys.executable, "-c", FULL, str(directory.path)],
        capture_output=True,
        text=True,
        check=False,
    )

    assert "refused" in done.stderr
    assert directory.run().phase is DeployPhase.SYNTHESIS


# --- known good assemblies ------------------------------------------------------------------------


def good(shelf: DeployRunStore) -> DeployRunState:
    directory = shelf.new()
    directory.assembly.mkdir()
    began = msgspec.structs.replace(BEGAN, number=directory.number)
    directory.append(DeployJournalLine(1, 2, began))
    run = directory.run()
    shelf.keep(run)
    return run


def test_the_number_of_kept_good_assemblies_is_limited(shelf: DeployRunStore) -> None:
    runs = [good(shelf).number for _ in range(5)]

    assert shelf.goods() == runs[:1:-1]
    assert not shelf.directory(runs[0]).assembly.exists()
    assert shelf.directory(runs[0]).events.exists()


def test_a_deleted_assembly_is_not_a_rollback_target(shelf: DeployRunStore) -> None:
    number = good(shelf).number
    shelf.directory(number).assembly.rmdir()

    assert shelf.good() == 0
    with pytest.raises(Malformed, match="cannot roll back to run 1"):
        shelf.before(0, number)


def test_an_unreadable_list_of_good_assemblies_is_rejected(shelf: DeployRunStore) -> None:
    (shelf.path / "good.json").write_text("{")

    with pytest.raises(Malformed, match=r"good\.json"):
        shelf.good()


# --- locking --------------------------------------------------------------------------------------


def test_a_second_deployment_on_this_machine_reports_the_lock_holder(shelf: DeployRunStore) -> None:
    with local_lock(shelf.lock, ME):
        assert holder_of(shelf.lock) == ME
        with (
            pytest.raises(DeployLockHeld, match="anna@desk, pid 1, run 7"),
            local_lock(shelf.lock, ME),
        ):
            pass
    assert holder_of(shelf.lock) is None
    with local_lock(shelf.lock, ME):
        pass
