"""The checks of scheduled jobs and workers, which ``engine.observe.work`` runs. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckRole

_REPEATED = (
    " It is critical if a job that has worked before is affected twice in a row, or three times if "
    "it runs more often than every 10 minutes."
)


def _job_check(name: str, title: str, condition: str) -> Check:
    return Check(
        id=f"job.{name}",
        title=title,
        why="The job's work, such as a backup, is not being done.",
        condition=condition,
        unit="runs",
        permission="root",
        role=CheckRole.SYMPTOM,
        fault=FaultKind.FAILED,
    )


JOB_MISSED = _job_check(
    "missed",
    "A scheduled job does not start",
    "The finding is a warning if a start is 30 s late, or the scheduler cannot start the job."
    + _REPEATED,
)
JOB_FAILED = _job_check(
    "failed",
    "A scheduled job has failed",
    "The finding is a warning after a failed exit status or, if none is recorded, output that ends "
    "with an error. It becomes critical like `job.missed`.",
)
JOB_UNFINISHED = _job_check(
    "unfinished",
    "A scheduled job does not finish",
    "The finding is a warning if a run lasts for two periods or six hours, and three times as long "
    "as earlier runs. It is critical if the run is then blocked for 3 minutes "
    "(10 by a monitored service without a blocking lock), or idle for 30. "
    "A worker that its schedule keeps alive is not reported.",
)
JOB_OUTPUT = _job_check(
    "output",
    "The output of a scheduled job is missing or too small",
    "The finding is a warning if a run writes none of its usual files, or a fifth of the usual size, "
    "or if two runs in a row print an error. "
    "With an error, a lock or an empty archive as evidence, it becomes critical like `job.missed`.",
)
WORKER_STALLED = Check(
    id="worker.stalled",
    title="A worker makes no progress",
    why="Background work is not done, although the worker's process is running.",
    condition="The finding is critical if a regular log line is missing for 45 s and four times its "
    "usual gap, and the worker waits for a monitored service, logs errors instead, "
    "or gets no messages from its broker while a worker whose lines came with its own goes on. A new kind of pause in a steady rhythm is a warning.",
    unit="seconds",
    permission="root",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.FAILED,
)
WORKER_BLOCKED = Check(
    id="worker.blocked",
    title="A worker is blocked",
    why=WORKER_STALLED.why,
    condition="The finding is critical if a worker is as silent as for `worker.stalled`, and does "
    "nothing but wait for a lock, a pipe, a disk or an external server.",
    unit="seconds",
    permission="root",
    fault=FaultKind.HANG,
    follows=("disk.full",),
)
WORKER_DISCONNECTED = Check(
    id="worker.disconnected",
    title="A worker has been silent since its server restarted",
    why=WORKER_STALLED.why,
    condition="The finding is critical if a worker is as silent as for `worker.stalled`, and its "
    "last regular line came just before a restart of a service that it calls.",
    unit="seconds",
    permission="root",
    fault=FaultKind.HANG,
    restart_helps=True,
)
WORKER_CHECKS = (WORKER_STALLED, WORKER_BLOCKED, WORKER_DISCONNECTED)
JOB_CHECKS = (JOB_MISSED, JOB_FAILED, JOB_UNFINISHED, JOB_OUTPUT)
CHECKS = (*JOB_CHECKS, *WORKER_CHECKS)
JOB_CHECK_IDS = frozenset(it.id for it in JOB_CHECKS)
WORK_CHECK_IDS = frozenset(it.id for it in CHECKS)
"""A finding of these checks states what is known about its own cause."""
