"""Reports CloudFormation stack events while other code drives the operation."""

import time
from collections.abc import Callable, Mapping, Sequence

from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.journal import DeployProgress
from infra.deploy.progress import ResourceEvent, StackProgress, estimate_remaining_s
from infra.deploy.stack_status import StackStatus, is_in_progress

CLOCK_SKEW_S = 2.0
"""Tolerated difference between CloudFormation's clock and the local one."""


class StackEventFollower:
    """Follows the events of some stacks from now on. Each call reports the new events."""

    def __init__(
        self,
        cloud: AwsAccountClient,
        stacks: Sequence[str],
        planned: Mapping[str, Mapping[str, str]],
        expected_s: Mapping[str, float],
        on_progress: Callable[[DeployProgress], None],
    ) -> None:
        """Prepare to follow the CloudFormation events of ``stacks``.

        Args:
            cloud: The AWS client.
            stacks: The names of the stacks.
            planned: For each stack, the logical ID and type of each resource that will change.
            expected_s: For each stack, the duration of its last deployment.
            on_progress: The callback that receives each progress update.
        """
        self._cloud = cloud
        self._on_progress = on_progress
        self._since_s = time.time() - CLOCK_SKEW_S
        self._stacks = [
            StackProgress(name, dict(planned.get(name, {})), expected_s.get(name, 0.0))
            for name in stacks
        ]
        self._known = {event.id for name in stacks for event in self._events(name)}
        """IDs of earlier events, which belong to another operation."""
        self._seen: dict[str, StackStatus] = {}

    def __call__(self, facts: Sequence[StackStatus]) -> None:
        """Report new CloudFormation events, given the stacks' current statuses.

        A stack is skipped if its status is unchanged and no operation is in progress.
        """
        for stack in self._stacks:
            fact = next((fact for fact in facts if fact.name == stack.name), None)
            if fact is not None and fact == self._seen.get(stack.name) and not is_in_progress(fact):
                continue
            if fact is not None:
                self._seen[stack.name] = fact
            for event in self._events(stack.name):
                if event.id not in self._known and stack.take(event):
                    self._on_progress(_progress_of(stack, event))

    def _events(self, name: str) -> list[ResourceEvent]:
        try:
            return self._cloud.events(name, self._since_s)
        except CloudFailed:
            # The next poll picks them up. These events are only for display.
            return []

    @property
    def first_failure(self) -> str:
        """The first resource that failed and the reason, or ``""`` if none has failed."""
        for stack in self._stacks:
            for logical, reason in stack.failed.items():
                return f"{stack.name}.{logical}: {reason or 'no reason was given'}"
        return ""


def _progress_of(stack: StackProgress, event: ResourceEvent) -> DeployProgress:
    left = round(estimate_remaining_s(stack, time.time()), 1)
    return DeployProgress(
        stack.name,
        event.logical,
        event.type,
        event.status,
        event.reason,
        len(stack.done),
        stack.total,
        left,
    )
