"""The checks of a Redis or Valkey server's memory, persistence and commands. No I/O."""

from collections import deque
from collections.abc import Mapping, Sequence

import msgspec

from engine.core.quantities import format_duration, format_size, pluralize
from engine.integrations.redis.checks import EVICTIONS, MEMORY, REFUSALS, SAVES, SLOW_COMMANDS
from engine.observe.checks.datastores import connections, latency, replication
from engine.observe.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.observe.checks.datastores.freed_connections import FREED_CONNECTIONS
from engine.observe.checks.datastores.read_only import READ_ONLY, WriteHistory, WriteState
from engine.observe.checks.datastores.replication import ReplicationLink, ReplicationState
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.store import UNSAVED, Store
from engine.observe.checks.debounce import Debouncer
from engine.observe.checks.host.forecast import Forecast, Forecaster
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity

WINDOW_MS = 60_000
"""The period over which counters are compared."""
MAX_READINGS = 64
HIGH_SHARE = 0.9
_LAST_MINUTE = ("in the last minute", "within one minute")
MIN_EVICTIONS = 1_000
NOTABLE_COMMAND_MS = 100
BLOCKED_MS = 10_000
BUSY_SETTLE_MS = 4_000
MIN_REFUSALS = 10
_CHECKED_CODES = frozenset({"OOM", "READONLY", "MISCONF", "BUSY"})
_EXPECTED_CODES = frozenset(
    {"ERR", "WRONGTYPE", "EXECABORT", "NOSCRIPT", "NOPROTO", "UNBLOCKED", "LOADING"}
    | {"BUSYGROUP", "NOGROUP", "BUSYKEY", "MOVED", "ASK", "REDIRECT", "TRYAGAIN"}
)
"""The errors of a single command, and those after which a client goes on in another way."""
_ACCESS_CODES = frozenset({"NOAUTH", "WRONGPASS", "NOPERM", "DENIED"})
"""A port scanner causes these too, and so does a monitoring account with too few permissions."""

REDIS_CHECKS = (
    MEMORY,
    EVICTIONS,
    SAVES,
    UNSAVED,
    SLOW_COMMANDS,
    REFUSALS,
    connections.CONNECTIONS,
    connections.CONNECTION_LEAK,
    FREED_CONNECTIONS,
    READ_ONLY,
    replication.REPLICATION,
    latency.RESPONSE_TIME,
    latency.NETWORK_DELAY,
)


class RedisInfo(msgspec.Struct, frozen=True):
    """The fields of a reply to ``INFO``."""

    fields: Mapping[str, str]

    @classmethod
    def parse(cls, text: str) -> RedisInfo:
        pairs = (it.partition(":") for it in text.splitlines())
        return cls({name: value for name, colon, value in pairs if colon})

    def text(self, name: str) -> str:
        return self.fields.get(name, "")

    def number(self, name: str, part: str = "") -> int:
        """Return a field, or one part of a field such as ``keys=1,expires=0``. 0 if it is missing."""
        value = self.text(name)
        if part:
            pairs = (it.partition("=") for it in value.split(","))
            value = next((it for name, _, it in pairs if name == part), "")
        return int(value) if value.isdecimal() else 0

    @property
    def databases(self) -> list[int]:
        """The numbers of the databases that contain keys."""
        return [int(it[2:]) for it in self.fields if it.startswith("db") and it[2:].isdecimal()]

    def key_count(self, part: str = "keys") -> int:
        return sum(self.number(f"db{it}", part) for it in self.databases)

    @property
    def is_replica(self) -> bool:
        return self.text("role") in ("slave", "replica")


class SlowCommand(msgspec.Struct, frozen=True):
    """An entry of the slow log, without its arguments, which may be private."""

    name: str
    duration_ms: int
    age_ms: int


class RedisReading(msgspec.Struct, frozen=True):
    """The state of a Redis server at one time."""

    info: RedisInfo
    rejects_writes: bool = False
    """Whether the server responds with ``MISCONF``, as it does after a failed save."""
    slow_commands: tuple[SlowCommand, ...] = ()
    clients: tuple[Session, ...] = ()
    unwritable: str = ""
    """The server's directory, if a save has failed and the server cannot write there."""


class RedisHistory:
    """The earlier readings of one Redis server, which the checks compare with each new reading."""

    def __init__(self) -> None:
        self._readings: deque[tuple[int, RedisInfo]] = deque(maxlen=MAX_READINGS)
        self._connections = ConnectionHistory()
        self._memory = Forecaster(warms_up=True)
        self._writes = WriteHistory()
        self._replication = Debouncer(replication.SETTLE_MS)
        self._busy = Debouncer(BUSY_SETTLE_MS)

    def busy_findings(self, store: Store, now_ms: int, *, once: bool) -> list[CheckFinding]:
        """Return the finding for a server that responds only with ``BUSY``."""
        finding = store.finding(
            SLOW_COMMANDS,
            FindingSeverity.CRITICAL,
            f"{store.service} rejects all commands because a script or function is still running.",
            command=store.command("function", "stats"),
        )
        return self._busy.apply([finding], now_ms, once=once)

    def findings(
        self, store: Store, reading: RedisReading, now_ms: int, *, once: bool = False
    ) -> list[CheckFinding]:
        """Record a new reading of the Redis server, and return the problems that it shows."""
        info = reading.info
        self._busy.apply([], now_ms)
        while self._readings and now_ms - self._readings[0][0] > WINDOW_MS:
            self._readings.popleft()
        self._readings.append((now_ms, info))
        writes = WriteState(
            is_replica=info.is_replica,
            has_rejected_writes=self._rise("errorstat_READONLY", "count") > 0,
        )
        ahead = self._memory.step(now_ms, _used_bytes(info), info.number("maxmemory"))
        findings = [
            *_memory_findings(store, info, self._rise("errorstat_OOM", "count"), ahead),
            *_eviction_findings(store, info, self._rise("evicted_keys")),
            *_save_findings(store, reading),
            *_unsaved_findings(store, info),
            *self._refusal_findings(store, info),
            *_slow_command_findings(store, reading.slow_commands),
            *self._writes.findings(store, writes, (), now_ms),
            *self._replication.apply(_replication_findings(store, info), now_ms, once=once),
        ]
        if limit := info.number("maxclients"):
            # The counter rejected_connections also includes clients that protected mode refuses.
            usage = ConnectionUsage(info.number("connected_clients"), limit)
            findings += self._connections.findings(store, usage, reading.clients, now_ms, once=once)
        return findings

    def _refusal_findings(self, store: Store, info: RedisInfo) -> list[CheckFinding]:
        """Report the most frequent error in Redis's own statistics, whatever its code is."""
        fields = (name for name in info.fields if name.startswith("errorstat_"))
        rises = {name.removeprefix("errorstat_"): self._rise(name, "count") for name in fields}
        ignored = _CHECKED_CODES | _EXPECTED_CODES
        codes = [it for it, count in rises.items() if count >= MIN_REFUSALS and it not in ignored]
        if not codes:
            return []
        code = max(codes, key=lambda it: (it not in _ACCESS_CODES, rises[it]))
        summary, past = (
            f"{store.service} refused {pluralize(rises[code], 'command')} with “{code[:40]}” {period}."
            for period in _LAST_MINUTE
        )
        return [
            store.finding(
                REFUSALS,
                FindingSeverity.INFO if code in _ACCESS_CODES else FindingSeverity.WARNING,
                summary,
                past_summary=past,
                command=store.command("info", "errorstats"),
                value=rises[code],
            )
        ]

    def _rise(self, name: str, part: str = "") -> int:
        """Return how much a Redis ``INFO`` counter has risen in the last minute."""
        first, last = (self._readings[at][1].number(name, part) for at in (0, -1))
        return max(0, last - first)


def _used_bytes(info: RedisInfo) -> int:
    return info.number("used_memory") - info.number("mem_not_counted_for_evict")


def _memory_findings(
    store: Store, info: RedisInfo, rejected: int, ahead: Forecast | None
) -> list[CheckFinding]:
    limit, policy = info.number("maxmemory"), info.text("maxmemory_policy")
    used = _used_bytes(info)
    if not limit or (used < HIGH_SHARE * limit and not ahead) or info.is_replica:
        return []
    evictable = info.key_count("expires" if policy.startswith("volatile") else "keys")
    can_evict = policy != "noeviction" and evictable > 0
    if can_evict and not rejected:
        return []
    is_full = used >= limit or rejected > 0
    severity, effect = FindingSeverity.WARNING, "will soon reject writes"
    if is_full:
        severity, effect = FindingSeverity.CRITICAL, "rejects writes"
    elif ahead:
        severity, effect = ahead.severity, f"will reject writes {ahead.when}"
        if lasting := info.key_count() - info.key_count("expires"):
            effect += f". It holds {pluralize(lasting, 'key')} without an expiry"
    return [
        store.finding(
            MEMORY,
            severity,
            f"{store.service} uses {format_size(used)} with a maxmemory of {format_size(limit)} and the policy "
            f"{policy}, so it {effect}.",
            command=store.command("info", "memory"),
            value=used,
            limit=limit,
            details=[f"{pluralize(rejected, 'command')} rejected in the last minute"]
            * bool(rejected),
        )
    ]


def _eviction_findings(store: Store, info: RedisInfo, evicted: int) -> list[CheckFinding]:
    if not evicted:
        return []
    is_thrashing = evicted > max(MIN_EVICTIONS, info.key_count())
    summary, past = (
        f"{store.service} evicted {pluralize(evicted, 'key')} {period} and holds "
        f"{info.key_count():,} in its maxmemory of {format_size(info.number('maxmemory'))}."
        for period in _LAST_MINUTE
    )
    return [
        store.finding(
            EVICTIONS,
            FindingSeverity.WARNING if is_thrashing else FindingSeverity.INFO,
            summary,
            past_summary=past,
            command=store.command("info", "stats"),
            value=evicted,
        )
    ]


def _save_findings(store: Store, reading: RedisReading) -> list[CheckFinding]:
    steps = {
        "rdb_last_bgsave_status": "save a snapshot",
        "aof_last_write_status": "write its append-only file",
        "aof_last_bgrewrite_status": "rewrite its append-only file",
    }
    failed = next((it for field, it in steps.items() if reading.info.text(field) == "err"), "")
    if not failed:
        return []
    # Once the cause is gone, Redis still rejects writes until its next snapshot, which can take an hour.
    needs_snapshot = reading.rejects_writes and reading.info.text("rdb_last_bgsave_status") == "err"
    command = ("bgsave",) if needs_snapshot else ("info", "persistence")
    return [
        store.finding(
            SAVES,
            FindingSeverity.CRITICAL if reading.rejects_writes else FindingSeverity.WARNING,
            f"{store.service} failed to {failed}"
            + (" and rejects all writes." if reading.rejects_writes else ".")
            + (f" It cannot write to {reading.unwritable}." if reading.unwritable else ""),
            command=store.command(*command),
            value=reading.info.number("rdb_changes_since_last_save"),
        )
    ]


def _unsaved_findings(store: Store, info: RedisInfo) -> list[CheckFinding]:
    changes, keys = info.number("rdb_changes_since_last_save"), info.key_count()
    is_logged = info.number("aof_enabled") and info.text("aof_last_write_status") != "err"
    if is_logged or info.is_replica or not (changes and keys):
        return []
    return [
        store.finding(
            UNSAVED,
            FindingSeverity.INFO,
            f"{store.service} holds {pluralize(keys, 'key')} and has not saved "
            f"{pluralize(changes, 'change')} to disk, which a restart can lose.",
            command=store.command("info", "persistence"),
            value=changes,
        )
    ]


def _slow_command_findings(store: Store, commands: Sequence[SlowCommand]) -> list[CheckFinding]:
    recent = [it for it in commands if it.age_ms <= WINDOW_MS]
    slowest = max(recent, key=lambda it: it.duration_ms, default=None)
    if slowest is None or slowest.duration_ms < NOTABLE_COMMAND_MS:
        return []
    total_ms = sum(it.duration_ms for it in recent)
    summary, past = (
        f"Slow commands blocked {store.service} for {format_duration(total_ms)} {period}. "
        f"The slowest was {slowest.name} with {format_duration(slowest.duration_ms)}."
        for period in _LAST_MINUTE
    )
    return [
        store.finding(
            SLOW_COMMANDS,
            FindingSeverity.WARNING if total_ms >= BLOCKED_MS else FindingSeverity.INFO,
            summary,
            past_summary=past,
            about=CheckedObject("command", slowest.name),
            command=store.command("slowlog", "get", "10"),
            value=total_ms,
            limit=BLOCKED_MS,
        )
    ]


def _replication_findings(store: Store, info: RedisInfo) -> list[CheckFinding]:
    if info.text("master_link_status") != "down" or info.number("master_sync_in_progress"):
        return []
    link = ReplicationLink(store.service, stopped="it is not connected to its primary")
    return replication.replication_findings(store, ReplicationState((link,)))
