"""The interface of an observer, which reads the current state of some parts of services. No I/O."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping
from enum import IntEnum, StrEnum

import msgspec

from engine.core.types import ChangeKind
from engine.observe.changes.machine.permissions import PathUse
from engine.observe.checks.collector import CheckContext

MAX_CONTENT_BYTES = 1 << 20
"""A larger file is compared by its digest, and is neither shown nor restored."""


class ContentFormat(StrEnum):
    """How the content of a part is compared, and how much of it a diff may show."""

    TEXT = "text"
    """Lines of text, such as a configuration file. A diff masks the secrets in them."""
    VARIABLES = "variables"
    """Lines of the form ``NAME=value``. A diff masks the values that may be secret."""
    SECRET = "secret"  # noqa: S105 - The name of a format.
    """Content such as a private key or a binary file. A diff says only that it changed."""


class WriteAccess(IntEnum):
    """Whether a service can write one of its files."""

    NONE = 0
    SETTINGS = 1
    """It can, but people usually edit such a file, as with code or variables."""
    DATA = 2
    """It can, and any change may be its own."""


class ChangeOwner(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The tool that manages a workload and would undo a manual change to it."""

    tool: str
    """``helm``, ``argo-cd`` or ``flux``."""
    name: str
    """The name of the release, application or Kustomization."""
    namespace: str = ""
    repository: str = ""
    """The URL of the git repository, without credentials."""
    path: str = ""
    revision: str = ""
    previous: str = ""
    """The commit that was deployed before ``revision``, if it is known."""
    branch: str = ""
    """The branch, tag or commit that the tool follows. Empty or ``HEAD`` for the default branch."""


class Part(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The current state of one part of a service, such as its release or a configuration file.

    ``content`` and ``restore`` may contain secrets. They never leave the process that read them.
    """

    service: str
    kind: ChangeKind
    name: str
    """A name that stays the same when the content changes, such as a file's path or ``image``."""
    content: bytes
    """The state that is compared. It must not contain anything that changes by itself."""
    format: ContentFormat = ContentFormat.TEXT
    version: str = ""
    """A short name of this state for people, such as an image tag or a package's version."""
    author: str = ""
    """Who made the last change, if the system records it."""
    changed_ms: int = 0
    """When the last change was made, in Unix milliseconds, if the system records it."""
    is_loaded: bool = True
    """False if the service is known to still run with an earlier state, as before a reload."""
    restore: Mapping[str, str] = {}
    """What is needed besides ``content`` to restore this state. Empty if it cannot be restored."""
    is_read_only: bool = False
    """Whether this process lacks the permission to restore the part, so that no undo is offered."""
    undo_command: str = ""
    """The shell command with which a person returns to this state later, such as a downgrade."""
    owner: ChangeOwner | None = None
    details: str = ""
    """Lines on how this state differs from the known one, such as commits. They follow the diff."""
    reminder: str = ""
    """After an undo, one sentence on what a person must still correct for the undo to last."""
    has_migration: bool = False
    """Whether this release has migration files that the known one lacks."""
    is_restored_exactly: bool = False
    """Whether an undo can only return it to a known version, so that any other is somebody else's."""
    is_undo: bool = False
    """Whether the system records Incident Commander as the author of this state."""
    chosen_by: str = ""
    """The ids of the users other than root who chose the part's path. A fix has only their rights."""
    fingerprints: Mapping[str, str] = {}
    """By risk id, a value that an undo cannot change without approval, such as the lockfiles' digest."""
    replacement_risks: tuple[str, ...] = ()
    """The ids of the risks of replacing this state by any other (``engine.observe.changes.undo_risks``)."""
    use: PathUse | None = None
    """For a part that is the owner and mode of a path, its inode and the services that use it."""
    write_access: WriteAccess = WriteAccess.NONE
    restricting_includes: tuple[str, ...] = ()
    """The patterns by which this file includes others that have access rules."""

    @property
    def key(self) -> tuple[str, ChangeKind, str]:
        """The key that identifies the same part in successive readings."""
        return (self.service, self.kind, self.name)

    @property
    def is_reloadable(self) -> bool:
        """Whether a running service picks up this part without a restart."""
        return self.restore.get("activate") in ("reload", "none")


class PartsReading(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one run of an observer.

    A part that is missing from a reading has not changed: it may be unreadable, or its service may
    be down. A part that was deleted is listed in ``removed``.
    """

    parts: tuple[Part, ...] = ()
    """The parts that were read. A new one is a change only if ``changed_ms`` shows that it is new."""
    removed: tuple[tuple[str, ChangeKind, str], ...] = ()
    unreadable: tuple[str, ...] = ()
    """One sentence for each part that cannot be read, with the permission that is needed."""
    forgotten: tuple[tuple[str, ChangeKind, str], ...] = ()
    """The parts whose known state is dropped without a change. If they are in ``parts``, they start again."""
    is_complete: bool = False
    """Whether an observer of the machine has read its whole subject, which then counts as compared."""
    remedies: dict[str, str] = {}
    """What the user can do about some of the sentences in ``unreadable``."""
    groups: dict[str, str] = {}
    """By service, the project whose services are deployed together."""


class Observer(ABC):
    """A reader of one subject, such as the configuration files or the containers of all services.

    ``read`` is called in a thread, and never twice at the same time. It should cost almost nothing
    while nothing changes.
    """

    name: str
    """A unique name for people, such as ``configuration files``."""
    interval_s: float = 5.0
    """Time between readings. A reading is also taken at once when a service's processes change."""
    is_of_machine: bool = False
    """Whether the parts belong to the machine and not to a service. No undo of a service waits for them."""

    @abstractmethod
    def read(
        self, context: CheckContext, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> PartsReading:
        """Read the current parts. ``known`` has the last state of all parts, also after a restart.

        Raises:
            CheckUnavailableError: The subject cannot be read at all.
        """

    def resume(self, read_ms: int, services: Collection[str]) -> None:  # noqa: B027 - Optional.
        """Take note that ``services`` were last read at ``read_ms``, before this process started."""

    def close(self) -> None:  # noqa: B027 - Most observers hold nothing.
        """Release the observer's connections and files."""
