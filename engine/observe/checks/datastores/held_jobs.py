"""Tells whether a fix would interrupt a worker's job. Agents and the actuator share it. No I/O."""

from collections.abc import Sequence

from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import listed
from engine.observe.topology.health import Availability, WorkHealth, WorkKind

LASTING_MS = 8_000
"""A worker that was idle within this time has short jobs, so the actuator can wait for a gap."""
JOB_CONSUMER = Check(
    id="redis.job_consumer",
    title="A service takes entries from a list or a stream",
    why="Such an entry may be a job, so a restart of the service needs an approval unless its queues are read.",
    condition="The finding is informational if a client was seen with a command such as BLPOP or XREADGROUP.",
    unit="",
    permission="permission to run the Redis command CLIENT LIST",
    opens_incident=False,
)


def consumer_finding(service: str, broker: str) -> CheckFinding:
    """Return the finding that ``service`` takes entries from a ``broker``."""
    return CheckFinding(
        check=JOB_CONSUMER.id,
        severity=FindingSeverity.INFO,
        object=CheckedObject("service", broker),
        service=service,
        summary=f"{service} takes entries from a list or a stream in {broker}.",
    )


def queues_of(service: str, work: Sequence[WorkHealth]) -> list[WorkHealth]:
    """Return the queues from which ``service`` takes jobs."""
    return [it for it in work if service in it.consumers]


def job_at_risk(service: str, work: Sequence[WorkHealth], min_busy_ms: int = 0) -> str:
    """Return why stopping the running ``service`` could lose a job, or an empty string."""
    queues = queues_of(service, work)
    for it in queues:
        if it.jobs and it.read_ms - it.idle_ms >= min_busy_ms:
            verb = "is" if len(it.consumers) == 1 else "may be"
            return f"{service} {verb} working on {listed(it.jobs)}"
    if queues:
        is_unknown = any(it.jobs is None or it.state is Availability.UNKNOWN for it in queues)
    else:
        is_worker = any(it.kind is WorkKind.WORKER and it.service == service for it in work)
        is_unknown = is_worker and not any(service in it.schedulers for it in work)
    return f"no check shows whether {service} is working on a job" if is_unknown else ""
