"""The check for a store that runs out of connections. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from engine.core.quantities import pluralize
from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import (
    StoreReading,
    StoreView,
    permission_for,
)
from engine.observe.checks.datastores.fix_targets import (
    SignalRight,
    client_target,
    closable_sessions,
)
from engine.observe.checks.datastores.freed_connections import FreedConnections
from engine.observe.checks.datastores.pool_holders import PoolHolders
from engine.observe.checks.datastores.sessions import Session, manual_fix
from engine.observe.checks.datastores.store import SQL_PERMISSION, Store
from engine.observe.checks.host.forecast import CONDITION, HORIZONS, Forecast, Forecaster
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

HIGH_SHARE = 0.9
HIGH_FOR_MS = 30_000
FAST_HORIZON = HORIZONS[0]._replace(window_ms=32_000)
"""Closing idle connections does little harm, so a shorter trend justifies it."""

CONNECTIONS = Check(
    id="datastore.connections",
    title="A data store has run out of connections, or soon will",
    why="The store refuses new clients, so requests and restarted services fail.",
    condition="The finding is critical if all connections for non-administrator clients are in use, "
    "or the data store refuses clients because of its connection limit. The finding is a "
    f"warning if 90 % of the allowed connections have been in use for 30 s. {CONDITION} "
    "A role or a database that has reached its own "
    "connection limit also causes a warning. The finding is critical if one client's idle "
    "transactions hold most of an exhausted pool of PgBouncer.",
    unit="connections",
    permission=f"{SQL_PERMISSION}, or {permission_for(StoreReading.CLIENTS)}",
    fault=FaultKind.USED_UP,
    cause="connections-used-up",
    follows=("database.blocked", "database.slow_queries"),
)
CONNECTION_LEAK = Check(
    id="datastore.connection_leak",
    title="A service leaks connections to a data store",
    why="The store will refuse new clients.",
    condition="This finding replaces a critical forecast of `datastore.connections` if the growing "
    "connections are mostly idle, belong to one service, and no fix can close them in the store.",
    unit="connections",
    permission=permission_for(StoreReading.CLIENTS),
    role=CheckRole.SYMPTOM,
    fault=FaultKind.LEAK,
    restart_helps=True,
    is_forecast=True,
)
POOL_EXHAUSTED = Check(
    id="pooler.exhausted",
    title="A pool of PgBouncer is exhausted",
    why="Requests wait for a database connection, and soon occupy all workers.",
    condition="The finding is informational if all server connections of a pool are in use and a "
    "client has waited 1 s. The finding is critical if a client has waited 5 s, or if clients "
    "wait and none of the pool's connections has had a new request for 5 s.",
    unit="clients",
    permission="a user in `stats_users` of PgBouncer, or root on its host",
    fault=FaultKind.USED_UP,
    cause="connections-used-up",
    follows=("database.blocked", "database.slow_queries", CONNECTIONS.id),
)


class ConnectionUsage(msgspec.Struct, frozen=True):
    """The connections of a server."""

    used: int
    limit: int
    """The number that ordinary clients may open, without those reserved for administrators."""
    refused: int = 0
    """The running total of connections refused because of the limit, if the server counts them."""


class ConnectionHistory:
    """Earlier connection counts of one server."""

    def __init__(self) -> None:
        self._forecaster = Forecaster(warms_up=True)
        self._fast_forecaster = Forecaster([FAST_HORIZON], warms_up=True)
        self._high_since_ms: int | None = None
        self._refused: int | None = None
        self._was_full = False
        self._holders = PoolHolders()
        self._freed = FreedConnections()
        self.holder: list[Session] = []
        """The sessions of the one client at fault in the last reading, if there is one."""

    def findings(
        self,
        store: Store,
        usage: ConnectionUsage,
        sessions: Sequence[Session],
        now_ms: int,
        *,
        once: bool = False,
        right: SignalRight | None = None,
    ) -> list[CheckFinding]:
        """Record a reading, and return a finding if connections are scarce or their leak is postponed.

        ``right`` is None for a store whose connections no fix closes.
        """
        self.holder = self._holders.holder(sessions, usage.limit, now_ms)
        ahead = self._forecast(usage, now_ms, can_close=right is not None)
        found: list[CheckFinding] = []
        client: str | None = None
        is_forecast = ahead is not None and ahead.is_critical
        if scarcity := self._scarcity(store, usage, ahead, now_ms, once=once):
            severity, summary = scarcity
            finding = _finding(store, severity, summary, usage, sessions, self.holder, right)
            is_idle = 2 * sum(it.is_active for it in self.holder) < len(self.holder)
            if is_idle and severity is FindingSeverity.CRITICAL:
                client = self.holder[0].service
            if client and is_forecast and not self._was_full and right is None:
                finding = replace(finding, check=CONNECTION_LEAK.id, affected=(client,))
            found.append(finding)
        forecasts = found if is_forecast else []
        return found + self._freed.findings(
            store.service, usage.used, usage.limit, forecasts, now_ms, leaking_client=client
        )

    def _scarcity(
        self,
        store: Store,
        usage: ConnectionUsage,
        ahead: Forecast | None,
        now_ms: int,
        *,
        once: bool,
    ) -> tuple[FindingSeverity, str] | None:
        """Return the severity and the summary of a lack of connections, if there is one."""
        is_high = usage.used >= HIGH_SHARE * usage.limit
        if not is_high or self._high_since_ms is None:
            self._high_since_ms = now_ms if is_high else None
        has_refused = self._refused is not None and usage.refused > self._refused
        self._refused = usage.refused
        self._was_full = has_refused or usage.used >= usage.limit or (self._was_full and is_high)
        severity = FindingSeverity.WARNING
        summary = f"{store.service} has {usage.used} of {usage.limit} connections in use"
        if self._was_full:
            summary += " and has refused new clients" if has_refused else ""
            severity = FindingSeverity.CRITICAL
        elif ahead:
            summary += f" and will run out {ahead.when}"
            severity = ahead.severity
        elif self._high_since_ms is None or not (
            once or now_ms - self._high_since_ms >= HIGH_FOR_MS
        ):
            return None
        return severity, summary

    def _forecast(self, usage: ConnectionUsage, now_ms: int, *, can_close: bool) -> Forecast | None:
        ahead = self._forecaster.step(now_ms, usage.used, usage.limit)
        fast = self._fast_forecaster.step(now_ms, usage.used, usage.limit)
        is_idle = can_close and 2 * len(closable_sessions(self.holder)) > len(self.holder)
        return fast if fast and fast.is_critical and is_idle else ahead


def refusal_finding(store: Store) -> CheckFinding:
    """Return the finding for a server that rejects the monitoring connection because it has too many clients."""
    return store.finding(
        CONNECTIONS,
        FindingSeverity.CRITICAL,
        f"{store.service} refuses new clients because all of its connections are in use.",
        command=store.show(StoreView.CLIENTS),
    )


def own_limit_findings(
    store: Store, limits: Sequence[tuple[CheckedObject, int]], sessions: Sequence[Session]
) -> list[CheckFinding]:
    """Return a finding for each role or database that has reached its own connection limit."""
    findings: list[CheckFinding] = []
    for about, limit in limits:
        own = [
            it
            for it in sessions
            if it.is_client and about.name == (it.user if about.kind == "role" else it.database)
        ]
        if own and len(own) >= limit:
            findings.append(
                store.finding(
                    CONNECTIONS,
                    # A pool may be sized to use exactly the limit.
                    FindingSeverity.WARNING,
                    f"The {about.kind} {about.name} of {store.service} has "
                    f"{pluralize(len(own), 'connection')} and a limit of {limit}, so further ones "
                    "are refused.",
                    about=about,
                    command=store.show(StoreView.CLIENTS),
                    value=len(own),
                    limit=limit,
                    affected=(it.service for it in own),
                )
            )
    return findings[:MAX_FINDINGS_PER_CHECK]


def _finding(
    store: Store,
    severity: FindingSeverity,
    summary: str,
    usage: ConnectionUsage,
    sessions: Sequence[Session],
    holder: Sequence[Session],
    right: SignalRight | None,
) -> CheckFinding:
    clients: defaultdict[str, list[Session]] = defaultdict(list)
    for it in sessions:
        if it.is_client:
            clients[it.client].append(it)
    ranked = sorted(clients.items(), key=lambda it: -len(it[1]))
    about = store.server
    if ranked:
        name = holder[0].client if holder else ranked[0][0]
        own = clients[name]
        summary += f". The client {name} holds {len(own)} of them"
        ((program, count),) = Counter(it.application for it in holder or own).most_common(1)
        if program not in ("", name):
            summary += f", {'all' if count == len(own) else count} under the name {program}"
        if holder:
            about = CheckedObject("client", name)
    summary += "."
    target = (
        client_target(holder, right, store.type.value) if holder and right is not None else None
    )
    if target and not target.is_permitted and (idle := closable_sessions(holder)):
        summary += manual_fix(store, idle)
    return store.finding(
        CONNECTIONS,
        severity,
        summary,
        about=about,
        command=store.show(StoreView.CLIENTS),
        value=usage.used,
        limit=usage.limit,
        session=target,
        affected=(name for it in sessions for name in (it.service, it.pooler)),
        details=(
            f"{name}: {pluralize(len(own), 'connection')}, {sum(not it.is_active for it in own)} idle"
            for name, own in ranked
        ),
    )
