"""Decides from stopped tasks and service events whether the tasks of an ECS service fail."""

import re
from collections.abc import Sequence
from itertools import takewhile

from engine.core.aws.deployments import primary_deployment
from engine.integrations.aws import checks
from engine.integrations.aws.model import Impact, Key, Problem, subject_of
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import last_part, unix_ms
from engine.integrations.aws.wording import quoted
from engine.observe.checks.model import Check

NETWORK = "Network"
RECENT_MS = 300_000
STABLE_MS = 120_000
"""A service whose tasks have all run for this long has left its crash loop."""
MIN_FAILURES = 2
"""ECS replaces a single failed task without help."""
SHORT_RUN_MS = 30_000
KILLED_CODE = 137
_OBSTACLE = re.compile(r"unable to|failed to launch|deployment failed|being throttled")


def task_problem(
    key: Key, service: Json, definition: Json, tasks: Sequence[Json], now_ms: int
) -> Problem | None:
    """Return why the tasks of the newest deployment do not keep running, or None if they do."""
    primary, (cluster, _, name) = primary_deployment(service), key.name.partition("/")
    is_short = primary.get("runningCount", 0) < service.get("desiredCount", 0)
    began_ms = unix_ms(primary.get("createdAt"))
    # ECS waits ever longer between attempts, and a circuit breaker ends them.
    is_stuck = not primary.get("runningCount") or primary.get("rolloutState") == "FAILED"
    since_ms = began_ms if is_short and is_stuck else max(began_ms, now_ms - RECENT_MS)
    own = [
        _without_sidecars(it, definition)
        for it in tasks
        if it["taskDefinitionArn"] == primary.get("taskDefinition")
    ]
    # A later task that ran until it was stopped on purpose has ended an earlier loop.
    runs = ((unix_ms(it.get("createdAt")), _ended_ms(it)) for it in own if not _has_failed(it))
    since_ms = max([since_ms, *(start for start, end in runs if end - start >= STABLE_MS)])
    failed = sorted(
        (it for it in own if _has_failed(it) and _ended_ms(it) >= since_ms), key=_ended_ms
    )
    call = Call("ecs:DescribeServices", {"cluster": cluster, "services": name})
    may_be_normal = False
    is_loop = _is_loop(failed) and (is_short or now_ms - _ended_ms(failed[-1]) < STABLE_MS)
    if is_loop or (failed and is_short and primary.get("rolloutState") == "FAILED"):
        check, reason = _reason(failed[-1], definition)
        # A worker may exit whenever it has nothing to do.
        is_clean = all(it.get("exitCode") == 0 for it in failed[-1].get("containers", ()))
        may_be_normal = check is checks.TASKS_EXIT and is_clean and not service.get("loadBalancers")
        call = Call(
            "ecs:DescribeTasks", {"cluster": cluster, "tasks": last_part(failed[-1]["taskArn"])}
        )
    elif is_short and (events := _obstacles(service, began_ms)):
        event = events[0]["message"].partition(" For more information")[0]
        check, reason = checks.CANNOT_START, f"do not start: {quoted(event)}"
        may_be_normal = (
            "to place" in event and now_ms - unix_ms(events[-1]["createdAt"]) < RECENT_MS
        )
    else:
        return None
    running, is_general = (
        service.get("runningCount", 0),
        len(failed) >= service.get("desiredCount", 0),
    )
    has_old_tasks = running > primary.get("runningCount", 0)
    is_harmless = may_be_normal or has_old_tasks or check is checks.CANNOT_START or not is_general
    return Problem(
        check=check,
        object=subject_of(key),
        statement=f"The tasks of {name} ({last_part(primary.get('taskDefinition', ''))}) {reason}.",
        impact=Impact.OUTAGE
        if not (running or may_be_normal)
        else Impact.RISK
        if is_harmless
        else Impact.LATENT,
        may_be_effect=check is not checks.CANNOT_START,
        next_call=call,
        settings=("Task definition", NETWORK),
    )


def _without_sidecars(task: Json, definition: Json) -> Json:
    """Leave out the containers that ECS has killed because an essential one had exited."""
    if task.get("stopCode") != "EssentialContainerExited":
        return task
    defined = definition.get("containerDefinitions", ())
    sidecars = {it["name"] for it in defined if not it.get("essential", True)}
    return {
        **task,
        "containers": [it for it in task.get("containers", ()) if it.get("name") not in sidecars],
    }


def _is_loop(failed: Sequence[Json]) -> bool:
    """Check whether the replacement of a failed task has failed soon, too."""
    if len(failed) < MIN_FAILURES:
        return False
    created_ms = unix_ms(failed[-1].get("createdAt"))
    return created_ms >= _ended_ms(failed[0]) and _ended_ms(failed[-1]) - created_ms < 2 * RECENT_MS


def _obstacles(service: Json, since_ms: int) -> list[Json]:
    """Return the newest events that report an obstacle. Any later event means that ECS got past it."""
    events = [it for it in service.get("events", ()) if unix_ms(it.get("createdAt")) >= since_ms]
    events.sort(key=lambda it: -unix_ms(it["createdAt"]))
    return list(takewhile(lambda it: _OBSTACLE.search(it["message"]), events))


def _ended_ms(task: Json) -> int:
    times = (task.get(it) for it in ("executionStoppedAt", "stoppingAt", "stoppedAt"))
    return min(map(unix_ms, filter(None, times)), default=0)


def _has_failed(task: Json) -> bool:
    code, reason = task.get("stopCode"), task.get("stoppedReason", "")
    if code == "EssentialContainerExited":
        # Some workers exit cleanly after a number of jobs.
        is_short = _ended_ms(task) - unix_ms(task.get("startedAt")) < SHORT_RUN_MS
        return is_short or any(it.get("exitCode") for it in task.get("containers", ()))
    return code == "TaskFailedToStart" or reason.startswith("Task failed")


def _reason(task: Json, definition: Json) -> tuple[Check, str]:
    """Return the kind of a task's failure, and the rest of a sentence about such tasks."""
    stopped, containers = task.get("stoppedReason", ""), task.get("containers", ())
    own = next(filter(None, (it.get("reason") for it in containers)), "")
    if "health check" in stopped:
        return (
            checks.UNHEALTHY_TARGETS,
            f"keep being replaced: {quoted(stopped.partition(' in (')[0])}",
        )
    if task.get("stopCode") != "EssentialContainerExited":
        return checks.CANNOT_START, f"cannot start: {quoted(own or stopped)}"
    # ECS ends the other containers with a signal, whose code is higher than that of an error.
    code = min(filter(None, (it.get("exitCode") for it in containers)), default=0)
    text = f"keep exiting with code {code}{f': {quoted(own)}' if own else ''}"
    if code == KILLED_CODE and (memory := definition.get("memory")):
        text += "" if own else " (SIGKILL), as they would when out of memory"
        text += f". A task has {memory} MiB"
    return checks.TASKS_EXIT, text
