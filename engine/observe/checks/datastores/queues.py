"""The checks of job queues in Redis and RabbitMQ. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import (
    StoreReading,
    permission_for,
)
from engine.observe.checks.model import Check, CheckFinding, CheckRole, FindingSeverity

_STALL_CONDITION = (
    "If new jobs keep arriving and none is taken, the finding is a warning after 30 s and critical "
    "after 55 s. Without new jobs, it is a warning after 55 s if the worker is down or idle, and "
    "otherwise after 15 minutes. A queue may pause twice as long as it has before without a critical "
    "finding. A queue that never had a consumer causes a warning after it has grown for 15 minutes."
)
_CAUSES = (
    "database.blocked",
    "datastore.connections",
    "redis.memory",
    "redis.saves",
    "rabbitmq.alarm",
)
_PERMISSION = permission_for(StoreReading.QUEUES)
STUCK_CONSUMER = Check(
    id="queue.stuck_consumer",
    title="A worker has stopped taking jobs from its queue",
    why="Background work, such as sending email, is not done.",
    condition=_STALL_CONDITION,
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
    restart_helps=True,
    follows=_CAUSES,
)
UNCONSUMED = Check(
    id="queue.unconsumed",
    title="A queue has jobs, but no known worker takes them",
    why="Background work, such as sending email, is not done.",
    condition="This check reports a stalled queue whose consumer cannot be identified as one "
    "service. The thresholds are the same as those of the check `queue.stuck_consumer`.",
    unit="jobs",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.BACKLOG,
)
BUSY_CONSUMER = Check(
    id="queue.busy_consumer",
    title="A worker is busy and takes no further jobs from its queue",
    why="A long job or an endless loop delays all other background work.",
    condition="The worker of a stalled queue holds a job, uses 5 % of a CPU core, or reads and "
    "writes 50 kB a second. The finding is a warning. It is critical if a known job does nothing "
    "for 15 minutes, or holds up a growing queue for an hour.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
)
BACKLOG = Check(
    id="queue.backlog",
    title="A queue grows faster than it is consumed",
    why="Jobs wait longer and longer, and the queue fills the store's memory.",
    condition="The finding is informational if a queue holds at least 1,000 jobs. The finding is a "
    "warning if a queue with at least 1,000 jobs has kept growing for 15 minutes.",
    unit="jobs",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.BACKLOG,
)
BLOCKED_CONSUMER = Check(
    id="queue.blocked_consumer",
    title="A worker's job waits for a server, and holds up its queue",
    why="Background work, such as sending email, is not done.",
    condition="The finding is a warning while the queue stalls. It is critical once the job has done "
    "nothing for 3 minutes, or 15 if it waits for a data store.",
    unit="jobs",
    permission="root",
    fault=FaultKind.BACKLOG,
    follows=_CAUSES,
)
PAUSED = Check(
    id="queue.paused",
    title="A queue, its workers or its broker is paused",
    why="No job runs until somebody resumes them.",
    condition="The thresholds are those of `queue.stuck_consumer`.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
)
POISON = Check(
    id="queue.poison_task",
    title="A task keeps crashing its worker or returning to its queue",
    why="It displaces other jobs, and a restart does not remove it.",
    condition="The finding is critical if one job crashes its worker 3 times or is delivered 5 times. "
    "Three crashes by different jobs of one task are a warning.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.CRASH,
    follows=_CAUSES,
)
QUEUE_CHECKS = (
    STUCK_CONSUMER,
    BUSY_CONSUMER,
    BLOCKED_CONSUMER,
    PAUSED,
    POISON,
    UNCONSUMED,
    BACKLOG,
)


def stalled_worker(check: str, service: str, affected: Sequence[str]) -> str:
    """Return the only service that is known to consume a finding's stalled queue, or an empty string."""
    if check == STUCK_CONSUMER.id:
        return service
    named = [it for it in affected if it]
    return named[0] if check == UNCONSUMED.id and len(named) == 1 else ""


def as_busy(finding: CheckFinding, worker: str) -> CheckFinding:
    """Return the finding about a stalled queue as one about a ``worker`` that is active."""
    summary = f"{finding.summary} The service {worker} is busy, perhaps with a long job."
    return msgspec.structs.replace(
        finding,
        check=BUSY_CONSUMER.id,
        service=worker,
        affected=(),
        summary=summary,
        severity=min(finding.severity, FindingSeverity.WARNING),
    )
