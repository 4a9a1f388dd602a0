"""Plans the return of a git checkout to an earlier commit.

``git reset`` overwrites ignored files, drops owners and modes, and cannot be resumed. So git only
writes the earlier files into a temporary directory, and each of them becomes a step of the undo.
"""

import asyncio
import hashlib
import os
import re
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.changes.access.git import Git
from engine.observe.changes.read.host.private_files import FileAccess, parse_private_files
from engine.observe.changes.read.host.processes import writable_files
from engine.observe.changes.read.host.tracked_secrets import has_secret
from engine.observe.host.attributes import CAPABILITIES
from engine.observe.host.processes import all_pids
from engine.observe.host.users import NOBODY, User, controller_of, parse_user
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore import heads
from engine.remediation.restore.entries import read_entry, read_start
from engine.remediation.restore.files import require_permitted
from engine.remediation.restore.journal import apply_steps, reverse_steps
from engine.remediation.restore.plan import UndoPlan
from engine.remediation.restore.steps import MISSING, Entry, EntryKind, HeadStep, PathStep

GIT_TIMEOUT_S = 60.0
REPLACED_REF = heads.REPLACED_REF
MAX_PATHS = 10_000
"""Each path is copied and synced to disk, and more would not fit into the action's time limit."""
MAX_SUBMODULE_DEPTH = 4
_COMMIT = re.compile(r"[0-9a-f]{40,64}")
_ABSENT, _EXECUTABLE, _LINK, _SUBMODULE = "000000", "100755", "120000", "160000"
_LFS_POINTER = b"version https://git-lfs.github.com/spec/"


class CheckoutRestore:
    """The return of one checkout to a saved commit.

    A branch that has advanced is reset, so the next ``git pull`` still works. A branch that somebody
    has switched to keeps its commits.
    """

    def __init__(self, change: PartChange) -> None:
        if change.current is None or change.saved is None:
            raise ActionRefusedError(f"the checkout {change.part.name} was added or removed")
        self._change = change
        self._directory = Path(change.saved.restore["checkout"])
        self._current = change.current.restore["commit"]
        self._saved = change.saved.restore["commit"]
        self._branch = change.saved.restore.get("branch", "")
        self._observed = parse_user(change.current.restore.get("user", ""))
        self._private = parse_private_files(change.saved.restore.get("private", ""))
        self._has_moved = False
        if self._branch.startswith("-") or not (
            _COMMIT.fullmatch(self._current) and _COMMIT.fullmatch(self._saved)
        ):
            raise ActionRefusedError(f"the saved commit of {self._directory} is invalid")

    def plan(self, plan: UndoPlan) -> str:
        """Add the steps to ``plan``, and say what they do."""
        require_permitted(self._change, self._directory / ".git")
        checkout = _Checkout(plan, self._directory, self._observed, private=self._private)
        checkout.move(self._current, self._saved, self._branch)
        return f"reset {self._directory} to commit {self._saved[:12]}"

    async def dry_run(self) -> str:
        """Check that the reset would lose nothing, and say what would happen."""
        return await asyncio.to_thread(self.plan, UndoPlan())

    async def apply(self) -> None:
        """Reset the checkout by itself, without a journal."""
        await asyncio.to_thread(self._apply)

    async def reverse(self) -> None:
        """Return to the commit that ``apply`` replaced."""
        if self._has_moved:
            await CheckoutRestore(PartChange(self._change.saved, self._change.current)).apply()

    def _apply(self) -> None:
        with tempfile.TemporaryDirectory() as copies:
            self.plan(plan := UndoPlan(Path(copies)))
            try:
                apply_steps(plan.steps)
            except ActionRefusedError:
                reverse_steps(plan.steps)
                raise
            self._has_moved = bool(plan.steps)


class _Difference(NamedTuple):
    """One path that differs between the current and the saved commit."""

    name: str
    mode: str
    saved_mode: str
    object_id: str
    saved_id: str


class _Checkout:
    """Adds the steps for one checkout or submodule to a plan."""

    def __init__(
        self,
        plan: UndoPlan,
        root: Path,
        observed: User | None,
        depth: int = 0,
        private: Mapping[str, FileAccess] | None = None,
    ) -> None:
        self._private = private or {}
        self._plan, self._root, self._observed, self._depth = plan, root, observed, depth
        self._git = Git(str(root), observed, GIT_TIMEOUT_S)
        self._in_use: set[str] = set()

    def move(self, current: str, saved: str, branch: str) -> None:
        git, root = self._git, self._root
        if read_entry(root).kind is not EntryKind.DIRECTORY:
            raise ActionRefusedError(f"{root} is no longer a directory")
        head = git.head()
        if head[0] == saved:
            return
        if head[0] != current:
            raise ActionRefusedError(f"somebody checked out another commit in {root}")
        if git.commit_of(saved) != saved:
            raise ActionRefusedError(f"{root} no longer has commit {saved[:12]}")
        self._require_usable_repository(head[1])
        differences = self._differences(current, saved)
        self._plan_files(differences, saved)
        for it in differences:
            if it.saved_mode == _SUBMODULE:
                self._plan_submodule(it)
        if branch != head[1] and git.commit_of(f"refs/heads/{branch}") != saved:
            branch = ""
        self._plan.heads.append(HeadStep(str(root), head, (saved, branch), self._observed))

    def _require_usable_repository(self, branch: str) -> None:
        git = self._git
        markers = (git.directory / it for it in ("MERGE_HEAD", "rebase-merge", "rebase-apply"))
        if busy := [*heads.held_locks(git, branch), *filter(os.path.lexists, markers)]:
            raise ActionRefusedError(f"another git command has not finished: {busy[0]} exists")
        if git.user and git.user.uid == NOBODY.uid != git.directory.stat().st_uid:
            raise ActionRefusedError(
                f"other users can change root's repository in {self._root}: give it to one of them"
            )
        if git.user is None:
            origins = git.records("config", "-z", "--list", "--show-origin", "--name-only")
            if controller_of({self._root / it[5:] for it in origins if it.startswith("file:")}):
                raise ActionRefusedError(f"another user can change git's settings for {self._root}")

    def _differences(self, current: str, saved: str) -> list[_Difference]:
        options = ("-r", "-z", "--no-renames", "--ignore-submodules=none")
        records = self._git.records("diff-tree", *options, current, saved, "--")
        if len(records) > 2 * MAX_PATHS:
            raise ActionRefusedError(f"over {MAX_PATHS:,} files of {self._root} differ")
        pairs = zip(records[::2], records[1::2], strict=True)
        found = [_Difference(name, *fields[1:].split()[:4]) for fields, name in pairs]
        staged = set(
            self._git.records("diff-index", "--cached", "-z", "--name-only", current, "--")
        )
        for it in found:
            if not {"", ".", "..", ".git"}.isdisjoint(it.name.lower().split("/")):
                raise ActionRefusedError(f"a commit of {self._root} has an invalid path")
            if it.name in staged:
                raise self._uncommitted_error(it)
        return found

    def _plan_files(self, differences: Sequence[_Difference], saved: str) -> None:
        git = self._git
        pids = all_pids()
        self._in_use = {path for it in pids for path in writable_files(it)}
        skipped = {it[2:] for it in git.records("ls-files", "-tz") if it[0] == "S"}
        wanted: list[_Difference] = []
        for it in differences:
            if it.name in skipped and not os.path.lexists(self._root / it.name):
                continue  # A sparse checkout leaves the file out.
            if it.saved_mode not in (_ABSENT, _SUBMODULE):
                wanted.append(it)
            elif it.mode not in (_ABSENT, _SUBMODULE):
                self._plan_removal(it)
        with tempfile.TemporaryDirectory(prefix="incident-commander-undo-") as temporary:
            if git.user:
                os.chown(temporary, git.user.uid, git.user.gid)
            index, files = f"{temporary}/index", Path(os.path.realpath(temporary), "files")
            names = b"".join(os.fsencode(it.name) + b"\0" for it in wanted)
            git.run("read-tree", "--no-sparse-checkout", saved, index=index)
            git.run(
                "checkout-index", f"--prefix={files}/", "-z", "--stdin", stdin=names, index=index
            )
            self._plan_emptied_directories(differences, wanted)
            for it in wanted:
                self._plan_file(it, files / it.name)

    def _plan_removal(self, difference: _Difference) -> None:
        path = self._root / difference.name
        found = self._plan.entry(path)
        self._require_committed(difference, found)
        self._add(path, found, MISSING)

    def _plan_emptied_directories(
        self, differences: Sequence[_Difference], wanted: Sequence[_Difference]
    ) -> None:
        every, needed = (
            {self._root / above for it in group for above in Path(it.name).parents[:-1]}
            for group in (differences, wanted)
        )
        removed = {it.path for it in self._plan.steps if it.after == MISSING}
        for directory in sorted(every - needed, reverse=True):
            found = self._plan.entry(directory)
            is_plain = found.kind is EntryKind.DIRECTORY and not directory.is_mount()
            if is_plain and all(str(it) in removed for it in directory.iterdir()):
                self._add(directory, found, MISSING)
                removed.add(str(directory))

    def _plan_file(self, difference: _Difference, source: Path) -> None:
        path, user = self._root / difference.name, self._git.user
        found, new = self._plan.entry(path), read_entry(source)
        if new.kind not in (EntryKind.FILE, EntryKind.LINK) or (user and new.uid != user.uid):
            raise ActionRefusedError(f"git did not produce the earlier version of {path}")
        if _is_lfs_pointer(source) and not _is_lfs_pointer(path):
            raise ActionRefusedError(f"git has only an LFS pointer for {path}: run git lfs install")
        if not found.has_content_of(new):
            self._require_committed(difference, found)
        parent = self._directory(path.parent)
        owner = found if found != MISSING else parent if os.geteuid() == 0 else new
        if new.kind is EntryKind.LINK:
            # A link of root would be trusted, although another user has chosen its target.
            self._add(path, found, replace(new, uid=owner.uid or new.uid, gid=owner.gid))
            return
        is_edit = found.kind is EntryKind.FILE
        mode = found.mode & 0o777 if is_edit else parent.mode & 0o664
        uid, gid = owner.uid, owner.gid
        earlier = None if is_edit else self._private.get(difference.name)
        if earlier and os.geteuid() == 0:
            mode, uid, gid = earlier
        elif earlier and earlier.uid == uid:
            mode = earlier.mode & (0o777 if earlier.gid == gid else 0o700)
        elif not is_edit and has_secret(difference.name, read_start(source)):
            # git does not record who could read the deleted file, but the service must still read it.
            service = self._observed if os.geteuid() == 0 and mode & 0o004 else None
            mode &= 0o660
            if service and service.uid != owner.uid and gid not in (service.gid, *service.groups):
                gid, mode = service.gid, mode & 0o600 | 0o040
        if not is_edit or difference.mode != difference.saved_mode:
            mode = (
                mode | (mode & 0o444) >> 2 if difference.saved_mode == _EXECUTABLE else mode & 0o666
            )
        attributes = found.attributes if is_edit else None
        if found.mode & 0o6000 or (user and CAPABILITIES in (attributes or ())):
            raise ActionRefusedError(
                f"{path} has privileges that the undo cannot give to other code"
            )
        access = {"uid": uid, "gid": gid, "mode": mode, "attributes": attributes}
        staged = self._plan.stage(source)
        if not staged.has_content_of(
            new
        ):  # Git's user can swap the file after its owner was checked.
            raise ActionRefusedError(f"git did not produce the earlier version of {path}")
        self._add(path, found, replace(staged, **access))

    def _directory(self, path: Path) -> Entry:
        """Return a directory, after planning to create it like its parent if it is missing."""
        found = self._plan.entry(path)
        if found == MISSING:
            found = replace(self._directory(path.parent), attributes=None)
            if os.geteuid() not in (0, found.uid):
                found = replace(found, uid=os.geteuid())
            self._add(path, MISSING, found)
        elif found.kind is not EntryKind.DIRECTORY:
            raise _untracked_error(path)
        return found

    def _plan_submodule(self, difference: _Difference) -> None:
        path = self._root / difference.name
        is_checked_out = read_entry(path / ".git") != MISSING
        if not is_checked_out and difference.mode == _SUBMODULE:
            return  # This machine does not use the submodule.
        if not is_checked_out or self._depth >= MAX_SUBMODULE_DEPTH:
            raise ActionRefusedError(f"the undo cannot check out the submodule {path}")
        inner = _Checkout(self._plan, path, self._observed, self._depth + 1)
        if self._git.user and not self._plan.may_replace(self._git.user, path / ".git"):
            raise ActionRefusedError(f"the submodule {path} belongs to another user")
        inner.move(difference.object_id, difference.saved_id, "")

    def _require_committed(self, difference: _Difference, found: Entry) -> None:
        """Refuse to replace anything but the version that the current commit has."""
        path = self._root / difference.name
        if found == MISSING:
            return
        if difference.mode in (_ABSENT, _SUBMODULE) or found.kind is EntryKind.DIRECTORY:
            raise _untracked_error(path)
        is_link = found.kind is EntryKind.LINK
        content = os.fsencode(found.content) if is_link else read_start(path)
        algorithm = "sha1" if len(difference.object_id) == 40 else "sha256"
        blob = b"blob %d\0%b" % (len(content), content)
        actual = hashlib.new(algorithm, blob, usedforsecurity=False).hexdigest()
        if not is_link and (actual != difference.object_id or path.lstat().st_size > len(content)):
            # The file is large, or git converts it, as for LFS or line endings.
            actual = os.fsdecode(self._git.run("hash-object", "--", difference.name)).strip()
        if actual != difference.object_id or (is_link and difference.mode != _LINK):
            raise self._uncommitted_error(difference)

    def _add(self, path: Path, before: Entry, after: Entry) -> None:
        if str(path) in self._in_use and not before.matches(after):
            raise ActionRefusedError(
                f"the undo would replace {path}, which a process is writing to"
            )
        user = self._git.user or controller_of([path.parent], self._observed)
        self._plan.add(PathStep(str(path), before, after, user))

    def _uncommitted_error(self, difference: _Difference) -> ActionRefusedError:
        return ActionRefusedError(
            f"the undo would overwrite uncommitted changes to {self._root / difference.name}"
        )


def _untracked_error(path: Path) -> ActionRefusedError:
    return ActionRefusedError(f"the undo would overwrite content in {path} that git does not track")


def _is_lfs_pointer(path: Path) -> bool:
    return read_start(path, len(_LFS_POINTER)) == _LFS_POINTER
