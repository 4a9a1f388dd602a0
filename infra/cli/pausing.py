"""Scales all ECS tasks of an environment to zero and back, without losing votes or ledgers.

Each step completes before the next one starts and is idempotent, so an interrupted command can be
run again. Data on disk, in tables and in streams is untouched. The NAT gateways are removed too,
because they cost more than all other idle resources. Their IP addresses are kept.
"""

import json
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager

from botocore.exceptions import BotoCoreError, ClientError

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from infra.deploy.account_lock import AccountLock
from infra.deploy.assembly import AssemblyStack, stacks_of, template_of
from infra.deploy.cleanup import stop_tunnels
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.context import CurrentDeployment
from infra.deploy.cost import GATEWAY, cost_breakdown
from infra.deploy.follow import StackEventFollower
from infra.deploy.formatting import progress_line
from infra.deploy.health.tasks import describe_services, desired_counts, task_statuses
from infra.deploy.journal import DeployProgress, DeployRunStore
from infra.deploy.known_good import KnownGoodStore
from infra.deploy.local_lock import DeployLockHolder, local_lock
from infra.deploy.pause_plan import (
    EcsWorkload,
    PauseState,
    PauseStep,
    pause_state_of,
    pause_steps,
    without_gateways,
    workloads_of,
)
from infra.deploy.plan import CostItem
from infra.deploy.run import PRE_CHANGE_PHASES
from infra.deploy.runner import user_at_host
from infra.environments import Environment
from infra.names import ResourceNames

STEP_TIMEOUT_S = 900.0
"""Timeout per step.

A task can take 30 s to stop, and minutes to start if its image must be pulled.
"""
STOPPED = "STOPPED"
RUNNING = "RUNNING"


def require_not_paused(cloud: AwsAccountClient, environment: Environment) -> None:
    """Reject a deployment to a paused environment, where CloudFormation would start tasks out of order.

    Raises:
        CommandError: The environment is paused, or its state cannot be queried.
    """
    try:
        rest = pause_state_of(
            desired_counts(describe_services(cloud, ResourceNames(environment).cluster))
        )
    except (ClientError, BotoCoreError) as error:
        raise CommandError(f"cannot check whether {environment.name} is paused: {error}") from None
    if rest is not PauseState.NONE:
        raise CommandError(
            f"{environment.name} is {rest.value}. Run {COMMAND} deploy resume {environment.name} first."
        )


@contextmanager
def deployment_locks(
    shelf: DeployRunStore, deployment: CurrentDeployment
) -> Generator[threading.Event]:
    """Hold the deployment locks on this machine and in the AWS account.

    Yield an event that is set if the account's lock is lost.

    Raises:
        DeployLockHeld: Another deployment is in progress.
        Malformed: An earlier deployment is unfinished.
    """
    cloud = deployment.cloud
    now_ms = time.time_ns() // 1_000_000
    holder = DeployLockHolder(user_at_host(), os.getpid(), deployment.directory.number, now_ms)
    good = KnownGoodStore(cloud, shelf)
    with local_lock(shelf.lock, holder):
        newest = shelf.newest()
        run = newest.run() if newest is not None and newest.events.exists() else None
        if run is not None and not run.over and run.phase not in PRE_CHANGE_PHASES:
            raise Malformed(
                f"run {run.number} was interrupted in phase {run.phase.value}. To "
                f"continue it, run {COMMAND} deploy apply {run.environment}"
            )
        lock = AccountLock(cloud.client("s3"), good.bucket, f"{good.prefix}/lock.json", holder)
        with lock.held():
            yield lock.lost


class EnvironmentPauser:
    """Pauses and resumes one deployed environment."""

    def __init__(
        self,
        environment: Environment,
        deployment: CurrentDeployment,
        on_progress: Callable[[str], None],
        lost: threading.Event,
    ) -> None:
        """Plan the steps that pause or resume the given environment.

        The given event is set if the deployment lock is lost. No further step starts after that.
        """
        self._environment = environment
        self._cloud: AwsAccountClient = deployment.cloud
        self._on_progress = on_progress
        self._lost = lost
        self._stacks = stacks_of(deployment.directory.assembly)
        self._steps = pause_steps(
            [one for stack in self._stacks for one in workloads_of(stack.name, template_of(stack))]
        )

    @property
    def bill(self) -> tuple[CostItem, ...]:
        """The monthly idle cost by component, both when running and when paused."""
        return cost_breakdown(template_of(stack) for stack in self._stacks)

    def pause(self) -> None:
        """Stop all tasks, starting with the voting agents, then remove the NAT gateways.

        Raises:
            CloudFailed: A step did not complete. The message names the step and the fix.
            ClientError: AWS rejected a request.
        """
        stop_tunnels(self._cloud, ResourceNames(self._environment), self._on_progress)
        for step in self._steps:
            self._scale(step, awake=False)
        self._change_gateways(open_=False)

    def resume(self) -> None:
        """Restore the NAT gateways and start all tasks, in the reverse order of ``pause``.

        Raises:
            CloudFailed: A step did not complete. The message names the step and the fix.
            ClientError: AWS rejected a request.
        """
        self._change_gateways(open_=True)
        for step in reversed(self._steps):
            self._scale(step, awake=True)

    # --- tasks ----------------------------------------------------------------------------------

    def _scale(self, step: PauseStep, *, awake: bool) -> None:
        """Start or stop one group of ECS tasks, and wait until all of them have started or stopped."""
        self._go_on_only_alone()
        began, before = time.monotonic(), -1
        self._on_progress(f"{step.name}: {'starting' if awake else 'stopping'}")
        ecs = self._cloud.client("ecs")
        for one in step.workloads:
            count = one.count if awake else 0
            ecs.update_service(cluster=one.cluster, service=one.service, desiredCount=count)
        while left := self._left(step.workloads, awake=awake):
            if len(left) != before:
                before = len(left)
                self._on_progress(f"{step.name}: waiting for {', '.join(left)}")
            if time.monotonic() - began > STEP_TIMEOUT_S:
                raise CloudFailed(self._stuck(left, awake=awake))
            time.sleep(self._cloud.poll_s)
        done = "running" if awake else "stopped"
        self._on_progress(f"{step.name}: all {done} after {time.monotonic() - began:.0f} s")

    def _left(self, workloads: Sequence[EcsWorkload], *, awake: bool) -> list[str]:
        """Return the ECS services that have not reached the desired state yet."""
        clusters = {one.cluster for one in workloads}
        statuses = {cluster: task_statuses(self._cloud, cluster) for cluster in clusters}
        left = []
        for one in workloads:
            tasks = statuses[one.cluster].get(one.service, Counter())
            living = sum(count for status, count in tasks.items() if status != STOPPED)
            if (tasks.get(RUNNING, 0) < one.count) if awake else living:
                left.append(one.service)
        return left

    def _stuck(self, left: Sequence[str], *, awake: bool) -> str:
        log = ResourceNames(self._environment).log_group("swarm")
        does = "did not start" if awake else "did not stop"
        return (
            f"{', '.join(left)} {does} within {STEP_TIMEOUT_S:.0f} s. Look for the cause "
            f"in the log group {log}, then run the same command again."
        )

    # --- NAT gateways -----------------------------------------------------------------------------

    def _change_gateways(self, *, open_: bool) -> None:
        """Remove or recreate the NAT gateways through CloudFormation."""
        for stack in self._stacks:
            whole = template_of(stack)
            paused_template = without_gateways(whole)
            if paused_template is not whole:
                self._go_on_only_alone()
                self._update(stack, whole if open_ else paused_template)
                self._on_progress(
                    "NAT gateways: "
                    f"{'created' if open_ else 'deleted; their IP addresses are kept'}"
                )

    def _update(self, stack: AssemblyStack, template: dict[str, object]) -> None:
        """Update a stack to ``template`` and wait until the update is complete."""
        self._cloud.settle([stack.name])
        follower = StackEventFollower(self._cloud, [stack.name], {}, {}, self._report_gateway_event)
        try:
            self._cloud.client("cloudformation").update_stack(
                StackName=stack.name,
                # Compact JSON, because an inline template is limited to 51,200 bytes.
                TemplateBody=json.dumps(template, separators=(",", ":")),
                Capabilities=["CAPABILITY_NAMED_IAM"],
            )
        except ClientError as error:
            if "No updates are to be performed" in str(error):
                return
            raise
        [fact] = self._cloud.settle([stack.name], on_poll=lambda: follower(()))
        if fact.status != "UPDATE_COMPLETE":
            why = follower.first_failure or fact.reason or "no reason was given"
            raise CloudFailed(f"{stack.name} is in {fact.status}: {why}")

    def _report_gateway_event(self, line: DeployProgress) -> None:
        """Print a CloudFormation event if it concerns a NAT gateway or is a failure.

        The gateways take minutes, and are the only resources that change.
        """
        if line.kind == GATEWAY or line.status.endswith("_FAILED"):
            self._on_progress(progress_line(line))

    def _go_on_only_alone(self) -> None:
        if self._lost.is_set():
            raise CloudFailed(
                "lost the account's deployment lock; another deployment may be running"
            )
