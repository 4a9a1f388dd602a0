"""Smoke test of the agents: their ECS tasks are running and the engine sends heartbeats."""

import time
from collections.abc import Sequence
from functools import partial
from typing import Any

from infra.deploy.health.suite import Seen, Sight, Unwell
from infra.deploy.health.swarm import swarm_in_tasks
from infra.deploy.health.tasks import describe_services, wanted_tasks
from infra.deploy.pause_plan import Rest, rest_of
from infra.deploy.run import Verdict

__all__ = ["agent_smoke"]

FRESH_S = 60.0
SPEAKS_WITHIN_S = 60.0
"""Wait for a fresh heartbeat. A running task must first load its code and read its ledger."""
HEARTBEAT = "heartbeat/engine"


def agent_smoke(sight: Sight) -> Seen:
    """Check the tasks and the heartbeat. Report ``CONTROL_PLANE_ONLY`` if either is unverified."""
    if "AWS::ECS::Service" not in sight.kinds:
        return Seen("this assembly has no agents", Verdict.NOT_CHECKED)
    services = partial(describe_services, sight.cloud, sight.names.cluster)
    if resting := _resting(sight, wanted_tasks(services())):
        return Seen(resting, Verdict.PAUSED)
    told: list[str] = []
    if sight.environment.emulated:
        # Emulated tasks are local processes, so query the swarm directly. Check the ECS services
        # afterwards, because the emulator's CloudFormation does not wait for them to stabilise.
        told.append(swarm_in_tasks(sight.emulator, sight.build))
        proven = [_tasks(services(), told)]
    else:
        proven = [_tasks(services(), told), _heartbeat(sight, told)]
    verdict = Verdict.OK if all(proven) else Verdict.CONTROL_PLANE_ONLY
    return Seen("; ".join(told), verdict)


def _resting(sight: Sight, wanted: dict[str, int]) -> str:
    """Describe a fully or partly paused swarm, or return ``""`` if it is not paused."""
    rest = rest_of(wanted)
    resume = f"main.py deploy resume {sight.environment.name}"
    if rest is Rest.WHOLE:
        return f"no task runs, and none is wanted: {resume} brings them back"
    if rest is Rest.HALF:
        resting = sum(not count for count in wanted.values())
        return f"half-way, {resting} of {len(wanted)} services rest: {resume}, or pause it again"
    return ""


def _tasks(services: Sequence[dict[str, Any]], told: list[str]) -> bool:
    """Check that every ECS service runs its desired number of tasks.

    Return False if there is none.
    """
    missing = [
        f"{service['serviceName']} {service['runningCount']}/{service['desiredCount']}"
        for service in services
        if service["runningCount"] < service["desiredCount"]
    ]
    if missing:
        raise Unwell(f"tasks are missing: {', '.join(missing)}")
    if not services:
        return False
    told.append(f"all tasks run, services: {len(services)}")
    return True


def _heartbeat(sight: Sight, told: list[str]) -> bool:
    """Check that the engine's heartbeat is recent. Return False if there has never been one.

    An engine that has just started, for example after a pause, gets time to send one.
    """
    deadline = time.monotonic() + SPEAKS_WITHIN_S
    while (age_s := _silent_s(sight)) is not None and age_s > FRESH_S:
        if time.monotonic() > deadline:
            raise Unwell(f"the engine was heard of {age_s:.0f} s ago")
        time.sleep(sight.cloud.poll_s)
    if age_s is None:
        told.append("no heartbeat of an engine")
        return False
    told.append(f"engine heard of {age_s:.0f} s ago")
    return True


def _silent_s(sight: Sight) -> float | None:
    """Return the age of the engine's last heartbeat in seconds, or None if there is none."""
    item = (
        sight.cloud.client("dynamodb")
        .get_item(
            TableName=sight.names.state_table, Key={"key": {"S": HEARTBEAT}}, ConsistentRead=True
        )
        .get("Item")
    )
    return None if item is None else time.time() - int(item["at_ms"]["N"]) / 1000
