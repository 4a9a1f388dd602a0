"""The form in which commands, notifications, UI clients and JSON output present a change. No I/O."""

import re
from collections import Counter

import msgspec
from msgspec.structs import replace

PENDING = "pending"
"""The ``verdict`` of a change that the agents have not judged yet."""
MAX_PATH_CHARS = 44
MAX_KEPT_PARTS = 16
"""A path stays whole if this many of its last parts do not distinguish it. This limits the work."""
_PATH = re.compile(r"(?<!\S)(?:/[^\s/]+){3,}")
_TEMPORARY = re.compile(r"(?:/private)?/(?:tmp|var/tmp|var/folders)/")
SHORT_ID_CHARS = 8
UNHEALTHY_CHECK = "change.unhealthy"
"""The ``check`` of the warning about an unhealthy change."""


class ShownOwner(msgspec.Struct, frozen=True, kw_only=True):
    """The tool that manages a workload and would undo a manual change to it."""

    tool: str
    """``helm``, ``argo-cd`` or ``flux``."""
    name: str = ""
    namespace: str = ""
    repository: str = ""
    path: str = ""
    revision: str = ""
    previous: str = ""
    branch: str = ""


class ShownFigure(msgspec.Struct, frozen=True, kw_only=True):
    """One comparison of a service before and after a change."""

    metric: str
    """What was compared. The name ends in its unit, as in ``errors_permille``."""
    route: str = ""
    """Empty for the whole service."""
    before: int
    after: int
    samples: int = 0


class ShownChange(msgspec.Struct, frozen=True, kw_only=True):
    """One change with its verdict. Its texts are untrusted, and its times are Unix milliseconds."""

    id: str
    """The change's id in the ledger, in hexadecimal."""
    service: str
    kind: str
    at_ms: int
    verdict: str = PENDING
    """``pending``, ``healthy``, ``unhealthy`` or ``inconclusive``."""
    name: str = ""
    """The changed object, such as a file's path."""
    summary: str = ""
    old_version: str = ""
    new_version: str = ""
    author: str = ""
    node: str = ""
    loaded_ms: int = 0
    """When the service began to use the change, or 0."""
    reason: str = ""
    """The id of the rule that decided the verdict."""
    verdict_text: str = ""
    """The verdict, its reason and its figures, with one sentence on each line."""
    figures: tuple[ShownFigure, ...] = ()
    judged_ms: int = 0
    reverted_ms: int = 0
    """When Incident Commander undid the change, or 0."""
    is_undo: bool = False
    """Whether Incident Commander made this change, to undo another one."""
    can_undo: bool = False
    """Whether the changed part is one that Incident Commander can restore."""
    undo_command: str = ""
    """The shell command with which a person undoes the change, if one is known."""
    reminder: str = ""
    """For an undo, one sentence on what a person must still correct for the undo to last."""
    owner: ShownOwner | None = None
    diff: str = ""
    """A unified diff with masked secrets. An LLM receives it only through the investigation tools."""
    shared_name: str = ""
    """The name that the service shares with its instances on other nodes, if it has any."""
    reverses: str = ""
    """In an incident's list, the id of the earlier change that somebody took back with this one."""
    is_version_change: bool | None = None
    """Whether ``summary`` reports only the two versions. Null if the change has no versions."""
    group: str = ""
    """The project whose services are deployed together with this one, if there is one."""

    @property
    def label(self) -> str:
        """The service's name for people, such as ``shop on app1``."""
        return (
            f"{self.shared_name} on {self.node or 'engine'}" if self.shared_name else self.service
        )

    @property
    def command_name(self) -> str:
        """The service's name in a command, such as ``shop-app1``."""
        return f"{self.shared_name}-{self.node or 'engine'}" if self.shared_name else self.service

    @property
    def short_id(self) -> str:
        """The start of the id, which people type."""
        return self.id[:SHORT_ID_CHARS]

    @property
    def live_ms(self) -> int:
        """When the change was loaded or, if that is not known, when it was made."""
        return max(self.at_ms, self.loaded_ms)


def change_as_of(change: ShownChange, at_ms: int) -> ShownChange:
    """Return ``change`` without a verdict or an undo that came after ``at_ms``, for a replay."""
    if change.judged_ms > at_ms:
        change = replace(
            change, verdict=PENDING, reason="", verdict_text="", figures=(), judged_ms=0
        )
    return replace(change, reverted_ms=0) if change.reverted_ms > at_ms else change


class ChangeHistory(msgspec.Struct, frozen=True, kw_only=True):
    """A part of the change log, and what the log cannot know."""

    changes: tuple[ShownChange, ...] = ()
    """Newest first, each with only the first few changed lines of its diff."""
    observed_ms: dict[str, int] = {}
    """By service, since when its changes are observed. A missing service is not observed."""
    unreadable: tuple[str, ...] = ()
    """One sentence for each thing whose changes cannot be seen."""
    compared: dict[str, tuple[str, ...]] = {}
    """By service, the kinds of change that are observed."""
    host_compared: dict[str, dict[str, int]] = {}
    """By node, the subjects of the machine that are observed, each with since when."""
    comparisons: dict[tuple[str, str], str] = {}
    """By open incident and instance, how the instance differs from a healthy one."""
    groups: dict[str, str] = {}
    """The project of each service that has one."""


class WhatChanged(msgspec.Struct, frozen=True, kw_only=True):
    """An incident's answer to the question "what changed?"."""

    blamed: tuple[ShownChange, ...] = ()
    """The changes that the agents hold responsible for the incident, the main change first."""
    others: tuple[ShownChange, ...] = ()
    """Other recent changes of the affected services and their dependencies, newest first."""
    omitted: int = 0
    """The number of further changes that ``others`` leaves out."""
    quiet_ms: int = 0
    """If no change is listed, for how long before the incident none was seen. Otherwise 0."""
    unseen: tuple[str, ...] = ()
    """One sentence for each affected service or thing whose changes cannot be seen."""
    unrelated: int = 0
    """If no change is listed, the number of changes of other services in the same time."""
    reminders: tuple[str, ...] = ()
    """What a person must still correct for the incident's undo to last, such as a Compose file."""
    compared: tuple[str, ...] = ()
    """If no change is listed, what was compared during ``quiet_ms``, such as ``firewall rules``."""
    comparison: str = ""
    """How the instance that has the cause differs from a healthy one. Empty if there is none."""
    excluded: tuple[str, ...] = ()
    """The services of projects that the affected services do not need. Their changes are not listed."""


def is_temporary_path(path: str) -> bool:
    """Check whether ``path`` is in a temporary directory, where it tells a reader nothing."""
    return _TEMPORARY.match(path) is not None


def with_short_paths(text: str, max_chars: int = MAX_PATH_CHARS) -> str:
    """Drop the first directories of each path in ``text`` that is longer than ``max_chars``.

    The file and its directory are always kept, as in ``…/cart/current``, and so is what
    distinguishes a path from the others in ``text``.
    """
    tails = {path: _tails(path) for path in _PATH.findall(text)}
    uses = Counter(tail for found in tails.values() for tail in found)

    def shortened(found: re.Match[str]) -> str:
        forms = [found[0], *(it for it in tails[found[0]] if uses[it] == 1)]
        return next((it for it in forms if len(it) <= max_chars), forms[-1])

    return _PATH.sub(shortened, text)


def _tails(path: str) -> list[str]:
    """Return the shortened forms of ``path``, the longest first."""
    parts = path.split("/")[2:][-MAX_KEPT_PARTS:]
    return [f"…/{'/'.join(parts[first:])}" for first in range(len(parts) - 1)]
