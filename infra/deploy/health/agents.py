"""Smoke test of the agents: their ECS tasks are running, the engine sends heartbeats and the harness answers."""

import time
from collections.abc import Sequence
from functools import partial
from typing import Any

from engine.core.installation import COMMAND
from infra.deploy.health.harness import check_harness
from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed, DeployCheckObservation
from infra.deploy.health.swarm import check_emulated_swarm
from infra.deploy.health.tasks import describe_services, desired_counts
from infra.deploy.pause_plan import PauseState, pause_state_of
from infra.deploy.run import DeployCheckVerdict
from infra.names import HARNESS_RESOURCE_TYPE

MAX_HEARTBEAT_AGE_S = 60.0
HEARTBEAT_TIMEOUT_S = 60.0
"""Wait for a fresh heartbeat. A running task must first load its code and read its ledger."""
HEARTBEAT = "heartbeat/engine"


def check_agents(sight: DeployCheckContext) -> DeployCheckObservation:
    """Check that the agents' ECS tasks are running and that the engine is alive.

    If the environment has an AgentCore harness, check that too.
    The verdict is ``CONTROL_PLANE_ONLY`` if there are no ECS services or no heartbeat to check.
    """
    if "AWS::ECS::Service" not in sight.kinds:
        return DeployCheckObservation("this assembly has no agents", DeployCheckVerdict.NOT_CHECKED)
    services = partial(describe_services, sight.cloud, sight.names.cluster)
    if resting := _pause_message(sight, desired_counts(services())):
        return DeployCheckObservation(resting, DeployCheckVerdict.PAUSED)
    details: list[str] = []
    if sight.environment.starts_emulator:
        # Emulated tasks are local processes, so query the swarm directly. Check the ECS services
        # afterwards, because the emulator's CloudFormation does not wait for them to stabilise.
        details.append(check_emulated_swarm(sight.emulator, sight.build))
        proven = [_check_tasks(services(), details)]
    else:
        proven = [_check_tasks(services(), details), _check_heartbeat(sight, details)]
    if HARNESS_RESOURCE_TYPE in sight.kinds:
        details.append(check_harness(sight))
    verdict = DeployCheckVerdict.OK if all(proven) else DeployCheckVerdict.CONTROL_PLANE_ONLY
    return DeployCheckObservation("; ".join(details), verdict)


def _pause_message(sight: DeployCheckContext, wanted: dict[str, int]) -> str:
    """Describe a fully or partly paused swarm, or return ``""`` if it is not paused."""
    rest = pause_state_of(wanted)
    resume = f"{COMMAND} deploy resume {sight.environment.name}"
    if rest is PauseState.WHOLE:
        return f"all services are scaled to zero; start them with {resume}"
    if rest is PauseState.HALF:
        resting = sum(not count for count in wanted.values())
        return (
            f"partly paused, {resting} of {len(wanted)} services are stopped: run {resume}, "
            "or pause again"
        )
    return ""


def _check_tasks(services: Sequence[dict[str, Any]], details: list[str]) -> bool:
    """Check that every ECS service runs its desired number of tasks.

    Return False if there are no services, and raise ``DeployCheckFailed`` if tasks are missing.
    """
    missing = [
        f"{service['serviceName']} {service['runningCount']}/{service['desiredCount']}"
        for service in services
        if service["runningCount"] < service["desiredCount"]
    ]
    if missing:
        raise DeployCheckFailed(f"tasks are missing: {', '.join(missing)}")
    if not services:
        return False
    details.append(f"all tasks are running, services: {len(services)}")
    return True


def _check_heartbeat(sight: DeployCheckContext, details: list[str]) -> bool:
    """Check that the engine's heartbeat is recent. Return False if there has never been one.

    An engine that has just started, for example after a pause, gets time to send one.
    """
    deadline = time.monotonic() + HEARTBEAT_TIMEOUT_S
    while (age_s := _heartbeat_age_s(sight)) is not None and age_s > MAX_HEARTBEAT_AGE_S:
        if time.monotonic() > deadline:
            raise DeployCheckFailed(f"the engine's last heartbeat was {age_s:.0f} s ago")
        time.sleep(sight.cloud.poll_s)
    if age_s is None:
        details.append("no engine heartbeat")
        return False
    details.append(f"last engine heartbeat {age_s:.0f} s ago")
    return True


def _heartbeat_age_s(sight: DeployCheckContext) -> float | None:
    """Return the age of the engine's last heartbeat in seconds, or None if there is none."""
    item = (
        sight.cloud.client("dynamodb")
        .get_item(
            TableName=sight.names.state_table, Key={"key": {"S": HEARTBEAT}}, ConsistentRead=True
        )
        .get("Item")
    )
    return None if item is None else time.time() - int(item["at_ms"]["N"]) / 1000
