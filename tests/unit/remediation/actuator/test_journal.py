"""Once a journal call has returned, its write survives a SIGKILL at any later moment."""

import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from engine.consensus.cluster.certificate import certificate_digest
from engine.core.codec import Malformed
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import OutcomeKind
from engine.remediation.actuator.authorization import ActionRequest
from engine.remediation.actuator.journal import ActionJournal, StepProgress
from tests.cluster_harness import ClusterHarness, restart
from tests.unit.remediation.actuator.fake_orchestrator import FIRST, certify

DIE_AFTER = """
import os, signal, sys
from pathlib import Path
from engine.remediation.actuator.journal import ActionJournal
from engine.core.interfaces import ExecutorReport
from engine.core.types import OutcomeKind
from tests.unit.remediation.actuator.test_journal import walk
journal = ActionJournal(Path(sys.argv[1]))
for step in walk(journal)[: int(sys.argv[2])]:
    step()
os.kill(os.getpid(), signal.SIGKILL)
"""

CERTIFICATE = certify(ClusterHarness(), restart())
REQUEST = ActionRequest(CERTIFICATE)
KEY = ActionKey(certificate_digest(CERTIFICATE.body), 0)
DONE = ExecutorReport(OutcomeKind.DONE, FIRST, "new run")


def walk(journal: ActionJournal) -> list[Callable[[], object]]:
    """Return the journal calls of an action's lifecycle, in order."""
    return [
        lambda: journal.intend(KEY, REQUEST, 1, 1),
        lambda: journal.finish(KEY, DONE, 2),
        lambda: journal.reported(KEY),
        lambda: journal.freeze(7, b"word"),
        lambda: journal.unfreeze(8),
    ]


@pytest.mark.parametrize("steps", range(6))
def test_every_step_survives_sigkill(tmp_path: Path, steps: int) -> None:
    path = tmp_path / "journal.sqlite"

    died = subprocess.run(
        [sys.executable, "-c", DIE_AFTER, str(path), str(steps)],
        env={"PYTHONPATH": "."},
        check=False,
    )

    assert died.returncode == -signal.SIGKILL
    journal = ActionJournal(path)
    entry = journal.entry(KEY)
    expected = [None, StepProgress.INTENDED, StepProgress.FINISHED, *[StepProgress.REPORTED] * 3][
        steps
    ]
    assert (entry.progress if entry else None) is expected
    assert (entry.report if entry else None) == (DONE if steps >= 2 else None)
    assert len(journal.unsettled()) == (1 if steps in {1, 2} else 0)
    assert journal.frozen is (steps == 4)


def test_step_is_intended_once(tmp_path: Path) -> None:
    journal = ActionJournal(tmp_path / "journal.sqlite")
    journal.intend(KEY, REQUEST, 1, 1)

    with pytest.raises(Exception, match="UNIQUE"):
        journal.intend(KEY, REQUEST, 2, 2)


def test_unfreeze_needs_a_higher_counter_and_freeze_a_new_command(tmp_path: Path) -> None:
    journal = ActionJournal(tmp_path / "journal.sqlite")

    assert journal.freeze(10, b"first")
    assert not journal.unfreeze(10)
    assert journal.frozen
    assert journal.unfreeze(11)
    assert not journal.freeze(10, b"first")
    assert journal.freeze(3, b"second")
    assert journal.frozen
    assert not journal.unfreeze(11)
    assert journal.unfreeze(1 << 64)


def test_file_that_is_no_journal_is_named(tmp_path: Path) -> None:
    path = tmp_path / "journal.sqlite"
    path.write_bytes(b"no database at all" * 100)

    with pytest.raises(Malformed, match=r"journal\.sqlite: invalid journal.*Restore it"):
        ActionJournal(path)


def test_a_freeze_that_the_journal_cannot_store_survives_a_restart(tmp_path: Path) -> None:
    path, spare = tmp_path / "journal.sqlite", tmp_path / "journal.freeze"
    journal = ActionJournal(path)
    reserved = spare.stat().st_ino, spare.stat().st_size
    vars(journal)["_db"].execute("PRAGMA query_only = ON")
    assert journal.freeze(10, b"first", b"signed")
    journal.close()
    assert (spare.stat().st_ino, spare.stat().st_size) == reserved, "it needs no new space"

    journal = ActionJournal(path)
    assert journal.freeze_state == (True, 10, b"signed")
    assert journal.unfreeze(11)
    journal.close()

    journal = ActionJournal(path)
    assert not journal.frozen
    assert not journal.freeze(10, b"first"), "a replay has no effect"
