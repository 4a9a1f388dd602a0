"""States what the actuator restores and runs to undo a change. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.service_changes import changes_reverted_by
from engine.core.types import (
    ChangeKind,
    ChangeObserved,
    Digest,
    RevertChange,
)
from engine.observe.changes.machine.permissions import access_digest, restore_command
from engine.observe.changes.model import Change, ChangeReport, UndoStep
from engine.outputs.summary.phrases import join_with_and
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.stream.changes import is_temporary_path

MAX_LISTED_STEPS = 6


def undo_command(
    action: RevertChange,
    binding: Binding | None,
    state_machine: IncidentStateMachine,
    reported: Mapping[Digest, Change],
) -> str:
    """Return the restored parts, their validation, and the restart or reload that follows.

    ``reported`` has the machines' recent changes. An older change is described from the ledger.
    """
    changes = [
        reported.get(it.id) or _from_ledger(it.record)
        for it in changes_reverted_by(state_machine, action)
        if isinstance(it.record, ChangeObserved)
    ]
    return describe_undo(action, binding, changes)


def permissions_command(action: RevertChange, reports: Iterable[ChangeReport]) -> str:
    """Return the command that has the effect of restoring a path's owner and mode."""
    for report in reports:
        for change in report.changes:
            if (found := change.permissions) and change.id == action.change:
                path = found.after.path
                current = report.paths.get(path, found.after.access)
                is_planned = access_digest(path, current) == action.expected
                return restore_command(
                    path, current if is_planned else found.after.access, found.before
                )
    return f"restore the owner and mode before change {action.change.hex()[:8]}"


def describe_undo(action: RevertChange, binding: Binding | None, changes: Sequence[Change]) -> str:
    """Return the steps that undo ``changes``, which are in the order in which they were made."""
    # A part that changed several times returns to its state before the first change.
    parts = list({(it.record.kind, it.name): it for it in reversed(changes)}.values())[::-1]
    local = binding if isinstance(binding, LocalBinding) else None
    if local is not None and (line := local.revert_line(parts)):
        return line
    in_container = [it for it in parts if local and local.is_container and _is_spec(it)]
    steps = [_undo_step(it) for it in parts if it not in in_container]
    texts = list(dict.fromkeys(it.text for it in steps))
    if more := len(texts[MAX_LISTED_STEPS:]):
        texts[MAX_LISTED_STEPS:] = [f"restore {more} more"]
    if not parts:
        texts = [f"restore the saved state {action.restored.hex()[:8]}"]
    if in_container:
        saved = join_with_and([_with_version(it) for it in in_container])
        last = f"recreate the containers of {action.service} with the saved {saved}"
    elif local is not None:
        has_definition = any(it.record.kind is ChangeKind.UNIT for it in parts)
        last = local.activation_line(parts, has_definition=has_definition)
    else:
        last = f"reload or restart {action.service}"
    checks = dict.fromkeys(it.check for it in steps)
    return ", then ".join(filter(None, (", ".join(texts), *checks, last)))


def _undo_step(change: Change) -> UndoStep:
    step = change.undo_step or UndoStep(text=f"restore the saved {change.name}")
    if change.record.kind is ChangeKind.RELEASE and is_temporary_path(change.name):
        release = f"release {change.old_version}" if change.old_version else "the earlier release"
        return replace(step, text=f"restore {release}")
    return step


def _from_ledger(record: ChangeObserved) -> Change:
    name = record.object.name
    is_digest = not name or name.startswith("sha256:")
    return Change(record=record, name=record.kind.value if is_digest else name, summary="")


def _is_spec(change: Change) -> bool:
    """Check whether a container's changed part is its image, variables or definition, and no file."""
    kinds = (ChangeKind.RELEASE, ChangeKind.ENVIRONMENT, ChangeKind.UNIT)
    return change.record.kind in kinds and not change.name.startswith("/")


def _with_version(change: Change) -> str:
    return f"{change.name} {change.old_version}".strip()
