"""Sentences about changes: what changed, the verdict, and how to undo it. No I/O."""

import re
from collections.abc import Iterable, Sequence
from os.path import commonprefix

from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.core.types import ChangeInitiator, ChangeKind, ChangeObserved, ChangeVerdict
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.model import JudgedChange
from engine.observe.changes.verdicts.wording import describe_verdict
from engine.stream.changes import (
    PENDING,
    SHORT_ID_CHARS,
    ShownChange,
    ShownFigure,
    ShownOwner,
    WhatChanged,
)

MAX_EXCERPT_LINES = 6
"""Maximum number of a diff's lines in a notification."""
MAX_EXCERPT_LINE_CHARS = 120
SAME_EDIT_MS = 10_000
"""The services that share a file or a release see its change within this time."""
SAME_PROJECT_DEPLOYMENT_MS = 120_000
"""Compose recreates the services of a project one after another, within this time."""
MAX_REMINDERS = 4
SOURCE_REMINDER = "Correct the files that the service is deployed from, or the change comes back."
HELM = "helm"
_DIGEST = re.compile(r"[0-9a-f]{10}")
_OWNER_NAMES = {
    HELM: "Helm release",
    "argo-cd": "Argo CD application",
    "flux": "Flux resource",
}
KIND_NAMES: dict[str, str] = {
    ChangeKind.RELEASE: "the release",
    ChangeKind.ENVIRONMENT: "the environment",
    ChangeKind.UNIT: "its definition",
    ChangeKind.CONFIG: "the configuration",
    ChangeKind.PACKAGE: "a package",
    ChangeKind.SCHEMA: "the database schema",
    ChangeKind.CERTIFICATE: "a certificate",
    ChangeKind.KUBERNETES: "a Kubernetes object",
    ChangeKind.HELM: "the Helm revision",
    ChangeKind.ARGO_CD: "the Argo CD revision",
    ChangeKind.FLUX: "the Flux revision",
    ChangeKind.FLAG: "a feature flag",
}


def shown_change(entry: JudgedChange) -> ShownChange:
    """Convert an entry of the change log to the form that users see."""
    change, record, owner = entry.change, entry.change.record, entry.change.owner
    observed = record if isinstance(record, ChangeObserved) else None
    sentences = describe_verdict(entry.verdict, entry.reason, entry.figures, entry.routes)
    shown = ShownChange(
        id=change.id.hex(),
        service=record.service,
        kind=record.kind.value,
        at_ms=record.at_ms,
        verdict=PENDING if entry.verdict is None else entry.verdict.value,
        name=change.name,
        summary=change.summary,
        old_version=change.old_version,
        new_version=change.new_version,
        author="Incident Commander" if entry.is_rollback else change.author,
        node=change.node,
        group=change.group,
        loaded_ms=change.loaded_ms,
        reason=entry.reason,
        verdict_text="\n".join(sentences),
        figures=tuple(
            ShownFigure(
                metric=it.metric,
                route=entry.routes.get(it.about, it.about),
                before=it.before,
                after=it.after,
                samples=it.samples,
            )
            for it in entry.figures
        ),
        judged_ms=entry.judged_ms,
        reverted_ms=entry.reverted_ms,
        is_undo=entry.is_rollback
        or (observed is not None and observed.by is ChangeInitiator.SWARM),
        can_undo=observed is not None and observed.old != observed.new and change.is_restorable,
        undo_command=change.undo_command,
        reminder=change.reminder,
        diff=change.diff,
        is_version_change=change.is_version_change,
    )
    if owner is None:
        return shown
    # Argo CD and Flux undo every command, and Helm's next upgrade undoes all but its own.
    is_kept = owner.tool == HELM and change.undo_command.startswith(f"{HELM} ")
    return replace(
        shown,
        owner=ShownOwner(**{name: getattr(owner, name) for name in ShownOwner.__struct_fields__}),
        can_undo=shown.can_undo and owner.tool == HELM,
        undo_command=change.undo_command if is_kept else "",
    )


def with_reversals(changes: Iterable[ShownChange]) -> list[ShownChange]:
    """Mark each change whose whole diff is the reverse of an earlier one. The newest comes first."""
    found: list[ShownChange] = []
    earlier: dict[tuple[object, ...], str] = {}
    for change in reversed(list(changes)):
        lines = change.diff.splitlines()[2:]
        old, new = (frozenset(it[1:] for it in lines if it[:1] == mark) for mark in "-+")
        part, reverses = (change.node, change.service, change.kind, change.name), ""
        # A line on both sides has moved or is masked, and an unmarked line stands for omitted ones.
        if (old or new) and old.isdisjoint(new) and all(it[:1] in "-+ @" for it in lines):
            reverses = earlier.pop((*part, new, old), "")
            earlier[*part, old, new] = change.id
        found.append(change if change.is_undo else replace(change, reverses=reverses))
    return found[::-1]


def without_texts(change: ShownChange) -> ShownChange:
    """Return ``change`` without its diff and the other texts from the monitored system, for an LLM."""
    return replace(
        change,
        name="",
        summary="",
        old_version=change.old_version if change.kind == ChangeKind.RELEASE else "",
        new_version=change.new_version if change.kind == ChangeKind.RELEASE else "",
        author="",
        group="",
        verdict_text=change.verdict_text.partition("\n")[0],
        figures=tuple(replace(it, route="") for it in change.figures),
        undo_command="",
        reminder="",
        owner=change.owner and ShownOwner(tool=change.owner.tool),
        diff="",
    )


def for_llm(found: WhatChanged) -> WhatChanged:
    """Return ``found`` without diffs and the other texts from the monitored system."""
    return replace(
        found,
        blamed=tuple(map(without_texts, found.blamed)),
        others=tuple(map(without_texts, found.others)),
        unseen=("Some changes cannot be seen.",) if found.unseen else (),
        reminders=(SOURCE_REMINDER,) if found.reminders else (),
        comparison="",
    )


def shared_edits(changes: Iterable[ShownChange]) -> list[list[ShownChange]]:
    """Group the changes that are one edit of something that several services share, in order."""
    edits: list[list[ShownChange]] = []
    by_part: dict[tuple[object, ...], list[ShownChange]] = {}
    for change in changes:
        # Equal texts are not enough: a row must not say "undone" of a change that is in effect.
        state = (change.owner, change.is_undo, bool(change.reverted_ms))
        # The services of a project may get one variable under different names.
        is_of_project = change.group and change.kind == ChangeKind.ENVIRONMENT
        text = "" if is_of_project else change.summary
        part = (change.node, change.group, change.kind, change.name, text, *state)
        edit = by_part.get(part, [])
        is_same = edit and change.summary and abs(edit[0].at_ms - change.at_ms) <= SAME_EDIT_MS
        if not is_same or any(it.service == change.service for it in edit):
            edits.append(edit := [])
            by_part[part] = edit
        edit.append(change)
    return edits


def as_one_change(edit: Sequence[ShownChange]) -> ShownChange:
    """Return the change of a shared edit that has the worst verdict, named after all of its services."""
    worst_first = (
        ChangeVerdict.UNHEALTHY,
        PENDING,
        ChangeVerdict.INCONCLUSIVE,
        ChangeVerdict.HEALTHY,
    )
    worst = min(edit, key=lambda it: worst_first.index(it.verdict))
    if not edit[1:]:
        return worst
    services = dict.fromkeys(it.label for it in (worst, *edit))
    *earlier, last = dict.fromkeys(it.summary for it in (worst, *edit))
    summary = " ".join((*(f"{it.rstrip('.')}." for it in earlier), last))
    return replace(worst, service=", ".join(services), shared_name="", summary=summary)


def change_statement(change: ShownChange) -> str:
    """Return what changed without a full stop, such as ``shop: the image changed from 41 to 42``."""
    return f"{change_subject(change)}: {change_clause(change)}"


def is_named_release(change: ShownChange) -> bool:
    """Check whether a path has moved to another release whose name says more than that path.

    A commit or the digest of a program does not.
    """
    is_path = change.kind == ChangeKind.RELEASE and change.name.startswith("/")
    return is_path and bool(change.is_version_change) and not _DIGEST.fullmatch(change.new_version)


def change_clause(change: ShownChange) -> str:
    """Return what changed, without the service and without a full stop."""
    if is_named_release(change):
        return f"release {change.old_version} → {change.new_version}"
    text = change.summary.strip().removesuffix(".")
    if not text:
        text = f"{KIND_NAMES.get(change.kind, 'something')} changed"
        if change.new_version:
            text += f" ({change.old_version or '?'} → {change.new_version})"
    elif text.partition(" ")[0] in ("The", "A", "An"):  # Any other first word may be a name.
        text = text[0].lower() + text[1:]
    return text


def change_subject(change: ShownChange) -> str:
    """Return the service of a change, or its machine if the change is one of the host."""
    return f"host {change.node}".rstrip() if change.service == HOST else change.label


def verdict_label(change: ShownChange) -> str:
    """Return the verdict in a few words, such as ``no verdict yet`` or ``unhealthy, undone``."""
    verdict = "no verdict yet" if change.verdict == PENDING else change.verdict
    return f"{verdict}, undone" if change.reverted_ms else verdict


def describe_shown_change(change: ShownChange) -> str:
    """Return what changed, followed by the change's id, author and verdict."""
    author = f" by {change.author}" if change.author else ""
    undo = f", undoes change {change.reverses[:SHORT_ID_CHARS]}" if change.reverses else ""
    details = f"change {change.short_id}{author}, {verdict_label(change)}{undo}"
    return f"{change_statement(change)} ({details})"


def describe_owner(owner: ShownOwner) -> str:
    """Name a workload's owner, such as ``the Argo CD application argocd/shop``."""
    name = "/".join(filter(None, (owner.namespace, owner.name)))
    return f"the {_OWNER_NAMES.get(owner.tool, owner.tool)} {name}".rstrip()


def is_from_git(change: ShownChange) -> bool:
    """Check whether Argo CD or Flux has deployed ``change`` from a known commit."""
    return change.owner is not None and bool(change.owner.repository and change.owner.revision)


def manual_undo(change: ShownChange) -> str:
    """Return how a person undoes ``change``, or "" if that is not known.

    The text has no full stop, because it may end with a command.
    """
    owner = change.owner
    if owner is None:
        return f"run: {change.undo_command}" if change.undo_command else ""
    if change.undo_command:
        return f"roll back {describe_owner(owner)}. Run: {change.undo_command}"
    if owner.tool == HELM:
        return f"roll back {describe_owner(owner)} with Helm"
    commit = f"commit {owner.revision[:12]}" if owner.revision else "the change"
    path = f" ({owner.path})" if owner.path else ""
    command = f"{COMMAND} change undo {change.short_id}"
    prepare = f". To prepare the revert, run: {command}" if is_from_git(change) else ""
    return (
        f"revert {commit} in {owner.repository or 'its repository'}{path}, because "
        f"{describe_owner(owner)} would undo a change in the cluster{prepare}"
    )


def manual_undo_ends_with_command(change: ShownChange) -> bool:
    """Check whether ``manual_undo`` ends with a command, to which nothing may be appended."""
    is_helm = change.owner is not None and change.owner.tool == HELM
    return bool(change.undo_command) or (is_from_git(change) and not is_helm)


def undo_advice(change: ShownChange) -> str:
    """Return the best way to undo ``change``, without a full stop."""
    if change.can_undo:
        return f"run: {COMMAND} change undo {change.short_id}"
    return manual_undo(change) or "undo the change manually; Incident Commander cannot restore it"


def undo_reminders(
    undone: Sequence[ShownChange], changes: Sequence[ShownChange]
) -> tuple[str, ...]:
    """Return what a person must correct so that the ``undone`` changes do not come back.

    The sentences are those of the undos in ``changes`` that directly followed an undone change.
    The last one names the services in which the same edit of a project's variables is still in effect.
    """
    found = []
    undone = [it for it in undone if it.reverted_ms]
    shared = [it for it in changes if any(_is_same_project_edit(it, each) for each in undone)]
    for change in (*undone, *(it for it in shared if it.reverted_ms)):
        later = (it for it in changes if it.service == change.service and it.at_ms > change.at_ms)
        undos = [it for it in later if it.is_undo]
        first_ms = min((it.at_ms for it in undos), default=0)
        found += [it.reminder for it in undos if it.at_ms - first_ms <= SAME_EDIT_MS]
    reminders = tuple(dict.fromkeys(filter(None, found)))[:MAX_REMINDERS]
    kept = sorted({it.label for it in shared if not it.reverted_ms and _is_newest(it, changes)})
    if kept:
        return (*reminders, f"The new variables are still in effect in {', '.join(kept)}.")
    return reminders


def _is_same_project_edit(change: ShownChange, other: ShownChange) -> bool:
    return (
        bool(change.group)
        and (change.node, change.group) == (other.node, other.group)
        and change.kind == other.kind == ChangeKind.ENVIRONMENT
        and change.service != other.service
        and not change.is_undo
        and abs(change.at_ms - other.at_ms) <= SAME_PROJECT_DEPLOYMENT_MS
    )


def _is_newest(change: ShownChange, changes: Sequence[ShownChange]) -> bool:
    part = (change.service, change.kind, change.name)
    return not any(
        (it.service, it.kind, it.name) == part and it.at_ms > change.at_ms for it in changes
    )


def diff_excerpt(diff: str) -> str:
    """Return the first few lines of a masked unified diff, without its headers and its context."""
    lines = diff.splitlines()
    if [it[:4] for it in lines[:2]] == ["--- ", "+++ "]:
        del lines[:2]
    changed = [it for it in lines if it[:1] not in ("", " ", "@")]
    shown = [_around_difference(it, changed) for it in changed[:MAX_EXCERPT_LINES]]
    if len(changed) <= MAX_EXCERPT_LINES:
        return "\n".join(shown)
    del shown[-1]
    return "\n".join([*shown, f"… and {len(changed) - len(shown)} more changed lines"])


def _around_difference(line: str, changed: Sequence[str]) -> str:
    """Shorten a diff's long line, and keep the place where it first differs from its counterpart."""
    limit, context = MAX_EXCERPT_LINE_CHARS, MAX_EXCERPT_LINE_CHARS // 4
    if len(line) <= limit:
        return line
    shared = (commonprefix((line[1:], it[1:])) for it in changed if it[0] != line[0])  # noqa: RUF071 (not paths)
    if (differs_at := max(map(len, shared), default=0)) > limit - context:
        line = f"{line[:context]}…{line[differs_at - context :]}"
    return line if len(line) <= limit else f"{line[: limit - 1]}…"
