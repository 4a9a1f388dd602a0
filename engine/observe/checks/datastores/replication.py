"""The checks of replication. No I/O."""

from collections.abc import Callable, Sequence

import msgspec

from engine.core.integrations import ExtensionPoint
from engine.core.quantities import format_duration, pluralize
from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import (
    StoreReading,
    StoreView,
    permission_for,
)
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

SETTLE_MS = 60_000
"""How long a replication problem must last. A restart of the other server takes less."""
MAX_LAG_MS = 300_000
COMMIT_WAIT_MS = 10_000

REPLICATION = Check(
    id="datastore.replication",
    title="Replication has stopped or lags behind",
    why="The replica serves old data, and a failover to it would lose recent writes.",
    condition="The finding is a warning if replication has been stopped for 1 minute, or a "
    "replica's lag has stayed above 5 minutes for 1 minute. The finding is critical if "
    "commits have waited 10 s for a synchronous replica. For a PostgreSQL replica, a paused replay "
    "counts as stopped, and the finding is critical if applications read old data from the replica "
    "while its primary is up.",
    unit="milliseconds",
    permission=permission_for(StoreReading.REPLICATION),
    fault=FaultKind.HANG,
)
PRIMARY_LOST = Check(
    id="postgres.primary_lost",
    title="A replica cannot reach its primary",
    why="The replica serves old data. If the primary is lost, a person must decide on a failover.",
    condition="The finding is informational as soon as the primary accepts no connection from the "
    "replica's host, and a warning after 1 minute. It has the command that promotes the replica, "
    "and is added to the notifications of an incident about the primary or its host.",
    unit="",
    permission="the PostgreSQL role pg_monitor",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.UNREACHABLE,
    opens_incident=False,
)


class ReplicationLink(msgspec.Struct, frozen=True):
    """One replication connection, as either of its ends reports it."""

    replica: str
    lag_ms: int = 0
    """The lag beyond any configured delay."""
    stopped: str = ""
    """Why replication does not run. Empty if it runs."""


class ReplicationState(msgspec.Struct, frozen=True):
    """The replication of one server."""

    links: tuple[ReplicationLink, ...] = ()
    inactive_slots: tuple[tuple[str, int], ...] = ()
    """The name and the retained bytes of each slot without a consumer."""
    unarchived: str = ""
    """The WAL file that cannot be archived, if there is one."""
    archive_failures: int = 0


RETENTION = ExtensionPoint[Callable[[Store, ReplicationState], list[CheckFinding]]]("retention")
"""The findings about the logs that one kind of store retains for its replicas and archives."""


def replication_findings(store: Store, state: ReplicationState) -> list[CheckFinding]:
    """Return findings for replication, slot and archiving problems. The caller delays them by ``SETTLE_MS``."""
    findings = [
        store.finding(
            REPLICATION,
            FindingSeverity.WARNING,
            f"Replication to {it.replica} has stopped: {it.stopped}."
            if it.stopped
            else f"The replica {it.replica} is {format_duration(it.lag_ms)} behind its primary.",
            about=CheckedObject("replica", it.replica),
            command=store.show(
                StoreView.UPSTREAM if it.replica == store.service else StoreView.REPLICAS
            ),
            value=it.lag_ms,
            limit=MAX_LAG_MS,
        )
        for it in state.links
        if it.stopped or it.lag_ms >= MAX_LAG_MS
    ][:MAX_FINDINGS_PER_CHECK]
    retention = RETENTION.of(store.type)
    return findings + (retention(store, state) if retention else [])


def stalled_commit_findings(store: Store, sessions: Sequence[Session]) -> list[CheckFinding]:
    """Return a finding if commits wait for a synchronous replica that does not confirm them.

    A statement's age includes its work before the commit, so the caller also holds the finding back.
    """
    waiting = [it for it in sessions if it.waits_for_replica]
    longest_ms = max((it.state_ms for it in waiting), default=0)
    if longest_ms < COMMIT_WAIT_MS:
        return []
    return [
        store.finding(
            REPLICATION,
            FindingSeverity.CRITICAL,
            f"{store.service} has held {pluralize(len(waiting), 'commit')} for up to "
            f"{format_duration(longest_ms)}, because no synchronous replica confirms writes.",
            command=store.show(StoreView.REPLICAS),
            value=longest_ms,
            limit=COMMIT_WAIT_MS,
            affected=(it.service for it in waiting),
        )
    ]
