"""An AWS action is done when its effect is visible, not when AWS has accepted the request."""

import asyncio
from collections import Counter
from datetime import UTC, datetime
from typing import Any

import pytest

from engine.core.aws.bindings import (
    AutoScalingGroup,
    Binding,
    EcsService,
    LambdaAlias,
    SsmDocument,
    fencing_number,
)
from engine.core.interfaces import ActionKey
from engine.core.types import InstanceId, OutcomeKind, RestartService, RollBack, ServiceName
from engine.remediation.actuator.aws_executor import AwsExecutor
from engine.server.actuator.executors import RoutingExecutor
from tests.unit.core.aws.ecs import Ecs
from tests.unit.core.aws.service import clients_of
from tests.unit.core.aws.stacks import CloudFormation
from tests.until import until

NAME = ServiceName("orders")
KEY = ActionKey(bytes(32), 0)


def executor(binding: Binding, **services: object) -> AwsExecutor:
    services.setdefault("cloudformation", CloudFormation())
    return AwsExecutor({NAME: binding}, clients_of(**services), poll_every_s=0.01)


async def test_a_restart_is_done_when_another_task_runs() -> None:
    ecs = Ecs()
    old = ecs.start("orders")
    began_ms = round(ecs.tasks[old]["createdAt"].timestamp() * 1_000)
    action = RestartService(NAME, InstanceId(fencing_number(old), began_ms, "shop:1"))
    aws_executor = executor(EcsService("shop", "orders"), ecs=ecs)

    restarting = asyncio.create_task(aws_executor.perform(KEY, action))
    await until(lambda: ecs.tasks[old]["desiredStatus"] == "STOPPED", 10)
    assert ecs.tasks[old]["lastStatus"] == "RUNNING"
    # An actuator that restarts in the meantime also waits, and stops no further task.
    again = asyncio.create_task(
        executor(EcsService("shop", "orders"), ecs=ecs).perform(KEY, action)
    )
    polls = ecs.calls["ListTasks"]
    await until(lambda: ecs.calls["ListTasks"] > polls + 8, 10)
    assert not restarting.done()
    assert not again.done()
    ecs.pass_time()

    report = await restarting
    assert report.outcome is OutcomeKind.DONE
    assert report.process_instance is not None
    assert report.process_instance.pid != action.process_instance.pid
    assert await again == report
    assert ecs.calls["StopTask"] == 1


class Lambda:
    """A fake Lambda function whose alias sends 10 % of its calls to a canary version."""

    def __init__(self) -> None:
        self.alias: dict[str, Any] = {
            "FunctionVersion": "1",
            "RoutingConfig": {"AdditionalVersionWeights": {"2": 0.1}},
        }

    def GetAlias(self, FunctionName: str, Name: str) -> dict[str, Any]:  # noqa: N802, N803
        return self.alias

    def UpdateAlias(  # noqa: N802
        self,
        FunctionName: str,  # noqa: N803
        Name: str,  # noqa: N803
        FunctionVersion: str,  # noqa: N803
        RoutingConfig: dict[str, Any] | None = None,  # noqa: N803
    ) -> dict[str, Any]:
        self.alias["FunctionVersion"] = FunctionVersion
        if RoutingConfig is not None:
            self.alias["RoutingConfig"] = RoutingConfig
        return self.alias


async def test_a_release_gets_all_calls_of_an_alias() -> None:
    function = Lambda()
    aws_executor = executor(LambdaAlias("orders", "live"), **{"lambda": function})

    report = await aws_executor.perform(KEY, RollBack(NAME, InstanceId(0, 0, "1"), "1"))

    assert report.outcome is OutcomeKind.DONE
    assert function.alias["RoutingConfig"] == {"AdditionalVersionWeights": {}}


class AutoScaling:
    """A fake Auto Scaling group of one instance, which keeps the version it was launched with."""

    def __init__(self) -> None:
        self.calls: Counter[str] = Counter()
        self.version, self.desired = "2", 1
        self.instances = [self._instance("i-0000000000000000a")]

    def _instance(self, name: str) -> dict[str, Any]:
        return {
            "InstanceId": name,
            "AvailabilityZone": "us-east-1a",
            "LifecycleState": "InService",
            "HealthStatus": "Healthy",
            "ProtectedFromScaleIn": False,
            "LaunchTemplate": {"LaunchTemplateName": "orders", "Version": self.version},
        }

    def DescribeAutoScalingGroups(self, AutoScalingGroupNames: list[str]) -> dict[str, Any]:  # noqa: N802, N803
        group = {
            "AutoScalingGroupName": AutoScalingGroupNames[0],
            "MinSize": 1,
            "MaxSize": 1,
            "DesiredCapacity": self.desired,
            "DefaultCooldown": 300,
            "AvailabilityZones": ["us-east-1a"],
            "HealthCheckType": "EC2",
            "CreatedTime": datetime(2026, 1, 1, tzinfo=UTC),
            "Instances": self.instances,
            "LaunchTemplate": {"LaunchTemplateId": "lt-1", "Version": self.version},
        }
        return {"AutoScalingGroups": [group]}

    def UpdateAutoScalingGroup(  # noqa: N802
        self,
        AutoScalingGroupName: str,  # noqa: N803
        LaunchTemplate: dict[str, str],  # noqa: N803
    ) -> dict[str, Any]:
        self.version = LaunchTemplate["Version"]
        return {}

    def TerminateInstanceInAutoScalingGroup(  # noqa: N802
        self,
        InstanceId: str,  # noqa: N803
        ShouldDecrementDesiredCapacity: bool,  # noqa: N803
    ) -> dict[str, Any]:
        for instance in self.instances:
            if instance["InstanceId"] == InstanceId:
                instance["LifecycleState"] = "Terminating"
        self.instances.append(self._instance("i-b0000000000000000"))
        return {}


async def test_a_release_of_a_group_replaces_its_instance() -> None:
    group = AutoScaling()
    aws_executor = executor(AutoScalingGroup("orders", "orders"), autoscaling=group)
    live = InstanceId(fencing_number("i-0000000000000000a"), 0, "2")

    report = await aws_executor.perform(KEY, RollBack(NAME, live, "1"))

    assert report.outcome is OutcomeKind.DONE
    assert report.process_instance is not None
    assert report.process_instance.release == "1"
    assert group.calls["TerminateInstanceInAutoScalingGroup"] == 1


class SlowGroup(AutoScaling):
    """Three instances. A replacement stays pending until the test puts it in service."""

    def __init__(self):
        super().__init__()
        self.desired = 3
        self.instances = [self._instance(f"i-{it}{'0' * 16}") for it in "123"]

    def TerminateInstanceInAutoScalingGroup(self, **request):  # noqa: N802
        super().TerminateInstanceInAutoScalingGroup(**request)
        self.instances[-1] |= {
            "InstanceId": f"i-{len(self.instances)}{'0' * 16}",
            "LifecycleState": "Pending",
        }
        return {}


async def test_a_rollback_ends_an_instance_only_after_the_last_replacement_is_in_service():
    group = SlowGroup()
    aws = executor(AutoScalingGroup("orders", "orders"), autoscaling=group)
    rollback = asyncio.create_task(aws.perform(KEY, RollBack(NAME, InstanceId(0, 0, "2"), "1")))

    for ended in (1, 2, 3):
        await until(lambda: group.instances[-1]["LifecycleState"] == "Pending", 30)
        polls = group.calls["DescribeAutoScalingGroups"] + 5
        await until(lambda: rollback.done() or group.calls["DescribeAutoScalingGroups"] > polls, 30)  # noqa: B023
        assert group.calls["TerminateInstanceInAutoScalingGroup"] == ended
        group.instances[-1]["LifecycleState"] = "InService"

    assert (await rollback).outcome is OutcomeKind.DONE


async def test_a_freeze_pauses_the_rollback_of_a_group():
    group, action = SlowGroup(), RollBack(NAME, InstanceId(0, 0, "2"), "1")
    aws = RoutingExecutor({NAME: executor(AutoScalingGroup("orders", "orders"), autoscaling=group)})
    aws.set_freeze_check(lambda: len(group.instances) > 3)
    rollback = asyncio.create_task(aws.perform(KEY, action))
    await until(lambda: len(group.instances) > 3, 30)

    group.instances[-1]["LifecycleState"] = "InService"
    polls = group.calls["DescribeAutoScalingGroups"] + 5
    await until(lambda: group.calls["DescribeAutoScalingGroups"] > polls, 30)
    rollback.cancel()

    assert group.calls["TerminateInstanceInAutoScalingGroup"] == 1


async def test_a_restart_stops_none_of_several_tasks():
    ecs = Ecs()
    _, newest = ecs.start("orders"), ecs.start("orders")
    began_ms = round(ecs.tasks[newest]["createdAt"].timestamp() * 1_000)
    action = RestartService(NAME, InstanceId(fencing_number(newest), began_ms, "shop:1"))

    report = await executor(EcsService("shop", "orders"), ecs=ecs).perform(KEY, action)

    assert (report.outcome, ecs.calls["StopTask"]) == (OutcomeKind.NOT_DONE, 0)


async def test_a_crash_loop_is_rolled_back_unless_the_circuit_breaker_does_that():
    breaker = {"enable": True, "rollback": True}
    ecs = Ecs(
        service={
            "taskDefinition": "task-definition/shop:2",
            "deployments": [{"status": "PRIMARY", "rolloutState": "IN_PROGRESS"}],
            "deploymentConfiguration": {"deploymentCircuitBreaker": breaker},
        }
    )
    ecs.end(planned := ecs.start("orders", release="shop:2"))
    ecs.start("orders", release="shop:2")
    action = RollBack(NAME, InstanceId(fencing_number(planned), 0, "shop:2"), "shop:1")
    aws = executor(EcsService("shop", "orders"), ecs=ecs)

    assert (await aws.perform(KEY, action)).outcome is OutcomeKind.NOT_DONE
    assert not ecs.calls["UpdateService"]

    breaker["rollback"] = False
    assert (await aws.perform(KEY, action)).outcome is OutcomeKind.DONE


class Ssm:
    def __init__(self):
        self.commands = []

    def ListCommands(self, **_):  # noqa: N802
        return {"Commands": self.commands}

    def SendCommand(self, Comment, **_):  # noqa: N802, N803
        self.commands.append({"Comment": Comment, "Status": "Success"})
        return {}


ARN = "arn:aws:{}:us-east-1:111122223333:{}"
SERVICE = ("ECS::Service", ARN.format("ecs", "service/shop/orders"))
GROUP, INSTANCE = ("AutoScaling::AutoScalingGroup", "orders"), "i-0000000000000000a"
FUNCTION_ARN = ARN.format("lambda", "function:orders")
ROLLBACK = RollBack(NAME, InstanceId(0, 0, "2"), "1")
ALIAS_ROLLBACK = RollBack(NAME, InstanceId(0, 0, "1"), "3")
ECS_ROLLBACK = RollBack(NAME, InstanceId(0, 0, "shop:1"), "shop:2")
RESTART = RestartService(NAME, InstanceId(fencing_number(INSTANCE), 0, "2"))


@pytest.mark.parametrize(
    ("binding", "action", "member"),
    [
        (EcsService("shop", "orders"), ECS_ROLLBACK, SERVICE),
        (EcsService(ARN.format("ecs", "cluster/shop"), "orders"), ECS_ROLLBACK, SERVICE),
        (AutoScalingGroup("orders", "orders"), ROLLBACK, GROUP),
        (AutoScalingGroup("orders", "orders"), ROLLBACK, ("EC2::LaunchTemplate", "lt-1")),
        (AutoScalingGroup("orders", "orders"), RESTART, GROUP),
        (LambdaAlias(FUNCTION_ARN, "live"), ALIAS_ROLLBACK, ("Lambda::Function", "orders")),
        (LambdaAlias("orders", "live"), ALIAS_ROLLBACK, ("Lambda::Alias", f"{FUNCTION_ARN}:live")),
        (SsmDocument("restart", INSTANCE), RESTART, ("EC2::Instance", INSTANCE)),
    ],
)
async def test_no_action_runs_beside_an_update_of_its_stack(binding, action, member):
    stacks, ecs = CloudFormation(), Ecs()
    ecs.start("orders")
    ecs.service = {"taskDefinition": "task-definition/shop:1"}
    services = {"ecs": ecs, "autoscaling": AutoScaling(), "lambda": Lambda(), "ssm": Ssm()}
    aws = executor(binding, cloudformation=stacks, **services)
    stacks.add("data", ("DynamoDB::Table", "orders"), status="UPDATE_IN_PROGRESS")
    stacks.add("app", member, status="UPDATE_ROLLBACK_IN_PROGRESS")

    report = await aws.perform(KEY, action)
    assert report.outcome is OutcomeKind.NOT_DONE
    assert "changing the stack app" in str(report)

    stacks.add("app", member)
    stacks.error = "AccessDenied"
    report = await aws.perform(KEY, action)
    assert report.outcome is OutcomeKind.NOT_DONE
    assert "cloudformation:ListStacks" in str(report)

    stacks.error = ""
    assert (await aws.perform(KEY, action)).outcome is OutcomeKind.DONE


async def test_a_stack_update_ends_the_rollback_of_a_group():
    group, stacks = SlowGroup(), CloudFormation()
    aws = executor(AutoScalingGroup("orders", "orders"), autoscaling=group, cloudformation=stacks)
    rollback = asyncio.create_task(aws.perform(KEY, ROLLBACK))
    await until(lambda: group.instances[-1]["LifecycleState"] == "Pending", 30)

    stacks.add("app", GROUP, status="UPDATE_IN_PROGRESS")
    group.instances[-1]["LifecycleState"] = "InService"
    await until(lambda: rollback.done() or len(group.instances) > 4, 30)
    rollback.cancel()

    assert group.calls["TerminateInstanceInAutoScalingGroup"] == 1
    assert (await rollback).outcome is OutcomeKind.UNKNOWN
