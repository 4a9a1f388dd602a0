"""The executor that restarts and rolls back services on ECS, Lambda, Auto Scaling and SSM.

It implements ``engine.core.interfaces.Executor``, and uses the same certificates, preconditions and
journal as the other executors. Where AWS has a suitable field (a task's stop reason, a command's
comment), the request carries the action's key, so AWS can show after a crash whether the action was
done. The other requests set a desired state and are idempotent.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, assert_never

from engine.core.aws.bindings import (
    NO_PROCESS_INSTANCE,
    AutoScalingGroup,
    AwsInstance,
    Binding,
    EcsService,
    LambdaAlias,
    SsmDocument,
    fencing_number,
    is_complete,
    newest_task,
    outdated_instances,
)
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.core.aws.deployments import rolls_back_itself
from engine.core.aws.instances import AwsInstanceReader
from engine.core.aws.stacks import (
    LIST_MEMBERS,
    LIST_STACKS,
    UNIQUE,
    Member,
    members_in,
    members_of,
    stack_objection,
)
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import (
    Action,
    InstanceId,
    OutcomeKind,
    RedeployRelease,
    RestartService,
    RollBack,
)

REPLACEMENT_TIMEOUT_S = 120.0
"""Fargate needs half a minute to a minute for a new task."""
ROLLOUT_TIMEOUT_S = 720.0
"""The time for all instances of a group. The agents wait for a step for 15 minutes."""
POLL_INTERVAL_S = 1.0
"""Each poll makes two requests. ECS allows an account twenty per second."""


class AwsExecutor:
    """Executes actions on the AWS resources that ``bindings`` maps the services to."""

    def __init__(
        self,
        bindings: Mapping[str, Binding],
        client: Callable[[str], Client],
        poll_every_s: float = POLL_INTERVAL_S,
    ) -> None:
        """Store the bindings and ``client``, a factory that creates each AWS client on first use."""
        self._bindings = bindings
        self._runs = AwsInstanceReader(client)
        self._poll_every_s = poll_every_s
        self._is_frozen: Callable[[], bool] = bool

    def set_freeze_check(self, is_frozen: Callable[[], bool]) -> None:
        """End no further instance of a group while ``is_frozen`` returns true."""
        self._is_frozen = is_frozen

    async def perform(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Execute ``action`` if its precondition still holds. Idempotent for each ``key``.

        Raises:
            OSError: AWS is unreachable or denies the request. The outcome is unknown.
        """
        binding = self._bindings.get(action.service)
        if binding is None:
            return ExecutorReport(
                OutcomeKind.NOT_DONE, None, "no AWS resource is configured for the service"
            )
        known = await self.observe(key, action)
        if known.outcome is not OutcomeKind.NOT_DONE:
            return known
        instance = await self._call(self._runs.live, binding)
        objection = await self._call(self._objection, binding, action, instance)
        if objection := objection or await self._call(self._stack_objection, binding):
            live = None if instance is None else instance.process_instance
            return ExecutorReport(OutcomeKind.NOT_DONE, live, objection)
        match action:
            case RestartService():
                done = await self._call(self._restart, binding, instance, key)
            case RollBack() | RedeployRelease():
                done = await self._call(self._release, binding, action.to_release)
            case _:
                assert_never(action)
        if not done:
            return ExecutorReport(
                OutcomeKind.NOT_DONE, None, "this resource does not support the action"
            )
        if isinstance(binding, AutoScalingGroup) and not isinstance(action, RestartService):
            try:
                async with asyncio.timeout(ROLLOUT_TIMEOUT_S):
                    obstacle = await self._replace_instances(binding, action.to_release)
            except TimeoutError:
                obstacle = "not all instances are replaced yet"
            if obstacle:
                reason = f"the launch template is restored, but {obstacle}"
                return ExecutorReport(OutcomeKind.UNKNOWN, None, reason)
        return await self._settled(key, action, binding)

    async def _replace_instances(self, binding: AutoScalingGroup, release: str) -> str:
        """Replace one instance at a time, each after its predecessor's replacement has warmed up.

        Return why that had to end early, or an empty string.
        """
        ended, is_warm = "", True
        while outdated := outdated_instances(
            group := await self._call(self._runs.group, binding), release
        ):
            delay_s = self._poll_every_s
            if ended in outdated or not is_complete(group) or self._is_frozen():
                is_warm = False
            elif is_warm:
                if objection := await self._call(self._stack_objection, binding):
                    return objection
                ended, is_warm = outdated[0], False
                await self._call(self._end_instance, ended)
            else:
                waits = ("DefaultInstanceWarmup", "HealthCheckGracePeriod")
                delay_s, is_warm = max(group.get(it, 0) for it in waits), True
            await asyncio.sleep(delay_s)
        return ""

    def _stack_objection(self, binding: Binding) -> str:
        """Return why CloudFormation may be at work on the resource, or an empty string."""
        client, targets = self._runs.client("cloudformation"), self._stack_members(binding)
        lists = {
            LIST_STACKS: client.get_paginator("list_stacks"),
            LIST_MEMBERS: client.get_paginator("list_stack_resources"),
        }
        try:
            return stack_objection(
                lambda name, **request: lists[name].paginate(**request).build_full_result(), targets
            )
        except AWS_ERRORS as error:
            return f"a stack update cannot be ruled out: {' or '.join(lists)} has failed ({error_code(error)})"

    def _stack_members(self, binding: Binding) -> list[Member]:
        match binding:
            case EcsService(cluster, service):
                return members_of("ecs", f"{cluster.split('/')[-1]}/{service.split('/')[-1]}")
            case LambdaAlias(function, alias):
                name = function.rpartition(":")[2]
                return [("lambda", name), ("alias", f"{name}:{alias}")]
            case AutoScalingGroup(group):
                template = self._runs.group(binding).get("LaunchTemplate", {})
                return [("asg", group), *members_in(template)]
            case SsmDocument(_, instance):
                return [(UNIQUE, instance)]
            case _:
                assert_never(binding)

    def _objection(self, binding: Binding, action: Action, instance: AwsInstance | None) -> str:
        """Return why ``action`` must not run now, or an empty string."""
        changed = "the process instance has changed since the plan was made"
        if isinstance(action, RestartService):
            if (count := self._instance_count(binding)) > 1:
                return f"it has {count} instances, and nothing shows which of them fails"
            return (
                "" if _matches_precondition(instance, action.process_instance, binding) else changed
            )
        releases = {instance.process_instance.release} if instance else set[str]()
        if isinstance(binding, EcsService) and (service := self._service(binding)):
            if rolls_back_itself(service):
                return "a deployment is in progress, and ECS rolls it back if it fails"
            releases = {str(service.get("taskDefinition")).rpartition("/")[2]}
        elif isinstance(binding, AutoScalingGroup):
            instances = self._runs.group(binding).get("Instances", ())
            versions = {str(it.get("LaunchTemplate", {}).get("Version")) for it in instances}
            releases = versions - {action.to_release}
        if isinstance(action, RedeployRelease) or isinstance(binding, SsmDocument):
            return ""
        # A crash loop replaces its tasks, so only the release identifies what is rolled back.
        return "" if releases == {action.process_instance.release} else changed

    def _instance_count(self, binding: Binding) -> int:
        if isinstance(binding, AutoScalingGroup):
            return int(self._runs.group(binding).get("DesiredCapacity", 0))
        if isinstance(binding, EcsService):
            return len(self._runs.task_arns(binding, "RUNNING"))
        return 1

    def _service(self, binding: EcsService) -> Mapping[str, Any]:
        """Describe an ECS service. Return nothing to a role that was written for an earlier release."""
        try:
            found = self._runs.client("ecs").describe_services(
                cluster=binding.cluster, services=[binding.service]
            )
        except AWS_ERRORS as error:
            if error_code(error).startswith("AccessDenied"):
                return {}
            raise
        return next(iter(found["services"]), {})

    async def observe(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Look up an action's outcome by its idempotency key: done, not done (safe to execute) or unknown.

        Raises:
            OSError: AWS is unreachable or denies the request. The outcome is unknown.
        """
        binding = self._bindings.get(action.service)
        if binding is None:
            return ExecutorReport(
                OutcomeKind.NOT_DONE, None, "no AWS resource is configured for the service"
            )
        report = await self._call(self._observed, binding, key, action)
        if report.outcome is OutcomeKind.DONE and _is_replaced(binding, action):
            # A stopped instance may live for another 30 s, so wait until its replacement is up.
            return await self._settled(key, action, binding)
        return report

    async def _settled(self, key: ActionKey, action: Action, binding: Binding) -> ExecutorReport:
        """Wait until a new process instance or the target release is live, and report it."""
        try:
            async with asyncio.timeout(REPLACEMENT_TIMEOUT_S):
                while True:
                    report = await self._call(self._came, binding, key, action)
                    if report is not None:
                        return report
                    await asyncio.sleep(self._poll_every_s)
        except TimeoutError:
            return ExecutorReport(OutcomeKind.UNKNOWN, None, "no new instance started in time")

    async def _call[T](self, work: Callable[..., T], *args: object) -> T:
        """Run blocking ``work`` in a thread and convert AWS errors to ``OSError``."""
        try:
            return await asyncio.to_thread(work, *args)
        except AWS_ERRORS as error:
            raise ConnectionError(f"AWS: {error_code(error)}") from None

    # --- Observing outcomes (runs in a thread) ----------------------------------------------------

    def _came(self, binding: Binding, key: ActionKey, action: Action) -> ExecutorReport | None:
        """Return the action's report once the resulting process instance is live, else None."""
        if isinstance(binding, SsmDocument):
            report = self._command_report(binding, key)
            return report if report.outcome is OutcomeKind.DONE else None
        if isinstance(binding, EcsService):
            instance = newest_task(self._runs.tasks(binding, "RUNNING"))
        else:
            instance = self._runs.live(binding)
        if instance is None or not instance.alive:
            return None
        if isinstance(action, RestartService):
            there = instance.process_instance.pid != action.process_instance.pid
        else:
            there = _is_live(instance, action.to_release)
        return ExecutorReport(OutcomeKind.DONE, instance.process_instance) if there else None

    def _observed(self, binding: Binding, key: ActionKey, action: Action) -> ExecutorReport:
        instance = self._runs.live(binding)
        live = None if instance is None else instance.process_instance
        if isinstance(action, RollBack | RedeployRelease):
            there = instance is not None and _is_live(instance, action.to_release)
            if there and isinstance(binding, AutoScalingGroup):
                there = not outdated_instances(self._runs.group(binding), action.to_release)
            return ExecutorReport(OutcomeKind.DONE if there else OutcomeKind.NOT_DONE, live)
        match binding:
            case EcsService(cluster):
                meant = action.process_instance.pid
                arns = self._runs.task_arns(binding, "STOPPED")
                ended = self._runs.described(
                    cluster, [arn for arn in arns if fencing_number(arn) == meant]
                )
                done = any(action_marker(key) in task.get("stoppedReason", "") for task in ended)
            case SsmDocument():
                return self._command_report(binding, key)
            case AutoScalingGroup():
                # A terminated instance leaves its group, and only the actuator may terminate it.
                done = live is not None and live.pid != action.process_instance.pid
            case LambdaAlias():
                done = False
            case _:
                assert_never(binding)
        return ExecutorReport(OutcomeKind.DONE if done else OutcomeKind.NOT_DONE, live)

    def _command_report(self, binding: SsmDocument, key: ActionKey) -> ExecutorReport:
        command = self._command(binding, key)
        if command is None:
            return ExecutorReport(OutcomeKind.NOT_DONE)
        if command["Status"] == "Success":
            return ExecutorReport(OutcomeKind.DONE, NO_PROCESS_INSTANCE)
        ended = command["Status"] not in {"Pending", "InProgress"}
        return ExecutorReport(
            OutcomeKind.UNKNOWN,
            None,
            "the command failed" if ended else "the command is still running",
        )

    def _command(self, binding: SsmDocument, key: ActionKey) -> Mapping[str, Any] | None:
        pages = (
            self._runs.client("ssm")
            .get_paginator("list_commands")
            .paginate(
                InstanceId=binding.instance,
                Filters=[{"key": "DocumentName", "value": binding.document}],
            )
        )
        for page in pages:
            for command in page["Commands"]:
                if command.get("Comment") == action_marker(key):
                    return dict(command)
        return None

    # --- Making changes (runs in a thread) --------------------------------------------------------

    def _restart(self, binding: Binding, instance: AwsInstance | None, key: ActionKey) -> bool:
        match binding:
            case EcsService(cluster):
                if instance is not None:
                    self._runs.client("ecs").stop_task(
                        cluster=cluster, task=instance.id, reason=action_marker(key)
                    )
                return instance is not None
            case AutoScalingGroup():
                if instance is not None and not instance.is_ending:
                    self._end_instance(instance.id)
                return instance is not None
            case SsmDocument():
                self._runs.client("ssm").send_command(
                    InstanceIds=[binding.instance],
                    DocumentName=binding.document,
                    Parameters=binding.parameters,
                    Comment=action_marker(key),
                )
                return True
            case LambdaAlias():
                return False
            case _:
                assert_never(binding)

    def _release(self, binding: Binding, release: str) -> bool:
        match binding:
            case EcsService(cluster, service):
                self._runs.client("ecs").update_service(
                    cluster=cluster, service=service, taskDefinition=release
                )
                return True
            case LambdaAlias(function, alias):
                self._runs.client("lambda").update_alias(
                    FunctionName=function,
                    Name=alias,
                    FunctionVersion=release,
                    # Without this, another version would keep its share of the traffic.
                    RoutingConfig={"AdditionalVersionWeights": {}},
                )
                return True
            case AutoScalingGroup(group, template):
                self._runs.client("autoscaling").update_auto_scaling_group(
                    AutoScalingGroupName=group,
                    LaunchTemplate={"LaunchTemplateName": template, "Version": release},
                )
                return True
            case SsmDocument():
                return False
            case _:
                assert_never(binding)

    def _end_instance(self, instance: str) -> None:
        """Have Auto Scaling replace an instance."""
        self._runs.client("autoscaling").terminate_instance_in_auto_scaling_group(
            InstanceId=instance, ShouldDecrementDesiredCapacity=False
        )


def action_marker(key: ActionKey) -> str:
    """Return the text that identifies an action in AWS.

    It contains the certificate and the step, and has at most 100 characters.
    """
    return f"incident-commander {key.certificate.hex()[:40]} {key.step}{' undo' * key.undo}"


def _is_replaced(binding: Binding, action: Action) -> bool:
    """Check whether ``action`` stops a process instance that AWS then replaces."""
    return isinstance(action, RestartService) and isinstance(binding, EcsService | AutoScalingGroup)


def _is_live(instance: AwsInstance, release: str) -> bool:
    """Check whether the given AWS instance runs ``release`` and that release gets all traffic."""
    return instance.process_instance.release == release and instance.takes_all


def _matches_precondition(
    instance: AwsInstance | None, meant: InstanceId, binding: Binding
) -> bool:
    """Check whether the running AWS instance is still the one that the action targets."""
    if isinstance(binding, SsmDocument):
        return True  # An SSM document is not tied to a process instance.
    if isinstance(binding, LambdaAlias):
        return instance is not None and instance.process_instance.release == meant.release
    return instance is not None and instance.process_instance == meant
