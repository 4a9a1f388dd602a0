"""A description of one data store, with helpers that build its findings. No I/O."""

import shlex
from collections.abc import Iterable

import msgspec

from engine.observe.checks.datastores.advice import (
    STORE_ADVICE,
    StoreAdvice,
    StoreReading,
    StoreView,
    permission_for,
)
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    FindingSeverity,
    SessionTarget,
)
from engine.observe.checks.wording import MAX_DETAILS

SQL_PERMISSION = permission_for(StoreReading.SESSIONS)
UNSAVED = Check(
    id="redis.unsaved",
    title="A restart of Redis could lose data",
    why="The approval of a restart warns of the loss, and a running Redis is not restarted automatically.",
    condition="The finding is informational if a primary holds keys that have changed since its last "
    "snapshot, and has no working append-only file.",
    unit="changes",
    permission="permission to run the Redis command INFO",
)


class Store(msgspec.Struct, frozen=True):
    """One data store server."""

    service: str
    type: StoreType
    client: tuple[str, ...] = ()
    """The command with which an administrator starts the store's own client."""
    is_rds: bool = False
    """Whether this is MySQL on Amazon RDS, where only a stored procedure ends other users' sessions."""

    @property
    def server(self) -> CheckedObject:
        """The ``CheckedObject`` to use in a finding about the whole server."""
        return CheckedObject("server", self.service)

    @property
    def advice(self) -> StoreAdvice:
        """The commands of this kind of store."""
        return STORE_ADVICE.of(self.type) or StoreAdvice()

    def show(self, view: StoreView) -> str:
        """Return the shell command that shows ``view``."""
        return self.command(*self.advice.views.get(view, ()))

    def command(self, *words: str) -> str:
        """Return the shell command that runs the store's client with further arguments."""
        return shlex.join((*self.client, *words))

    def sql(self, postgres: str, mysql: str = "") -> str:
        """Return the shell command that runs the statement in this store's dialect."""
        if self.type is StoreType.POSTGRES:
            return self.command("-c", postgres)
        return self.command("-e", mysql)

    def finding(
        self,
        check: Check,
        severity: FindingSeverity,
        summary: str,
        *,
        about: CheckedObject | None = None,
        command: str = "",
        value: int = 0,
        limit: int = 0,
        affected: Iterable[str] = (),
        details: Iterable[str] = (),
        session: SessionTarget | None = None,
        address: str = "",
        past_summary: str = "",
    ) -> CheckFinding:
        """Return a finding of this store. By default it is about the whole server."""
        return CheckFinding(
            check=check.id,
            severity=severity,
            object=about or self.server,
            summary=summary,
            next_command=command,
            service=self.service,
            affected=tuple(sorted(set(affected) - {"", self.service})),
            value=value,
            limit=limit,
            details=tuple(details)[:MAX_DETAILS],
            session=session,
            address=address,
            past_summary=past_summary,
        )
