"""The description of a plan that undoes changes, for the person who approves it. No I/O."""

from collections.abc import Iterable

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.service_changes import changes_reverted_by
from engine.core.quantities import pluralize
from engine.core.types import RemediationPlan, RevertChange
from engine.observe.changes.machine.subjects import HOST
from engine.outputs.notify.message import to_plain_line
from engine.outputs.summary.change_text import change_clause, is_named_release, shared_edits
from engine.outputs.summary.names import with_node
from engine.outputs.summary.phrases import join_with_and
from engine.stream.changes import ShownChange

MAX_NAMED_EDITS = 3
MAX_EDIT_CHARS = 140


def describe_undo_plan(
    plan: RemediationPlan, state_machine: IncidentStateMachine, changes: Iterable[ShownChange]
) -> str:
    """Return what a plan of reverts undoes, or "" for another plan or if ``changes`` lacks a change.

    The text comes from the monitored system, so an LLM must not receive it.
    """
    reverts = [it for it in plan.actions if isinstance(it, RevertChange)]
    if not reverts or len(reverts) < len(plan.actions):
        return ""
    ids = [it.change for it in reverts]
    ids += [it.id for action in reverts for it in changes_reverted_by(state_machine, action)]
    known = {it.id: it for it in changes}
    if any(it.hex() not in known for it in ids):
        return ""
    edits = shared_edits(known[it.hex()] for it in dict.fromkeys(ids))
    phrases = list(dict.fromkeys(_undo_phrase(it[0]) for it in edits))
    named = phrases[:MAX_NAMED_EDITS]
    if more := len(phrases) - len(named):
        named.append(f"undo {pluralize(more, 'more change')}")
    services = [with_node(state_machine.manifest, it.service) for it in reverts]
    has_migration = any(it.has_migration for it in reverts)
    schema = ", but keep the changed database schema" if has_migration else ""
    secrets = " (restores earlier secrets)" if any(it.restores_secret for it in reverts) else ""
    whose = join_with_and(services)
    if len(edits) == 1 and is_named_release(edits[0][0]):
        return f"{_undo_phrase(edits[0][0], whose)}{secrets}{schema}"
    return f"{join_with_and(named)} for {whose}{secrets}{schema}"


def _undo_phrase(change: ShownChange, release_name: str = "the release") -> str:
    name, old, new = (
        to_plain_line(it, MAX_EDIT_CHARS)
        for it in (change.name, change.old_version, change.new_version)
    )
    if change.service == HOST:
        return f"restore the owner and mode of {name} (from {new} to {old})"
    if old and new and change.is_version_change:
        return f"roll {release_name if is_named_release(change) else name} back from {new} to {old}"
    return f"undo “{to_plain_line(change_clause(change), MAX_EDIT_CHARS)}”"
