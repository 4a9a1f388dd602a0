"""The checks of AWS resources. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckRole

_PERMISSION = "the policy from `connect --aws --print-permissions`"


def _cause(
    name: str, title: str, why: str, fault: FaultKind = FaultKind.ERRORS, *, restarts: bool = False
) -> Check:
    return Check(
        id=f"aws.{name}",
        title=title,
        why=why,
        condition="Critical if a walk along a failing request confirms it.",
        unit="",
        permission=_PERMISSION,
        fault=fault,
        opens_incident=False,
        restart_helps=restarts,
        is_reproduced=True,
    )


FAILING = Check(
    id="aws.failing",
    title="An AWS resource fails",
    why="Its requests fail, or its work is not done.",
    condition=(
        "Critical if half of its requests fail for a minute or a tenth for two, if it cannot run, "
        "if its messages wait for a broken or idle consumer, or if its alarm fires and no request is seen to succeed."
    ),
    unit="",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
)
AT_RISK = Check(
    id="aws.at_risk",
    title="An AWS resource needs attention",
    why="It still works, but a deployment or some of its work does not finish.",
    condition="A warning for a failing deployment, dead letters, messages that wait for 15 minutes, "
    "three failed requests in a row, mostly throttled calls, or steady requests that stop.",
    unit="",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
NO_METRICS = Check(
    id="aws.no_metrics",
    title="The metrics of an AWS region cannot be read",
    why="Failing requests open no incident.",
    condition="A warning while the call for metrics fails during monitoring.",
    unit="",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
CANNOT_START = _cause(
    "cannot_start",
    "AWS cannot start tasks, instances or a function",
    "An image, a secret or capacity is missing.",
    FaultKind.CRASH,
)
TASKS_EXIT = _cause(
    "tasks_exit", "The tasks of a service keep exiting", "Their requests fail.", FaultKind.CRASH
)
BAD_TASK = _cause("bad_task", "One task of a service fails", "Its share of the requests fails.")
SCALED_TO_ZERO = _cause(
    "scaled_to_zero", "A service is scaled to zero", "Nothing serves it.", FaultKind.BAD_SETTINGS
)
NO_TARGETS = _cause(
    "no_targets",
    "A route leads to no target",
    "Each of its requests gets a server error.",
    FaultKind.BAD_SETTINGS,
)
UNHEALTHY_TARGETS = _cause(
    "unhealthy_targets",
    "All targets fail the load balancer's health check",
    "ECS or Auto Scaling may keep replacing them.",
)
BLOCKED = _cause(
    "blocked",
    "A security group or a route blocks a connection",
    "New connections time out.",
    FaultKind.UNREACHABLE,
)
DENIED = _cause(
    "denied", "IAM denies a role an action", "The requests that need it fail.", FaultKind.REFUSED
)
THROTTLED = _cause(
    "throttled",
    "AWS throttles a function or a table",
    "Requests above the limit fail.",
    FaultKind.USED_UP,
)
MAPPING_DISABLED = _cause(
    "mapping_disabled",
    "An event source mapping is disabled",
    "The function receives no messages.",
    FaultKind.BAD_SETTINGS,
)
STALE_SECRET = _cause(
    "stale_secret",
    "Tasks have the earlier value of a secret",
    "ECS reads a secret only when a task starts.",
    restarts=True,
)
STORE_UNAVAILABLE = _cause(
    "store_unavailable",
    "A managed database or cache is not available",
    "Its clients fail.",
    FaultKind.UNREACHABLE,
)
STORE_EXHAUSTED = _cause(
    "store_exhausted",
    "A managed database or cache has reached a limit",
    "It rejects connections, queries or writes.",
    FaultKind.USED_UP,
)
DELETED = _cause(
    "deleted",
    "A resource that another one needs was deleted",
    "The calls to it fail.",
    FaultKind.BAD_SETTINGS,
)
BAD_RELEASE = _cause(
    "bad_release",
    "A failure began with a release on AWS",
    "The earlier release worked.",
    FaultKind.BAD_DEPLOY,
)
LOGGED_ERROR = _cause(
    "logged_error", "A failing resource logs an error", "No state of AWS explains the failure."
)

CHECKS = (
    *(FAILING, AT_RISK, CANNOT_START, TASKS_EXIT, BAD_TASK, SCALED_TO_ZERO, NO_TARGETS),
    *(UNHEALTHY_TARGETS, BLOCKED, DENIED, THROTTLED, MAPPING_DISABLED, STALE_SECRET),
    *(STORE_UNAVAILABLE, STORE_EXHAUSTED, DELETED, BAD_RELEASE, LOGGED_ERROR, NO_METRICS),
)
