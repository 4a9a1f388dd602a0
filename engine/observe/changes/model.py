"""The types of the change log. None of them contains a secret. No I/O."""

from enum import StrEnum

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.limitation import Limitation
from engine.core.types import (
    ChangeDeclared,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    Figure,
)
from engine.observe.changes.data_settings import NamedDatabase
from engine.observe.changes.machine.permissions import PathAccess, PermissionChange
from engine.observe.changes.observer import ChangeOwner

SHORT_ID_CHARS = 8
ROUTE_DIGEST_CHARS = 16
MAX_REPORTED_CHANGES = 192
MAX_UNREADABLE = 64
"""These two limits keep a machine's report well within one message on the bus."""


def change_id(record: ChangeObserved | ChangeDeclared) -> Digest:
    """Return the id by which the ledger and the change log refer to a change.

    The id leaves out the risks, which ledgers before format 5 do not store.
    """
    if isinstance(record, ChangeObserved) and record.undo_risks:
        record = msgspec.structs.replace(record, undo_risks=())
    return digest_of("change", encode(record))


def route_digest(route: str) -> str:
    """Return the value of ``Figure.about`` for a route, whose name must not enter the ledger."""
    return digest_of("route", route.encode()).hex()[:ROUTE_DIGEST_CHARS]


class UndoStep(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What the actuator does to a file, link or checkout to undo one change, with secrets masked."""

    text: str
    check: str = ""
    """The command that validates the restored file."""
    is_reloadable: bool = False
    """Whether a reload activates the restored part. Otherwise the service needs a restart."""
    is_in_place: bool = False
    """Whether the change wrote into the running release, as a pull does."""


class Change(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One entry of the change log."""

    record: ChangeObserved | ChangeDeclared
    """The part of the entry that the ledger stores: the service, the kind and the time."""
    name: str
    """The changed object for people, such as a file's path. It is untrusted text."""
    summary: str
    """One short sentence, such as "The image changed from shop:41 to shop:42"."""
    old_version: str = ""
    new_version: str = ""
    author: str = ""
    diff: str = ""
    """A unified diff with masked secrets. Reports for agents omit it."""
    loaded_ms: int = 0
    """When the service began to use the change, in Unix milliseconds. 0 until it has."""
    is_restorable: bool = True
    """False if the state before the change is saved but cannot be restored, as without write access."""
    undo_command: str = ""
    """The shell command with which a person undoes the change, if one is known."""
    reminder: str = ""
    """For an undo, one sentence on what a person must still correct for the undo to last."""
    owner: ChangeOwner | None = None
    node: str = ""
    undo_step: UndoStep | None = None
    """None if an orchestrator restores the part, or if the part cannot be restored."""
    permissions: PermissionChange | None = None
    """Set if the change is one of a path's owner or mode."""
    is_version_change: bool | None = None
    """Whether ``summary`` reports only the two versions. None if the change has no versions."""
    group: str = ""
    """The service's project, as in ``ServiceState``."""

    @property
    def id(self) -> Digest:
        """The change's id in the ledger."""
        return change_id(self.record)

    @property
    def short_id(self) -> str:
        """The start of the id, which people type."""
        return self.id.hex()[:SHORT_ID_CHARS]


class JudgedChange(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An entry of the change log with the verdict on which the agents have agreed."""

    change: Change
    verdict: ChangeVerdict | None = None
    """None while the agents are still comparing."""
    reason: str = ""
    figures: tuple[Figure, ...] = ()
    routes: dict[str, str] = {}
    """The name of each route that ``figures`` refer to by digest."""
    judged_ms: int = 0
    reverted_ms: int = 0
    """When Incident Commander undid the change, or 0."""
    is_rollback: bool = False
    """Whether a rollback by the agents made the change. Its record in the ledger does not say so."""


class Period(msgspec.Struct, frozen=True, array_like=True):
    """The requests for one route, or for a whole service, between two times."""

    from_ms: int = 0
    to_ms: int = 0
    requests: int = 0
    failed: int = 0
    unanswered: int = 0
    """The failed requests that the application did not answer, such as those with HTTP 502."""
    timed: int = 0
    """The requests whose duration is known."""
    slow: int = 0
    """The timed requests that took several times as long as was usual before the change."""
    duration_ms: int = 0
    rejected: int = 0
    """Further requests, not in ``requests``, that got a 4xx response."""


class RouteReadings(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The users' requests for one route, or for a whole service, around a change."""

    route: str = ""
    """The route's name, such as ``GET /issues/:id``. Empty for all requests of the service."""
    before: Period = Period()
    just_before: Period = Period()
    """The last seconds before the change. They show failures that had already begun."""
    served_per_min: int = 0
    """How many requests succeeded in the minute before the change."""
    after: tuple[Period, ...] = ()
    """The periods with requests since the deployment's own restart, oldest first."""


class Resource(StrEnum):
    """What a service can leak."""

    MEMORY = "memory"
    """In KiB, of the largest replica."""
    FILES = "files"
    """Open files and sockets, of the largest replica."""
    TASKS = "tasks"
    """Processes and threads, of the largest replica."""


class UsageTrend(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A service's use of one ``Resource`` while the service was in one state."""

    peak: int = msgspec.field(default=0, name="peak_kib")
    span_ms: int = 0
    """How long the usage was measured."""
    growth: int = msgspec.field(default=0, name="growth_kib")
    """The largest steady growth within the life of one process."""
    growth_ms: int = 0
    """How long that growth lasted."""
    is_growing: bool = False

    @property
    def per_min(self) -> int:
        """The rate of the steady growth."""
        return round(self.per_ms * 60_000)

    @property
    def per_ms(self) -> float:
        return self.growth / max(1, self.growth_ms)


class ChangeReadings(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a machine has measured before and after a deployment. The agents judge its changes by it.

    A deployment consists of the changes to one service that took effect together.
    """

    change: Digest
    """The id of the deployment's main change, which is blamed if the deployment is unhealthy."""
    others: tuple[Digest, ...] = ()
    """The ids of the deployment's other changes. They get the same verdict."""
    service: str = ""
    started_ms: int = 0
    """When the deployment began to affect the service."""
    settled_ms: int = 0
    """When the deployment's own restart ended. The new processes may still have been loading."""
    until_ms: int = 0
    """The end of the readings: the present, or the start of the next deployment."""
    is_superseded: bool = False
    routes: tuple[RouteReadings, ...] = ()
    """All requests of the service, followed by the routes that matter most for the verdict."""
    restarts_before: int = 0
    restarts: int = 0
    """How often a process of the service ended after the deployment's own restart."""
    first_run_ms: int = 0
    """How long the service ran until the first of these restarts."""
    down_ms: int = 0
    """How long the service has had no process, or 0 if it has one."""
    was_down: bool = False
    """Whether the service was down or kept restarting before the deployment."""
    memory_before: UsageTrend = UsageTrend()
    memory_after: UsageTrend = UsageTrend()
    handles: dict[Resource, tuple[UsageTrend, UsageTrend]] = {}
    """The trends of the other resources before and after the deployment."""

    @property
    def usage(self) -> dict[Resource, tuple[UsageTrend, UsageTrend]]:
        """The trends of all resources before and after the deployment."""
        return {Resource.MEMORY: (self.memory_before, self.memory_after), **self.handles}

    @property
    def changes(self) -> tuple[Digest, ...]:
        """The ids of all changes of the deployment."""
        return (self.change, *self.others)

    @property
    def route_names(self) -> dict[str, str]:
        """The name of each route by its digest, as ``JudgedChange.routes`` has them."""
        return {route_digest(it.route): it.route for it in self.routes if it.route}


class EarlierSecrets(msgspec.Struct, frozen=True, array_like=True):
    """The names of the variables and files whose secrets get an earlier value if ``state`` is restored."""

    state: Digest
    names: tuple[str, ...]


class StateRisks(msgspec.Struct, frozen=True, array_like=True):
    """The ids of the risks of restoring ``state``."""

    state: Digest
    risks: tuple[str, ...]


class ServiceState(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The digests of a service's current state and of the saved states that can be restored."""

    service: str
    current: Digest
    restorable: tuple[Digest, ...] = ()
    before_migration: tuple[Digest, ...] = ()
    """The restorable states that a schema change separates from the current one."""
    has_release: bool = False
    """Whether an observer reads the service's release."""
    owner: ChangeOwner | None = None
    """The tool that deploys the service, if any other way of rolling it back would not last."""
    since_ms: int = 0
    """When the service was first read, in Unix milliseconds, or 0 if that is not known."""
    earlier_secrets: tuple[EarlierSecrets, ...] = ()
    risks: tuple[StateRisks, ...] = ()
    compared: tuple[ChangeKind, ...] = ()
    """The kinds of which the service has parts."""
    group: str = ""
    """The project whose services are deployed together with this one, if there is one."""
    database: NamedDatabase = NamedDatabase.NONE

    def risks_of(self, state: Digest) -> tuple[str, ...]:
        """Return the ids of the risks for which restoring ``state`` needs approval."""
        return next((it.risks for it in self.risks if it.state == state), ())

    def secrets_restored_by(self, state: Digest) -> tuple[str, ...]:
        """Return the names of the variables and files to which ``state`` would give an earlier secret."""
        return next((it.names for it in self.earlier_secrets if it.state == state), ())


class ChangeReport(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The recent changes of all services on one machine."""

    at_ms: int
    changes: tuple[Change, ...] = ()
    """The newest changes of each service, oldest first."""
    readings: tuple[ChangeReadings, ...] = ()
    states: tuple[ServiceState, ...] = ()
    unreadable: tuple[str, ...] = ()
    """One sentence for each thing whose changes cannot be seen."""
    node: str = ""
    """The node's name. Empty for the engine's own machine."""
    compared: dict[str, int] = {}
    """The subjects of the machine that are compared, such as its mounts, each with since when."""
    paths: dict[str, PathAccess] = {}
    """The current state of each path whose owner or mode is the subject of one of ``changes``."""
    scanned_after_exit: tuple[str, ...] = ()
    """The services without a process for which all changes up to the exit have been read."""
    limitations: tuple[Limitation, ...] = ()
    """The parts of each sentence in ``unreadable``."""
