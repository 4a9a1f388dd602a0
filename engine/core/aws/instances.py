"""Lookup of each service's live instance in AWS. All calls block."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, assert_never

import msgspec

from engine.core.aws.bindings import (
    NO_PROCESS_INSTANCE,
    AutoScalingGroup,
    AwsInstance,
    Binding,
    EcsService,
    LambdaAlias,
    SsmDocument,
    alias_instance,
    newest_instance,
    newest_task,
    tasks_by_service,
)
from engine.core.aws.clients import AWS_ERRORS, Client

MAX_TASKS_PER_DESCRIBE = 100
"""Maximum number of tasks in one DescribeTasks request (API reference)."""
MAX_LISTED_TASKS = 1_000
"""Maximum number of tasks to list.

ECS keeps stopped tasks for an hour, in which a service that cannot start creates hundreds.
"""
MAX_LOOKUPS_BY_NAME = 3
"""Maximum number of ECS services that one poll looks up by name.

An account allows 20 ListTasks and DescribeTasks calls a second ("Request throttling for the Amazon
ECS API"), and each process of the swarm polls separately.
"""


class AwsFleetStatus(NamedTuple):
    """The result of one poll of all services."""

    runs: dict[str, AwsInstance | None]
    """By service: its live instance, else its last one, or None if there is none."""
    refused: dict[str, Exception]
    """By service: the error that prevented its lookup."""


class AwsInstanceReader:
    """Finds the running task, EC2 instance or Lambda version behind each monitored service."""

    def __init__(self, client: Callable[[str], Client]) -> None:
        """Create the reader. ``client`` is the factory that creates each AWS client on first use."""
        self._make = client
        self._clients: dict[str, Client] = {}
        self._known: dict[EcsService, AwsInstance | None] = {}
        """The newest instance that ``fleet`` found for each service, or None if it never had one."""
        self._rotation_index = 0

    def client(self, service: str) -> Client:
        """Return the cached client for an AWS service."""
        if service not in self._clients:
            self._clients[service] = self._make(service)
        return self._clients[service]

    def live(self, binding: Binding) -> AwsInstance | None:
        """Return the running instance of the given AWS resource.

        If none is running, return the one that ran last, or None if there is none.

        Raises:
            BotoCoreError, ClientError: The AWS request failed.
        """
        match binding:
            case EcsService():
                running = newest_task(self.tasks(binding, "RUNNING"))
                return running or newest_task(self.tasks(binding, "STOPPED"))
            case LambdaAlias(function, alias):
                found = self.client("lambda").get_alias(FunctionName=function, Name=alias)
                return alias_instance(found)
            case AutoScalingGroup():
                return newest_instance(self.group(binding))
            case SsmDocument():
                return AwsInstance(binding.instance, NO_PROCESS_INSTANCE, alive=True)
            case _:
                assert_never(binding)

    def group(self, binding: AutoScalingGroup) -> Mapping[str, Any]:
        """Return an Auto Scaling group with its instances, or an empty mapping if it does not exist."""
        found = self.client("autoscaling").describe_auto_scaling_groups(
            AutoScalingGroupNames=[binding.group]
        )["AutoScalingGroups"]
        return dict(found[0]) if found else {}

    def tasks(self, binding: EcsService, status: str) -> list[Mapping[str, Any]]:
        """Return the tasks of an ECS service whose desired status is ``status``."""
        return self.described(binding.cluster, self.task_arns(binding, status))

    def task_arns(self, binding: EcsService, status: str) -> list[str]:
        """Return the ARNs of an ECS service's tasks whose desired status is ``status``."""
        pages = (
            self.client("ecs")
            .get_paginator("list_tasks")
            .paginate(
                cluster=binding.cluster,
                serviceName=binding.service,
                desiredStatus=status,
                PaginationConfig={"MaxItems": MAX_LISTED_TASKS},
            )
        )
        return [arn for page in pages for arn in page["taskArns"]]

    def described(self, cluster: str, arns: Sequence[str]) -> list[Mapping[str, Any]]:
        """Describe the tasks ``arns``. Tasks that ECS no longer has are omitted."""
        ecs, found = self.client("ecs"), []
        for first in range(0, len(arns), MAX_TASKS_PER_DESCRIBE):
            part = list(arns[first : first + MAX_TASKS_PER_DESCRIBE])
            found += ecs.describe_tasks(cluster=cluster, tasks=part)["tasks"]
        return found

    # --- polling all services at once -------------------------------------------------------------

    def fleet(self, bindings: Mapping[str, Binding]) -> AwsFleetStatus:
        """Return the live instances of all services. A failed request affects only its own services.

        One request covers a hundred ECS services as long as their tasks keep running. A replacement
        is looked up only for a task that has stopped.
        """
        fleet = AwsFleetStatus({}, {})
        clusters: dict[str, dict[str, EcsService]] = {}
        for name, binding in bindings.items():
            if isinstance(binding, EcsService):
                clusters.setdefault(binding.cluster, {})[name] = binding
                continue
            try:
                fleet.runs[name] = self.live(binding)
            except AWS_ERRORS as error:
                fleet.refused[name] = error
        for cluster, services in clusters.items():
            self._follow(cluster, services, fleet)
            gone = {name: it for name, it in services.items() if self._is_gone(name, it, fleet)}
            if gone:
                self._search(cluster, gone, fleet)
        return fleet

    def _is_gone(self, name: str, binding: EcsService, fleet: AwsFleetStatus) -> bool:
        instance = self._known.get(binding)
        return name not in fleet.refused and (instance is None or not instance.alive)

    def _follow(
        self, cluster: str, services: Mapping[str, EcsService], fleet: AwsFleetStatus
    ) -> None:
        """Refresh the status of the ECS tasks that earlier polls found."""
        known = [
            (name, it, instance)
            for name, it in services.items()
            if (instance := self._known.get(it))
        ]
        for first in range(0, len(known), MAX_TASKS_PER_DESCRIBE):
            part = known[first : first + MAX_TASKS_PER_DESCRIBE]
            try:
                descriptions = self.described(cluster, [instance.id for _, _, instance in part])
            except AWS_ERRORS as error:
                fleet.refused.update({name: error for name, _, _ in part})
                continue
            tasks = {task["taskArn"]: task for task in descriptions}
            for name, binding, instance in part:
                task = tasks.get(instance.id)
                now = (
                    newest_task([task]) if task else msgspec.structs.replace(instance, alive=False)
                )
                fleet.runs[name] = self._known[binding] = now

    def _search(self, cluster: str, gone: Mapping[str, EcsService], fleet: AwsFleetStatus) -> None:
        """Find the ECS tasks that have replaced the stopped tasks of the given services."""
        names, by_service = list(gone), None
        try:
            if len(names) > MAX_LOOKUPS_BY_NAME:
                by_service = self._all_tasks(cluster)
        except AWS_ERRORS as error:
            fleet.refused.update(dict.fromkeys(names, error))
        else:
            if by_service is None:
                first, self._rotation_index = (
                    self._rotation_index % len(names),
                    self._rotation_index + MAX_LOOKUPS_BY_NAME,
                )
                names = (names[first:] + names[:first])[:MAX_LOOKUPS_BY_NAME]
            for name in names:
                self._find(name, gone[name], by_service, fleet)
        for name in fleet.refused:
            # The known task has stopped, but a replacement may exist.
            fleet.runs.pop(name, None)

    def _all_tasks(self, cluster: str) -> dict[str, list[Mapping[str, Any]]] | None:
        """Return an ECS cluster's running tasks by service.

        Returns None if ``ListTasks`` has more than one page of results.
        """
        page = self.client("ecs").list_tasks(cluster=cluster)
        if page.get("nextToken"):
            return None
        return tasks_by_service(self.described(cluster, page["taskArns"]))

    def _find(
        self,
        name: str,
        binding: EcsService,
        by_service: Mapping[str, list[Mapping[str, Any]]] | None,
        fleet: AwsFleetStatus,
    ) -> None:
        try:
            if by_service is None:
                instance = newest_task(self.tasks(binding, "RUNNING"))
            else:
                instance = newest_task(by_service.get(binding.service.rpartition("/")[2], []))
            if instance is None and binding not in self._known:
                instance = newest_task(self.tasks(binding, "STOPPED"))
        except AWS_ERRORS as error:
            fleet.refused[name] = error
            return
        fleet.runs[name] = self._known[binding] = instance or self._known.get(binding)
