"""The steps of an undo on this machine, as its journal stores them. No I/O.

Each step names the state before and after it, so it can be repeated and reversed at any time.
"""

from enum import StrEnum

import msgspec

from engine.observe.host.users import User


class EntryKind(StrEnum):
    """The type of a directory entry."""

    MISSING = "missing"
    FILE = "file"
    LINK = "link"
    DIRECTORY = "directory"


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state of one path."""

    kind: EntryKind = EntryKind.MISSING
    content: str = ""
    """The SHA-256 of a file, or the target of a link."""
    uid: int = 0
    gid: int = 0
    mode: int = 0
    attributes: dict[str, str] | None = None
    """The extended attributes. None for those that a new entry inherits from its directory."""
    copy: str = ""
    """The private file that has the content."""

    def has_content_of(self, other: Entry) -> bool:
        """Check whether two entries have the same type and content."""
        return (self.kind, self.content) == (other.kind, other.content)

    def matches(self, other: Entry) -> bool:
        """Check whether two entries have the same content and, if they are files, owner and mode."""
        has_access = (self.uid, self.gid, self.mode) == (other.uid, other.gid, other.mode)
        return self.has_content_of(other) and (has_access or self.kind is not EntryKind.FILE)


MISSING = Entry()


class PathStep(msgspec.Struct, frozen=True, tag="path", omit_defaults=True):
    """The replacement of one path, which leads through no symbolic link."""

    path: str
    before: Entry
    after: Entry
    user: User | None = None
    """The user who makes the change. None for this process."""
    in_place: bool = False
    """Whether the file must keep its inode, as for a hard link or a mount."""


class HeadStep(msgspec.Struct, frozen=True, tag="head"):
    """The move of a checkout's index and head, each given as a commit and a branch."""

    path: str
    before: tuple[str, str]
    after: tuple[str, str]
    observed: User | None


Step = PathStep | HeadStep


def reversal_of(step: Step) -> Step:
    """Return the step that takes ``step`` back."""
    return msgspec.structs.replace(step, before=step.after, after=step.before)
