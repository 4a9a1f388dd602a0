"""The journal of one undo, from which a restarted actuator finishes or reverses it."""

import json
import shutil
from collections.abc import Sequence
from enum import StrEnum
from pathlib import Path

import msgspec

from engine.core.io.files import PRIVATE, replace_file
from engine.core.types import InstanceId
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore import heads
from engine.remediation.restore.entries import apply_path_step
from engine.remediation.restore.plan import STAGED, make_directories
from engine.remediation.restore.steps import HeadStep, Step, reversal_of

FILE_NAME = "undo-journal"


class Phase(StrEnum):
    """How far an undo has come."""

    RESTORING = "restoring"
    ACTIVATING = "activating"
    """All steps are done and the files are valid, but the service may not use them yet."""
    ACTIVATED = "activated"
    REVERSING = "reversing"


class UndoJournal(msgspec.Struct):
    """The steps of an undo and its phase. It is on disk before the first step."""

    directory: str
    steps: list[Step]
    started_ms: int = 0
    phase: Phase = Phase.RESTORING
    instance: InstanceId | None = None
    """The service's process instance before the first step."""
    failure: str = ""
    """Why the undo is reversed."""

    def enter(self, phase: Phase) -> None:
        """Record a phase durably."""
        self.phase = phase
        make_directories(Path(self.directory))
        # Unlike msgspec, json can encode a file name that is not valid UTF-8.
        text = json.dumps(msgspec.to_builtins(self))
        replace_file(Path(self.directory, FILE_NAME), text, mode=PRIVATE, durable=True)

    def prepare_recovery(self) -> None:
        """Clear what a killed git has left behind.

        Raises:
            ActionRefusedError: A newer commit was deployed, so no step may run in either direction.
        """
        for step in self.steps:
            if isinstance(step, HeadStep):
                heads.require_known_head(step)
                heads.release_stale_locks(step)

    def discard_staged(self) -> None:
        """Delete the copies of the restored contents. Those of the replaced files stay."""
        shutil.rmtree(Path(self.directory, STAGED), ignore_errors=True)


def read_journal(directory: Path) -> UndoJournal | None:
    """Return the journal in an undo's directory, or None if there is no valid one."""
    try:
        return msgspec.convert(json.loads((directory / FILE_NAME).read_bytes()), UndoJournal)
    except FileNotFoundError, ValueError, msgspec.ValidationError:
        return None


def apply_steps(steps: Sequence[Step]) -> None:
    """Apply the steps that are not done yet.

    Raises:
        ActionRefusedError: A step failed. The caller must reverse the steps.
    """
    for step in steps:
        _apply(step)
    _refresh(steps)


def reverse_steps(steps: Sequence[Step]) -> list[str]:
    """Take back the steps that are done, and return the paths that lack their former state."""
    failed: list[str] = []
    for step in reversed(steps):
        try:
            _apply(reversal_of(step))
        except ActionRefusedError:
            failed.append(step.path)
    _refresh(steps)
    return failed


def _apply(step: Step) -> None:
    try:
        if isinstance(step, HeadStep):
            heads.apply_head_step(step)
        else:
            apply_path_step(step)
    except OSError as error:
        why = error.strerror or error
        raise ActionRefusedError(f"{step.path} cannot be restored: {why}") from None


def _refresh(steps: Sequence[Step]) -> None:
    for step in steps:
        if isinstance(step, HeadStep):
            heads.refresh_index(step)
