"""Moves the index and the head of a git checkout. It touches none of the checkout's files."""

import os
import time
from contextlib import suppress
from pathlib import Path

from engine.observe.changes.access.git import Git
from engine.observe.changes.host.references import is_within
from engine.observe.host import processes
from engine.observe.host.as_user import call_as
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.steps import HeadStep

REPLACED_REF = "refs/incident-commander/replaced"
"""The reference that keeps the replaced commit from being pruned."""
ORPHAN_WAIT_S = 30.0
_REASON = ("-m", "incident-commander: undo")


def require_known_head(step: HeadStep) -> None:
    """Refuse a checkout that has neither of the step's commits."""
    if Git(step.path, step.observed).head()[0] not in (step.before[0], step.after[0]):
        raise ActionRefusedError(f"somebody checked out another commit in {step.path}")


def apply_head_step(step: HeadStep) -> None:
    """Move the index and the head, unless they have moved. Staged edits of other files stay."""
    git = Git(step.path, step.observed)
    (old, old_branch), (new, branch) = step.before, step.after
    require_known_head(step)
    changed = git.records("diff-tree", "-r", "-z", "--name-only", old, new, "--")
    unlike = git.records("diff-index", "--cached", "-z", "--name-only", new, "--")
    if not set(changed).isdisjoint(unlike):
        git.run("read-tree", "-m", "-i", old, new)
    if git.head() != step.after:
        git.run("update-ref", "--create-reflog", REPLACED_REF, old)
        if branch and branch != old_branch:
            git.run("symbolic-ref", *_REASON, "HEAD", f"refs/heads/{branch}")
        else:
            git.run("update-ref", *_REASON, *(() if branch else ("--no-deref",)), "HEAD", new, old)


def refresh_index(step: HeadStep) -> None:
    """Record the files' new times in the index. Some git commands would count them as edited."""
    with suppress(OSError):
        Git(step.path, step.observed).run("update-index", "-q", "--refresh")


def held_locks(git: Git, branch: str) -> list[Path]:
    """Return the existing lock files that would stop the move of a head."""
    own = (git.directory / it for it in ("index", "HEAD", "reftable/tables.list"))
    shared = (git.common / it for it in (f"refs/heads/{branch}", REPLACED_REF))
    return list(filter(os.path.lexists, (Path(f"{it}.lock") for it in (*own, *shared))))


def release_stale_locks(step: HeadStep) -> None:
    """Remove the locks of a git command that was killed with the undo, once no git runs there."""
    git, deadline = Git(step.path, step.observed), time.monotonic() + ORPHAN_WAIT_S
    while _is_git_running(step.path):
        if time.monotonic() > deadline:
            return
        time.sleep(0.1)
    for lock in held_locks(git, step.before[1]):
        call_as(git.user, lock.unlink)


def _is_git_running(checkout: str) -> bool:
    return any(
        processes.name_of(it) == "git"
        and is_within(processes.proc_link(it, "cwd") or checkout, checkout)
        and processes.arguments_of(it)
        for it in processes.all_pids()
    )
