"""The check for an exhausted pool of a connection pooler, and the clients behind it. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from engine.core.quantities import format_duration, pluralize
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.datastores.advice import (
    StoreView,
)
from engine.observe.checks.datastores.connections import CONNECTIONS, POOL_EXHAUSTED
from engine.observe.checks.datastores.fix_targets import SignalRight, stalled_target
from engine.observe.checks.datastores.sessions import Session, manual_fix
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

NOTABLE_WAIT_MS = 1_000
WAIT_MS = 5_000
"""A busy pool makes clients wait briefly. A wait of this length is a failure."""
STALLED_MS = 3_000
"""A transaction that has sent no statement for this long occupies its connection without using it."""
MAX_SUGGESTED = 4
"""Ending this many sessions makes room in a pool, and the statement fits in a notification."""
RETRY_GAP_MS = 30_000
"""Clients give up and try again, so a pool that is still stalled stays exhausted for this long."""


class PooledClient(msgspec.Struct, frozen=True, kw_only=True):
    """A client of a pooler, and the server connection that it holds."""

    application: str = ""
    address: str = ""
    """Empty for a Unix socket."""
    port: int = 0
    service: str = ""
    """The monitored service that opened the connection, if it is known."""
    request_ms: int = 0
    """The age of the client's last request."""
    backend: int = 0
    """The id of the session in PostgreSQL."""
    server_port: int = 0
    """The port from which the pooler connects to PostgreSQL, or 0 for a Unix socket."""

    @property
    def name(self) -> str:
        """The client's program and address, such as ``export on 10.0.0.12``."""
        program = self.application or self.service or "without a name"
        return f"{program} on {self.address}" if self.address else program


class Pool(msgspec.Struct, frozen=True, kw_only=True):
    """The server connections of a pooler for one database and user."""

    pooler: str
    """The pooler's service."""
    name: str
    is_full: bool
    """Whether all connections that the pool may open are in use."""
    holders: tuple[PooledClient, ...] = ()
    waiting: int = 0
    wait_ms: int = 0
    """How long the first client in the queue has waited."""

    def describe(self) -> str:
        """Return the sentence that states the exhaustion."""
        waits = (
            f"{pluralize(self.waiting, 'client')} waiting for up to {format_duration(self.wait_ms)}"
        )
        return (
            f"The pool {self.name} of {self.pooler} is exhausted, with "
            f"{waits if self.waiting else 'clients waiting a moment ago'}."
        )


class PoolerReading(NamedTuple):
    """What the poolers on this machine show."""

    pools: tuple[Pool, ...] = ()
    exhausted: tuple[Pool, ...] = ()
    unreadable: tuple[str, ...] = ()
    """The poolers whose console cannot be read."""


class PoolerSource:
    """The poolers in front of a database, as its collector reads them. This base class has none."""

    def read(self, context: CheckContext) -> PoolerReading:
        """Return the current state of the poolers."""
        return PoolerReading()

    def close(self) -> None:
        """Close the connections to the poolers."""


class PoolHistory:
    """When clients last waited for each exhausted pool."""

    def __init__(self) -> None:
        self._waited_ms: dict[tuple[str, str], int] = {}

    def exhausted(self, pools: Iterable[Pool], now_ms: int) -> list[Pool]:
        """Record a reading, and return the pools that fail their clients."""
        earlier, self._waited_ms = self._waited_ms, {}
        found: list[Pool] = []
        for pool in (it for it in pools if it.is_full):
            key = pool.pooler, pool.name
            waited_ms = now_ms if pool.waiting else earlier.get(key)
            # A pool has no holders if other pools have used up a limit that they share.
            is_stalled = min((it.request_ms for it in pool.holders), default=0) >= WAIT_MS
            if waited_ms is None or now_ms - waited_ms > RETRY_GAP_MS:
                continue
            if is_stalled or pool.wait_ms >= WAIT_MS:
                self._waited_ms[key] = waited_ms
                found.append(pool)
        return found


def pool_findings(
    store: Store, pools: Sequence[Pool], exhausted: Sequence[Pool]
) -> list[CheckFinding]:
    """Return the pooler's finding for each pool whose clients wait."""
    slow = [
        it for it in pools if it.is_full and it.wait_ms >= NOTABLE_WAIT_MS and it not in exhausted
    ]
    findings: list[CheckFinding] = []
    for pool in (*exhausted, *slow)[:MAX_FINDINGS_PER_CHECK]:
        clients: defaultdict[str, list[PooledClient]] = defaultdict(list)
        for it in pool.holders:
            clients[it.name].append(it)
        ranked = sorted(clients.values(), key=len, reverse=True)
        lines = [
            f"The client {own[0].name} holds {len(own)} of {pluralize(len(pool.holders), 'connection')}"
            f", with no new request for {format_duration(min(it.request_ms for it in own))}."
            for own in ranked
        ]
        findings.append(
            store.finding(
                POOL_EXHAUSTED,
                FindingSeverity.INFO if pool in slow else FindingSeverity.CRITICAL,
                " ".join((pool.describe(), *lines[:1])),
                about=CheckedObject("pool", pool.name),
                command=store.command("-c", "SHOW CLIENTS"),
                value=pool.waiting,
                details=lines,
                address=ranked[0][0].address if ranked else "",
            )
        )
    return findings


def with_real_clients(sessions: Sequence[Session], pools: Iterable[Pool]) -> list[Session]:
    """Return the sessions, with the client behind the pooler in place of the pooler itself."""
    held = {(it.backend, it.server_port): (pool, it) for pool in pools for it in pool.holders}
    named: list[Session] = []
    for session in sessions:
        pool, client = held.get((session.id, session.port), (None, None))
        named.append(
            session
            if pool is None or client is None
            else msgspec.structs.replace(
                session,
                address=client.address,
                port=client.port,
                service=client.service,
                pooler=pool.pooler,
            )
        )
    return named


def is_stalled(session: Session) -> bool:
    """Check whether a client has left its transaction idle for ``STALLED_MS``."""
    is_idle = session.is_client and session.transaction_ms > 0 and not session.is_active
    return is_idle and session.state_ms >= STALLED_MS


def stalled_holder_findings(
    store: Store, exhausted: Sequence[Pool], sessions: Sequence[Session], right: SignalRight
) -> list[CheckFinding]:
    """Return the database's finding for each client whose idle transactions hold most of a pool."""
    findings: dict[str, CheckFinding] = {}
    for pool in exhausted[:MAX_FINDINGS_PER_CHECK]:
        backends = {it.backend for it in pool.holders}
        clients: defaultdict[str, list[Session]] = defaultdict(list)
        for it in sessions:
            if it.pooler == pool.pooler and it.id in backends and is_stalled(it):
                clients[it.client].append(it)
        own = max(clients.values(), key=len, default=[])
        if 2 * len(own) <= len(pool.holders):
            continue
        target, name = stalled_target(own, right, store.type.value), own[0].client
        summary = (
            f"Client {name} holds {len(own)} of {pluralize(len(pool.holders), 'connection')} of the exhausted "
            f"pool {pool.name} of {pool.pooler}, idle in transaction for "
            f"{format_duration(min(it.state_ms for it in own))}; clients waiting: {pool.waiting}."
        )
        if not target.is_permitted and not any(it.protection for it in own):
            summary += manual_fix(store, own[:MAX_SUGGESTED])
        findings[name] = store.finding(
            CONNECTIONS,
            FindingSeverity.CRITICAL,
            summary,
            about=CheckedObject("client", name),
            command=store.show(StoreView.OPEN_TRANSACTIONS),
            value=len(own),
            limit=len(pool.holders),
            affected=(pool.pooler, own[0].service),
            details=(f"Session {it.describe()}" for it in own),
            session=target,
            address=own[0].address,
        )
    return list(findings.values())


def unread_pool_findings(
    store: Store, poolers: Iterable[str], sessions: Sequence[Session]
) -> list[CheckFinding]:
    """Return a warning for each pooler without a readable console whose sessions are all stalled."""
    findings: list[CheckFinding] = []
    for pooler in poolers:
        own = [it for it in sessions if it.service == pooler]
        if len(own) < 2 or not all(is_stalled(it) and it.state_ms >= WAIT_MS for it in own):
            continue
        names = sorted({it.application for it in own})
        findings.append(
            store.finding(
                CONNECTIONS,
                FindingSeverity.WARNING,
                f"All {len(own)} sessions of {pooler} in {store.service} are idle in transaction"
                + (f", under the name {names[0]}" if len(names) == 1 and names[0] else "")
                + f". The console of {pooler} cannot be read, so it is unknown whether clients "
                "wait, and where these sessions come from.",
                about=CheckedObject("pooler", pooler),
                command=store.show(StoreView.OPEN_TRANSACTIONS),
                value=len(own),
                affected=[pooler],
            )
        )
    return findings
