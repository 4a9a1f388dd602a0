"""Mapping of monitored services to the AWS resources that run them. No I/O.

Each running instance gets a numeric ID, its fencing number, derived from its task ID or EC2
instance ID. A remediation action names that number and so targets exactly one instance, as it does
on a host by PID and start time.
"""

import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

import msgspec

from engine.core.exit_codes import code_text
from engine.core.types import InstanceId

ID_DIGITS = 12
"""Number of hex digits of an ID that form the fencing number: 48 bits, below any wire limit."""

NO_PROCESS_INSTANCE = InstanceId(0, 0, "")
"""Placeholder for resources whose instances AWS does not distinguish."""


class EcsService(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="ecs"):
    """An ECS service, which is restarted only if it has one task. Its release is its task definition, ``family:revision``."""

    cluster: str
    """The name of the ECS cluster."""
    service: str
    """The name of the ECS service."""


class LambdaAlias(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="lambda"):
    """A Lambda function behind an alias. Its release is the version that the alias points to."""

    function: str
    """The name of the Lambda function."""
    alias: str
    """The alias that points to the live version."""


class AutoScalingGroup(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="asg"):
    """An Auto Scaling group, which is restarted only if it has one instance. Its release is the launch template's version."""

    group: str
    """The name of the Auto Scaling group."""
    template: str
    """Name of the launch template."""


class SsmDocument(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="ssm"):
    """A service on a managed instance that an SSM document restarts.

    The operator supplies the document and its parameters. They never contain telemetry.
    """

    document: str
    """The name of the SSM document that restarts the service."""
    instance: str
    """The id of the managed instance."""
    parameters: dict[str, list[str]] = {}
    """The parameters to pass to the document, by name."""


Binding = EcsService | LambdaAlias | AutoScalingGroup | SsmDocument


class AwsInstance(msgspec.Struct, frozen=True):
    """One running copy of a service as AWS reports it: a task, an EC2 instance or a Lambda version."""

    id: str
    """The task ARN, EC2 instance ID or Lambda function version."""
    process_instance: InstanceId = msgspec.field(name="generation")
    alive: bool
    """Whether the instance is running and no stop was requested. A stop can take half a minute."""
    is_ending: bool = False
    """Whether a stop was requested."""
    takes_all: bool = True
    """False while an alias routes some of its calls to another version."""
    exit: str = ""
    """Why a task has stopped."""


def fencing_number(identity: str) -> int:
    """Derive a number from an ECS task ID or EC2 instance ID.

    A remediation action names this fencing number, so that it affects only that instance.

    Raises:
        ValueError: The ID is not a hexadecimal AWS ID.
    """
    return int(identity.rpartition("/")[2].rpartition("-")[2][:ID_DIGITS], 16)


def newest_task(tasks: list[Mapping[str, Any]]) -> AwsInstance | None:
    """Return the running task, else the one that ran last, or None if there is none.

    ``tasks`` comes from ``DescribeTasks``.
    """
    runs = [_task_instance(task) for task in tasks]
    return max(
        runs,
        key=lambda instance: (instance.alive, instance.process_instance.started_ms),
        default=None,
    )


def tasks_by_service(tasks: Iterable[Mapping[str, Any]]) -> dict[str, list[Mapping[str, Any]]]:
    """Group the tasks of one cluster by the name of the ECS service that started them."""
    found: dict[str, list[Mapping[str, Any]]] = {}
    for task in tasks:
        kind, _, service = str(task.get("group", "")).partition(":")
        if kind == "service":
            found.setdefault(service, []).append(task)
    return found


def _task_instance(task: Mapping[str, Any]) -> AwsInstance:
    started = task.get("startedAt") or task.get("createdAt")
    is_ending = task.get("desiredStatus") == "STOPPED"
    return AwsInstance(
        task["taskArn"],
        InstanceId(
            fencing_number(task["taskArn"]),
            to_unix_ms(started),
            task["taskDefinitionArn"].rpartition("/")[2],
        ),
        task.get("lastStatus") == "RUNNING" and not is_ending,
        is_ending,
        exit=_exit_of(task),
    )


def _exit_of(task: Mapping[str, Any]) -> str:
    """Return the name of ECS's error or the exit code. The rest of ECS's reason may be private."""
    containers = task.get("containers", ())
    reasons = (*(it.get("reason") for it in containers), task.get("stoppedReason"))
    errors = (found[0] for it in reasons if (found := re.match(r"[A-Za-z]{1,60}Error", it or "")))
    codes = (code_text(it["exitCode"]) for it in containers if it.get("exitCode"))
    return next(errors, "") or next(codes, "")


def newest_instance(group: Mapping[str, Any]) -> AwsInstance | None:
    """Return the in-service instance of a group from ``DescribeAutoScalingGroups``."""
    found = []
    for instance in group.get("Instances", ()):
        version = str(instance.get("LaunchTemplate", {}).get("Version", ""))
        number = fencing_number(instance["InstanceId"])
        alive, is_ending = instance.get("LifecycleState") == "InService", _is_ending(instance)
        found.append(
            AwsInstance(instance["InstanceId"], InstanceId(number, 0, version), alive, is_ending)
        )
    return max(
        found, key=lambda candidate: (candidate.alive, not candidate.is_ending), default=None
    )


def outdated_instances(group: Mapping[str, Any], release: str) -> list[str]:
    """Return the IDs of the group's instances that run a version other than ``release``.

    A group uses a new template version only for new instances. It does not replace existing ones.
    """
    return [
        instance["InstanceId"]
        for instance in group.get("Instances", ())
        if str(instance.get("LaunchTemplate", {}).get("Version", "")) != release
        and _is_member(instance)
    ]


def is_complete(group: Mapping[str, Any]) -> bool:
    """Check whether a group has its desired number of healthy instances, and none that is starting."""
    staying = [it for it in group.get("Instances", ()) if _is_member(it)]
    states = {(it.get("LifecycleState"), str(it.get("HealthStatus")).lower()) for it in staying}
    return len(staying) >= group.get("DesiredCapacity", 0) and states <= {("InService", "healthy")}


def _is_member(instance: Mapping[str, Any]) -> bool:
    """Check whether an instance counts for its group. A person may be examining one in standby."""
    return not (_is_ending(instance) or str(instance.get("LifecycleState")).endswith("Standby"))


def _is_ending(instance: Mapping[str, Any]) -> bool:
    return str(instance.get("LifecycleState", "")).startswith(("Terminat", "Detach"))


def alias_instance(alias: Mapping[str, Any]) -> AwsInstance:
    """Return the Lambda version that a ``GetAlias`` response points to, as a running instance."""
    version = str(alias["FunctionVersion"])
    weights = (alias.get("RoutingConfig") or {}).get("AdditionalVersionWeights") or {}
    return AwsInstance(
        version, InstanceId(0, 0, version), alive=True, takes_all=not any(weights.values())
    )


def to_unix_ms(at: datetime | None) -> int:
    """Convert ``at`` to Unix milliseconds. Return 0 for None."""
    return 0 if at is None else round(at.timestamp() * 1_000)
