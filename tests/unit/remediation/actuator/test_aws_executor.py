"""An AWS action is done when its effect is visible, not when AWS has accepted the request."""

import asyncio
from collections import Counter
from datetime import UTC, datetime
from typing import Any

from engine.core.aws.bindings import (
    AutoScalingGroup,
    Binding,
    EcsService,
    LambdaAlias,
    fencing_number,
)
from engine.core.interfaces import ActionKey
from engine.core.types import InstanceId, OutcomeKind, RestartService, RollBack, ServiceName
from engine.remediation.actuator.aws_executor import AwsExecutor
from tests.unit.core.aws.ecs import Ecs
from tests.unit.core.aws.service import clients_of
from tests.until import until

NAME = ServiceName("orders")
KEY = ActionKey(bytes(32), 0)


def executor(binding: Binding, **services: object) -> AwsExecutor:
    return AwsExecutor({NAME: binding}, clients_of(**services), look_every_s=0.01)


async def test_a_restart_is_done_when_another_task_runs() -> None:
    ecs = Ecs()
    old = ecs.start("orders")
    began_ms = round(ecs.tasks[old]["createdAt"].timestamp() * 1_000)
    action = RestartService(NAME, InstanceId(fencing_number(old), began_ms, "shop:1"))
    hands = executor(EcsService("shop", "orders"), ecs=ecs)

    restarting = asyncio.create_task(hands.perform(KEY, action))
    await until(lambda: ecs.tasks[old]["desiredStatus"] == "STOPPED", 10)
    assert ecs.tasks[old]["lastStatus"] == "RUNNING"
    # An actuator that restarts in the meantime also waits, and stops no further task.
    again = asyncio.create_task(
        executor(EcsService("shop", "orders"), ecs=ecs).perform(KEY, action)
    )
    looks = ecs.calls["ListTasks"]
    await until(lambda: ecs.calls["ListTasks"] > looks + 8, 10)
    assert not restarting.done()
    assert not again.done()
    ecs.pass_time()

    report = await restarting
    assert report.outcome is OutcomeKind.DONE
    assert report.generation is not None
    assert report.generation.pid != action.generation.pid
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
    hands = executor(LambdaAlias("orders", "live"), **{"lambda": function})

    report = await hands.perform(KEY, RollBack(NAME, InstanceId(0, 0, "1"), "1"))

    assert report.outcome is OutcomeKind.DONE
    assert function.alias["RoutingConfig"] == {"AdditionalVersionWeights": {}}


class AutoScaling:
    """A fake Auto Scaling group of one instance, which keeps the version it was launched with."""

    def __init__(self) -> None:
        self.calls: Counter[str] = Counter()
        self.version = "2"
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
            "DesiredCapacity": 1,
            "DefaultCooldown": 300,
            "AvailabilityZones": ["us-east-1a"],
            "HealthCheckType": "EC2",
            "CreatedTime": datetime(2026, 1, 1, tzinfo=UTC),
            "Instances": self.instances,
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
        self.instances.append(self._instance("i-0000000000000000b"))
        return {}


async def test_a_release_of_a_group_replaces_its_instance() -> None:
    group = AutoScaling()
    hands = executor(AutoScalingGroup("orders", "orders"), autoscaling=group)
    live = InstanceId(fencing_number("i-0000000000000000a"), 0, "2")

    report = await hands.perform(KEY, RollBack(NAME, live, "1"))

    assert report.outcome is OutcomeKind.DONE
    assert report.generation is not None
    assert report.generation.release == "1"
    assert group.calls["TerminateInstanceInAutoScalingGroup"] == 1
