"""The check for a store that has stopped accepting writes. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.observe.checks.datastores.advice import (
    StoreView,
)
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.sql_text import verb_of
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

DEMOTION_NOTICE_MS = 900_000
"""How long a former primary is reported. After that, being a replica is its normal state."""
MAX_WRITERS = 1_000
"""Maximum number of roles and databases that are remembered as writing."""
_WRITE_VERBS = frozenset({"INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE"})

READ_ONLY = Check(
    id="datastore.read_only",
    title="A data store has become read-only",
    why="Every request that writes fails, while pages that only read still work.",
    condition="The finding is critical if a writable primary server, database or role becomes "
    "read-only. The finding is also critical if a primary has become a replica and "
    "rejects writes that clients still send. The finding is a warning if a primary has "
    "been read-only since monitoring began. The finding is also a warning for 15 minutes "
    "after a primary becomes a replica. A server that has always been a replica is not "
    "reported.",
    unit="",
    follows=("disk.full",),
)


class ReadOnlySetting(msgspec.Struct, frozen=True):
    """A setting that makes a server, a database or a role read-only."""

    name: str
    """For example ``default_transaction_read_only``."""
    database: str = ""
    role: str = ""
    is_for_owner: bool = False
    """Whether the setting applies to a role that owns a database, as an application's role does."""

    def covers(self, role: str, database: str) -> bool:
        return self.role in ("", role) and self.database in ("", database)


class WriteState(msgspec.Struct, frozen=True):
    """Whether a server accepts writes."""

    is_replica: bool = False
    settings: tuple[ReadOnlySetting, ...] = ()
    has_rejected_writes: bool = False
    """Whether the server's counter of rejected writes has risen recently."""


class WriteHistory:
    """A record of which parts of a server (the server itself, databases and roles) were writable earlier."""

    def __init__(self) -> None:
        self._primary_ms: int | None = None
        self._initial: set[ReadOnlySetting] | None = None
        self._users: set[tuple[str, str]] = set()
        self._writers: set[tuple[str, str]] = set()

    def findings(
        self, store: Store, state: WriteState, sessions: Sequence[Session], now_ms: int
    ) -> list[CheckFinding]:
        """Record a reading, and return a finding for each part that should be writable but is not."""
        current = set(state.settings)
        self._initial = current if self._initial is None else self._initial & current
        if state.is_replica:
            return self._demotion(store, state, sessions, now_ms)
        self._primary_ms = now_ms
        for it in sessions:
            if it.is_client and len(self._users) < MAX_WRITERS:
                self._users.add((it.user, it.database))
                if it.has_written or verb_of(it.statement) in _WRITE_VERBS:
                    self._writers.add((it.user, it.database))
        findings = [
            self._finding(store, it, sessions, it in self._initial) for it in state.settings
        ]
        return sorted(findings, key=lambda it: -it.severity)[:MAX_FINDINGS_PER_CHECK]

    def _finding(
        self, store: Store, setting: ReadOnlySetting, sessions: Sequence[Session], is_old: bool
    ) -> CheckFinding:
        known = self._users if setting.is_for_owner or not setting.role else self._writers
        about, subject = store.server, store.service
        if setting.role or setting.database:
            about = CheckedObject(
                "role" if setting.role else "database", setting.role or setting.database
            )
            subject = f"The {about.kind} {about.name} of {store.service}"
        if about != store.server and not any(setting.covers(*it) for it in known):
            severity = FindingSeverity.INFO
        else:
            severity = FindingSeverity.WARNING if is_old else FindingSeverity.CRITICAL
        return store.finding(
            READ_ONLY,
            severity,
            f"{subject} is read-only because {setting.name} is on.",
            about=about,
            command=store.command(
                *store.advice.read_only(setting.name, is_global=about == store.server)
            ),
            affected=(it.service for it in sessions if setting.covers(it.user, it.database)),
        )

    def _demotion(
        self, store: Store, state: WriteState, sessions: Sequence[Session], now_ms: int
    ) -> list[CheckFinding]:
        if self._primary_ms is None:
            return []
        writers = [it for it in sessions if it.is_client and verb_of(it.statement) in _WRITE_VERBS]
        is_failing = state.has_rejected_writes or bool(writers)
        if not is_failing and now_ms - self._primary_ms > DEMOTION_NOTICE_MS:
            return []
        return [
            store.finding(
                READ_ONLY,
                FindingSeverity.CRITICAL if is_failing else FindingSeverity.WARNING,
                f"{store.service} was a primary and is now a read-only replica"
                + (", but clients still send writes to it." if is_failing else "."),
                command=store.show(StoreView.ROLE),
                affected=(it.service for it in writers),
            )
        ]
