"""The checks of Redis. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.datastores.held_jobs import JOB_CONSUMER
from engine.observe.checks.datastores.store import UNSAVED
from engine.observe.checks.model import Check, CheckRole

MEMORY = Check(
    id="redis.memory",
    title="Redis has reached its memory limit and cannot evict keys",
    why="Redis rejects writes, so sessions, jobs and cache entries cannot be stored.",
    condition="The finding is critical if Redis has reached `maxmemory` and its eviction policy "
    "leaves no key to evict. The finding is also critical if Redis rejects writes for "
    "lack of memory. The finding is a warning if Redis uses 90 % of `maxmemory` and has "
    "no key that it may evict.",
    unit="bytes",
    permission="permission to run the Redis command INFO",
    fault=FaultKind.USED_UP,
    cause="memory-limit",
)
EVICTIONS = Check(
    id="redis.evictions",
    title="Redis evicts keys",
    why="A cache that is too small passes its load to the database, and evicted sessions or jobs are lost.",
    condition="The finding is informational if Redis has evicted any key in the last minute. The "
    "finding is a warning if, in one minute, Redis evicts more than 1,000 keys and more "
    "keys than it currently holds.",
    unit="keys",
    permission="permission to run the Redis command INFO",
    fault=FaultKind.USED_UP,
)
SAVES = Check(
    id="redis.saves",
    title="Redis cannot save its data",
    why="A restart would lose recent data, and by default Redis rejects all writes until it "
    "can save again.",
    condition="The finding is a warning if Redis failed to save its last snapshot or to write its "
    "append-only file. The finding is critical if Redis rejects writes because it cannot "
    "save its data.",
    unit="changes",
    permission="permission to run the Redis commands INFO and PING",
    cause="data-not-saved",
    follows=("disk.full",),
)
SLOW_COMMANDS = Check(
    id="redis.slow_commands",
    title="Slow commands block Redis",
    why="Redis runs one command at a time, so all other clients wait.",
    condition="The finding is informational if a Redis command took at least 100 ms in the last "
    "minute. The finding is a warning if slow commands took a total of 10 s in the last "
    "minute. The finding is critical if Redis has rejected commands for 4 s because a "
    "script is still running.",
    unit="milliseconds",
    permission="permission to run the Redis command SLOWLOG GET",
    fault=FaultKind.SLOW,
)
REFUSALS = Check(
    id="redis.refusals",
    title="Redis refuses commands",
    why="Its clients cannot store or read sessions, jobs and cache entries.",
    condition="The finding is a warning if Redis has counted 10 errors in the last minute with a code "
    "that has no check of its own, such as NOREPLICAS. Refused logins and permissions are informational, "
    "and the errors that clients expect, such as NOSCRIPT, are left out.",
    unit="commands",
    permission="permission to run the Redis command INFO",
    role=CheckRole.SYMPTOM,
)
CHECKS = (MEMORY, EVICTIONS, SAVES, UNSAVED, JOB_CONSUMER, SLOW_COMMANDS, REFUSALS)
