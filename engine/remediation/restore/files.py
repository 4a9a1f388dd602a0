"""Restores configuration files and release links, without overwriting an edit that it did not expect."""

import hashlib
import json
import os
import shutil
from abc import ABC, abstractmethod
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from engine.observe.changes.ini_sections import replace_section
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import user_name
from engine.observe.host.as_user import is_other, may_change
from engine.observe.host.attributes import CAPABILITIES, SELINUX_LABEL
from engine.observe.host.processes import proc_path
from engine.observe.host.users import controller_of, parse_user, parse_users
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.entries import edited_error, read_start
from engine.remediation.restore.journal import apply_steps, reverse_steps
from engine.remediation.restore.plan import UndoPlan
from engine.remediation.restore.steps import MISSING, Entry, EntryKind, PathStep, Step

MAX_KEPT_UNDOS = 64
"""The replaced files of this many undos are kept."""


class PathRestore(ABC):
    """The restoration of one part. It joins the plan of an undo, or runs by itself without a journal."""

    _steps: Sequence[Step] = ()

    @abstractmethod
    def plan(self, plan: UndoPlan) -> str:
        """Add the steps to ``plan``, and say what they do.

        Raises:
            ActionRefusedError: The part cannot be restored safely.
        """

    def dry_run(self) -> str:
        """Check that the part can be restored, and say what would happen."""
        return self.plan(UndoPlan())

    def apply(self, copies: Path) -> None:
        """Copy what is replaced into the private directory ``copies``, and restore the saved part."""
        self.plan(plan := UndoPlan(copies))
        self._steps = plan.steps
        apply_steps(self._steps)

    def reverse(self) -> None:
        """Put back the version that ``apply`` replaced."""
        if failed := reverse_steps(self._steps):
            raise OSError(f"{failed[0]} could not be put back")


class FileRestore(PathRestore):
    """The restoration of one file, and of the symbolic link through which the service reads it."""

    def __init__(self, change: PartChange) -> None:
        self._change = change
        self._restore = change.part.restore
        self._path = Path(self._restore["file" if change.saved else "created"])

    def plan(self, plan: UndoPlan) -> str:
        saved = self._change.saved
        if saved is None:
            self._replace_current(plan, plan.resolve(self._path), MISSING)
            return f"remove {self._path}, which is new"
        self._plan_file(plan, saved)
        if "symlink" in self._restore:
            link = plan.resolve(Path(self._restore["symlink"]))
            found = plan.entry(link)
            owner = found if found.kind is EntryKind.LINK else plan.entry(link.parent)
            wanted = Entry(EntryKind.LINK, self._restore["symlink_target"], owner.uid, owner.gid)
            self._replace_current(plan, link, wanted)
        return f"restore {self._path}"

    def _plan_file(self, plan: UndoPlan, saved: Part) -> None:
        # Only a known release link is followed.
        path = plan.resolve(self._path) if "real_path" in self._restore else self._path
        if plan.entry(path.parent).kind is not EntryKind.DIRECTORY:
            raise ActionRefusedError(
                f"{path.parent} no longer exists as a directory: create it again"
            )
        found, current = plan.entry(path), self._change.current
        wanted = with_saved_access(plan.stage(saved.content), saved, found)
        if found.matches(wanted):
            return
        # After a symlink was repointed, its earlier target may be gone.
        may_be_missing = current is None or current.restore["file"] != self._restore["file"]
        if found == MISSING:
            is_expected = may_be_missing and str(path) == self._restore.get("real_path", str(path))
        else:
            is_expected = self._is_current(found)
        if not is_expected:
            raise edited_error(self._path)
        step = permitted_step(self._change, path, found, wanted)
        in_place = found.kind is EntryKind.FILE and (
            "in_place" in self._restore
            or path.lstat().st_nlink > 1
            or not (_may_own(wanted) and plan.may_replace(step.user, path))
        )
        plan.add(replace(step, in_place=in_place))

    def _replace_current(self, plan: UndoPlan, path: Path, wanted: Entry) -> None:
        found = plan.entry(path)
        if not found.matches(wanted):
            if found != MISSING and not self._is_current(found):
                raise edited_error(path)
            plan.add(permitted_step(self._change, path, found, wanted))

    def _is_current(self, found: Entry) -> bool:
        current = self._change.current
        if found.kind is EntryKind.LINK:
            # A link to a missing file was recorded as a removal.
            return current is None or found.content == current.restore.get("symlink_target")
        return current is not None and found.content == hashlib.sha256(current.content).hexdigest()


def section_change(change: PartChange) -> PartChange:
    """Convert the change of a supervisord program's section to a change of the file that contains it."""
    if change.current is None or change.saved is None:
        raise ActionRefusedError(f"{change.part.name} was added or removed")
    restore = {**change.current.restore, "file": change.current.restore["section_file"]}
    content = read_start(Path(restore["file"]))
    text = content.decode(errors="surrogateescape")
    saved = replace_section(
        text, restore["section"], change.saved.content.decode(errors="surrogateescape")
    )
    whole = replace(change.current, content=content, restore=restore)
    return PartChange(whole, replace(whole, content=saved.encode(errors="surrogateescape")))


class LinkRestore(PathRestore):
    """The repointing of a release link."""

    def __init__(self, change: PartChange) -> None:
        if change.current is None or change.saved is None:
            raise ActionRefusedError(f"the release link {change.part.name} was added or removed")
        self._link = Path(change.saved.restore["link"])
        self._current = Path(change.current.restore["target"])
        self._saved = Path(change.saved.restore["target"])
        self._change = change

    def plan(self, plan: UndoPlan) -> str:
        if not (self._link.parent / self._saved).exists():
            raise ActionRefusedError(f"{self._saved} no longer exists: deploy that release again")
        link = plan.resolve(self._link)
        found = plan.entry(link)
        if found.kind is not EntryKind.LINK or Path(found.content) not in (
            self._current,
            self._saved,
        ):
            raise edited_error(self._link)
        if Path(found.content) != self._saved:
            plan.add(
                permitted_step(self._change, link, found, replace(found, content=str(self._saved)))
            )
        return f"point {self._link} to {self._saved}"


def directory_for_copies(root: Path, action_id: str) -> Path:
    """Return a private directory for the files that one undo replaces, and delete the oldest ones."""
    root.mkdir(mode=0o700, exist_ok=True)
    for old in sorted(root.iterdir(), key=lambda it: -it.stat().st_mtime)[MAX_KEPT_UNDOS - 1 :]:
        shutil.rmtree(old, ignore_errors=True)
    return root / action_id


def require_permitted(change: PartChange, path: Path) -> None:
    """Refuse to change a path for a user who chose it but cannot change it."""
    for user in set(parse_users(" ".join(it.chosen_by for it in change if it))):
        if is_other(user) and not may_change(user, str(path)):
            raise ActionRefusedError(f"{user_name(user.uid)} chose {path}, but may not change it")


def permitted_step(change: PartChange, path: Path, before: Entry, after: Entry) -> PathStep:
    """Return a step that the user who controls the path's directory makes."""
    require_permitted(change, path)
    observed = parse_user((change.current or change.part).restore.get("user", ""))
    return PathStep(str(path), before, after, controller_of([path.parent], observed))


def with_saved_access(entry: Entry, saved: Part, found: Entry) -> Entry:
    """Give an entry the saved owner and mode, and the extended attributes of both versions.

    The current attributes take precedence, except for those that belong to the saved content.
    """
    uid, gid, mode = _access_of(saved)
    then: dict[str, str] = json.loads(saved.restore.get("attributes", "{}"))
    now = {name: it for name, it in (found.attributes or {}).items() if name != CAPABILITIES}
    label = {name: it for name, it in then.items() if name == SELINUX_LABEL}
    return replace(entry, uid=uid, gid=gid, mode=mode, attributes=then | now | label)


def _may_own(entry: Entry) -> bool:
    is_own = entry.uid == os.geteuid() and entry.gid in (os.getegid(), *os.getgroups())
    return is_own or os.geteuid() == 0


def _access_of(part: Part) -> tuple[int, int, int]:
    """Return the saved owner, group and permission bits of a file."""
    return int(part.restore["uid"]), int(part.restore["gid"]), int(part.restore["mode"], 8) & 0o777


@contextmanager
def open_directory(path: Path) -> Generator[int]:
    """Open a directory, and refuse it if its path leads through a symlink."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if Path(proc_path("self", f"fd/{descriptor}")).readlink() != path:
            raise ActionRefusedError(f"{path} leads through a symlink, so no file is created there")
        yield descriptor
    finally:
        os.close(descriptor)
