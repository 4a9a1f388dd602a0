"""Queries ECS services for their desired and actual task counts."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from botocore.exceptions import ClientError

from infra.deploy.cloud import AwsAccountClient

SERVICES_PER_REQUEST = 10
"""Maximum number of services in one ``DescribeServices`` request."""
TASKS_PER_REQUEST = 100
SERVICE_GROUP_PREFIX = "service:"
"""Prefix of the ``group`` field of a task that belongs to a service."""


def describe_services(cloud: AwsAccountClient, cluster: str) -> list[dict[str, Any]]:
    """Return all services of an ECS cluster, or none if the cluster does not exist.

    Raises:
        ClientError: AWS cannot be queried.
    """
    ecs = cloud.client("ecs")
    try:
        arns = [
            arn
            for page in ecs.get_paginator("list_services").paginate(cluster=cluster)
            for arn in page["serviceArns"]
        ]
    except ClientError as error:
        if error.response["Error"]["Code"] == "ClusterNotFoundException":
            return []
        raise
    services: list[dict[str, Any]] = []
    for some in _batches(arns, SERVICES_PER_REQUEST):
        services += ecs.describe_services(cluster=cluster, services=some)["services"]
    return services


def desired_counts(services: Iterable[dict[str, Any]]) -> dict[str, int]:
    """Return the desired task count of each service."""
    return {service["serviceName"]: service["desiredCount"] for service in services}


def task_statuses(cloud: AwsAccountClient, cluster: str) -> dict[str, Counter[str]]:
    """Return the number of tasks in each status (``lastStatus``) for each service.

    Tasks are queried directly, because a service stops counting a task as soon as its stop is
    requested, while the process may run for another 30 s.

    Raises:
        ClientError: AWS cannot be queried.
    """
    ecs = cloud.client("ecs")
    arns = [
        arn
        for desired in ("RUNNING", "STOPPED")
        for page in ecs.get_paginator("list_tasks").paginate(cluster=cluster, desiredStatus=desired)
        for arn in page["taskArns"]
    ]
    found: dict[str, Counter[str]] = {}
    for some in _batches(arns, TASKS_PER_REQUEST):
        for task in ecs.describe_tasks(cluster=cluster, tasks=some)["tasks"]:
            service = str(task.get("group", "")).removeprefix(SERVICE_GROUP_PREFIX)
            found.setdefault(service, Counter())[task["lastStatus"]] += 1
    return found


def _batches(arns: list[str], size: int) -> Iterator[list[str]]:
    for first in range(0, len(arns), size):
        yield arns[first : first + size]
