"""Puts back the saved copy of an executable or a JAR file that a release has replaced."""

from pathlib import Path

from msgspec.structs import replace

from engine.observe.changes.observer import Part
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.entries import edited_error
from engine.remediation.restore.files import PathRestore, permitted_step, with_saved_access
from engine.remediation.restore.plan import UndoPlan
from engine.remediation.restore.steps import Entry, EntryKind


class ProgramRestore(PathRestore):
    """The replacement of one program by its earlier version."""

    def __init__(self, change: PartChange) -> None:
        if change.current is None or change.saved is None:
            raise ActionRefusedError(f"the program {change.part.name} was added or removed")
        self._current, self._saved = change.current, change.saved
        self._path = Path(self._saved.restore["program"])
        self._change = change

    def plan(self, plan: UndoPlan) -> str:
        saved, current = _copy_of(self._saved), _copy_of(self._current)
        found = plan.entry(self._path)
        wanted = with_saved_access(saved, self._saved, found)
        if not found.matches(wanted):
            if not found.has_content_of(current):
                raise edited_error(self._path)
            # The replaced version already has a copy of its own.
            before = replace(found, copy=current.copy)
            plan.add(permitted_step(self._change, self._path, before, wanted))
        return f"restore version {self._saved.version} of {self._path}"


def _copy_of(part: Part) -> Entry:
    copy = Path(part.restore["copy"])
    if not copy.is_file():
        raise ActionRefusedError(
            f"version {part.version} of {part.name} is no longer kept: deploy the earlier release again"
        )
    return Entry(EntryKind.FILE, copy.name, copy=str(copy))
