"""ECS as an account has it: a task that is told to stop lives on, and its successor takes its time."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from tests.unit.core.aws.service import Refused

__all__ = ["Ecs"]

BEGAN = datetime(2026, 1, 1, tzinfo=UTC)


@dataclass
class Ecs:
    """Services with one task each; ``pass_time`` is when something happens."""

    page: int = 100
    """Tasks of one page of ListTasks."""
    throttled: set[str] = field(default_factory=set)
    """Operations that are refused."""
    tasks: dict[str, dict[str, Any]] = field(default_factory=dict)
    """By ARN."""
    calls: Counter[str] = field(default_factory=Counter)
    _made: int = 0

    def start(self, service: str, status: str = "RUNNING", release: str = "shop:1") -> str:
        """A new task of ``service``; returns its ARN."""
        self._made += 1
        arn = f"arn:aws:ecs:us-east-1:111122223333:task/shop/{self._made:012x}{'0' * 20}"
        self.tasks[arn] = {
            "taskArn": arn,
            "group": f"service:{service}",
            "lastStatus": status,
            "desiredStatus": "RUNNING",
            "createdAt": BEGAN + timedelta(seconds=self._made),
            "taskDefinitionArn": f"arn:aws:ecs:us-east-1:111122223333:task-definition/{release}",
        }
        return arn

    def pass_time(self) -> None:
        """What is told to stop has stopped, and what is to run runs."""
        for task in self.tasks.values():
            task["lastStatus"] = task["desiredStatus"]

    def end(self, arn: str) -> None:
        """The process of a task ends by itself."""
        self.tasks[arn] |= {"lastStatus": "STOPPED", "desiredStatus": "STOPPED"}

    # --- operations, as the API reference has them -------------------------------------------------

    def ListTasks(  # noqa: N802 - as the service calls it
        self,
        cluster: str,
        serviceName: str = "",  # noqa: N803
        desiredStatus: str = "RUNNING",  # noqa: N803
        nextToken: str = "0",  # noqa: N803
    ) -> dict[str, Any]:
        self._refuse("ListTasks")
        found = [
            arn
            for arn, task in self.tasks.items()
            if task["desiredStatus"] == desiredStatus
            and (not serviceName or task["group"] == f"service:{serviceName}")
        ]
        first = int(nextToken)
        answer: dict[str, Any] = {"taskArns": found[first : first + self.page]}
        if len(found) > first + self.page:
            answer["nextToken"] = str(first + self.page)
        return answer

    def DescribeTasks(self, cluster: str, tasks: list[str]) -> dict[str, Any]:  # noqa: N802
        self._refuse("DescribeTasks")
        if len(tasks) > 100:
            raise Refused("InvalidParameterException")
        return {"tasks": [self.tasks[arn] for arn in tasks if arn in self.tasks], "failures": []}

    def StopTask(self, cluster: str, task: str, reason: str) -> dict[str, Any]:  # noqa: N802
        """The process gets SIGTERM and thirty seconds; the service's next task is ordered."""
        self.tasks[task] |= {"desiredStatus": "STOPPED", "stoppedReason": reason}
        service = self.tasks[task]["group"].removeprefix("service:")
        self.start(service, "PENDING")
        return {"task": self.tasks[task]}

    def _refuse(self, operation: str) -> None:
        if operation in self.throttled:
            raise Refused("ThrottlingException")
