"""The check for a store that runs out of connections. No I/O."""

from collections import Counter, defaultdict, deque
from collections.abc import Sequence
from itertools import pairwise

import msgspec

from engine.checks.datastores.advice import (
    StoreReading,
    StoreView,
    permission_for,
)
from engine.checks.datastores.fix_targets import SignalRight, client_target, closable_sessions
from engine.checks.datastores.pool_holders import PoolHolders
from engine.checks.datastores.sessions import Session, manual_fix
from engine.checks.datastores.store import SQL_PERMISSION, Store
from engine.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.checks.wording import MAX_FINDINGS_PER_CHECK, counted, duration
from engine.core.types import FaultKind

HIGH_SHARE = 0.9
HIGH_FOR_MS = 30_000
SAMPLE_EVERY_MS = 15_000
MAX_SAMPLES = 120
"""Half an hour of samples."""
MIN_SAMPLES = 8
"""Two minutes of samples. Pools fill faster than that after a deployment."""
MAX_JUMP_SHARE = 0.75
"""Growth is not steady if more than this share of it happened at once."""
FORECAST_MS = 3_600_000
URGENT_MS = 300_000
"""Idle connections that will reach the limit within this time are closed before they do."""
FAST_SAMPLE_EVERY_MS = 4_000
FAST_SAMPLES = 8
"""About 40 s of samples, which show a leak that is too fast for the slower samples."""
URGENT_HOLD_MS = 60_000
"""An urgent finding outlasts a pause in the growth by this long, so that it does not flap."""

CONNECTIONS = Check(
    id="datastore.connections",
    title="A data store has run out of connections, or soon will",
    why="The store refuses new clients, so requests and restarted services fail.",
    condition="The finding is critical if all connections for non-administrator clients are in use, "
    "or the data store refuses clients because of its connection limit. The finding is also "
    "critical if one client's idle connections to a SQL database grow steadily and will reach "
    "the limit within 5 minutes. The finding is a "
    "warning if 90 % of the allowed connections have been in use for 30 s. The finding is "
    "also a warning if half of the allowed connections are in use and steady growth will "
    "reach the limit within an hour. A role or a database that has reached its own "
    "connection limit also causes a warning. The finding is critical if one client's idle "
    "transactions hold most of an exhausted pool of PgBouncer.",
    unit="connections",
    permission=f"{SQL_PERMISSION}, or {permission_for(StoreReading.CLIENTS)}",
    fault=FaultKind.USED_UP,
    cause="connections-used-up",
    follows=("database.blocked", "database.slow_queries"),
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
        self._samples: deque[tuple[int, int]] = deque(maxlen=MAX_SAMPLES)
        self._high_since_ms: int | None = None
        self._refused: int | None = None
        self._was_full = False
        self._fast_samples: deque[tuple[int, int]] = deque(maxlen=FAST_SAMPLES)
        self._urgent_until_ms = 0
        self._holders = PoolHolders()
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
        """Record a reading, and return a finding if connections are scarce.

        ``right`` is None for a store whose connections no fix closes.
        """
        self.holder = self._holders.holder(sessions, usage.limit, now_ms)
        if not self._fast_samples or now_ms - self._fast_samples[-1][0] >= FAST_SAMPLE_EVERY_MS:
            self._fast_samples.append((now_ms, usage.used))
        if not self._samples or now_ms - self._samples[-1][0] >= SAMPLE_EVERY_MS:
            self._samples.append((now_ms, usage.used))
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
        elif right is not None and self._is_urgent(usage, now_ms):
            summary += " and will run out within minutes"
            severity = FindingSeverity.CRITICAL
        elif left_ms := self._time_left_ms(usage):
            summary += f" and will run out in about {duration(left_ms)}"
        elif self._high_since_ms is None or not (
            once or now_ms - self._high_since_ms >= HIGH_FOR_MS
        ):
            return []
        return [_finding(store, severity, summary, usage, sessions, self.holder, right)]

    def _is_urgent(self, usage: ConnectionUsage, now_ms: int) -> bool:
        """Check whether one client's mostly idle connections will soon reach the limit."""
        idle = len(closable_sessions(self.holder))
        if 2 * usage.used < usage.limit or 2 * idle <= len(self.holder):
            self._urgent_until_ms = 0
            return False
        fast = list(self._fast_samples)
        fast_ms = _projected_ms(fast, usage) if len(fast) == FAST_SAMPLES else 0
        if any(0 < it <= URGENT_MS for it in (fast_ms, self._time_left_ms(usage))):
            self._urgent_until_ms = now_ms + URGENT_HOLD_MS
        return now_ms < self._urgent_until_ms

    def _time_left_ms(self, usage: ConnectionUsage) -> int:
        """Return the time until steady growth reaches the limit, or 0 if that is not soon."""
        if not usage.limit / 2 <= usage.used < usage.limit:
            return 0
        for count in (MIN_SAMPLES, 4 * MIN_SAMPLES, MAX_SAMPLES):
            if len(self._samples) < count:
                break
            if 0 < (left_ms := _projected_ms(list(self._samples)[-count:], usage)) <= FORECAST_MS:
                return left_ms
        return 0


def _projected_ms(samples: Sequence[tuple[int, int]], usage: ConnectionUsage) -> int:
    """Return the time until the growth in ``samples`` reaches the limit, or 0 if it is not steady."""
    step = len(samples) // 4
    # A leak raises the minimum in every quarter of the window. A burst or a new pool does not.
    floors = [min(it for _, it in samples[at : at + step]) for at in range(0, len(samples), step)]
    if not all(before < after for before, after in pairwise(floors)) or usage.used < floors[-1]:
        return 0
    # Noise can raise the minimum a little before and after a single step.
    if max(b - a for a, b in pairwise(floors)) > MAX_JUMP_SHARE * (floors[-1] - floors[0]):
        return 0
    per_ms = (floors[-1] - floors[0]) / (samples[-step][0] - samples[0][0])
    return int((usage.limit - usage.used) / per_ms)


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
                    f"{counted(len(own), 'connection')} and a limit of {limit}, so further ones "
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
            f"{name}: {counted(len(own), 'connection')}, {sum(not it.is_active for it in own)} idle"
            for name, own in ranked
        ),
    )
