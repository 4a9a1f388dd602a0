"""Executes change sets and deletes stacks through CloudFormation.

Stacks are processed in parallel as far as their dependencies allow. The CDK CLI only prepares the
change sets. It could execute them too, but it polls one stack at a time and only every five
seconds. On the emulator, that waiting took 50 of 58 s for nine stacks that were deleted instantly.
"""

import time
from collections.abc import Sequence

from infra.deploy.assembly import AssemblyStack
from infra.deploy.cloud import SETTLE_TIMEOUT_S, AwsAccountClient
from infra.deploy.follow import StackEventFollower
from infra.deploy.run import DeployStepFailed, DeployStepSucceeded
from infra.deploy.stack_status import (
    ApplyStatus,
    evaluate_apply,
    removable_stacks,
    startable_stacks,
)


def execute_change_sets(
    cloud: AwsAccountClient,
    stacks: Sequence[AssemblyStack],
    change_set: str,
    follower: StackEventFollower,
) -> DeployStepSucceeded | DeployStepFailed:
    """Execute the change set named ``change_set`` in each stack, in dependency order.

    It is safe to call this again after a crash: change sets that were already executed are skipped.

    Raises:
        CloudFailed: AWS cannot be queried, or the execution does not start.
    """
    known = {stack.name: stack for stack in stacks}
    needs = {name: stack.after for name, stack in known.items()}
    deadline = time.monotonic() + SETTLE_TIMEOUT_S
    while time.monotonic() < deadline:
        facts = [cloud.fact(name, change_set) for name in known]
        follower(facts)
        judgement, reason = evaluate_apply(facts)
        if judgement is ApplyStatus.APPLIED:
            return DeployStepSucceeded()
        if judgement is ApplyStatus.FAILED:
            return DeployStepFailed(follower.first_failure or reason)
        ready = startable_stacks(facts, needs)
        for name in ready:
            cloud.execute(name, change_set, protected=known[name].protected)
        if not ready:
            time.sleep(cloud.poll_s)
    return DeployStepFailed(f"CloudFormation did not finish within {SETTLE_TIMEOUT_S:.0f} s")


def delete_stacks(
    cloud: AwsAccountClient, stacks: Sequence[AssemblyStack], follower: StackEventFollower
) -> DeployStepSucceeded | DeployStepFailed:
    """Delete ``stacks`` in reverse dependency order, skipping those that no longer exist.

    Raises:
        CloudFailed: AWS cannot be queried or rejects a deletion, for example of a protected stack.
    """
    needs = {stack.name: stack.after for stack in stacks}
    deletions_requested: set[str] = set()
    deadline = time.monotonic() + SETTLE_TIMEOUT_S
    while time.monotonic() < deadline:
        facts = [cloud.fact(name) for name in needs]
        follower(facts)
        left = [fact for fact in facts if fact.status]
        if not left:
            return DeployStepSucceeded()
        if failed := [
            it for it in left if it.name in deletions_requested and it.status == "DELETE_FAILED"
        ]:
            names = ", ".join(f"{fact.name} ({fact.reason or fact.status})" for fact in failed)
            return DeployStepFailed(f"{names}: not deleted; {follower.first_failure}")
        # A stack that an earlier attempt left partly deleted is retried once.
        ready = [name for name in removable_stacks(left, needs) if name not in deletions_requested]
        for name in ready:
            cloud.begin_delete(name)
        deletions_requested.update(ready)
        if not ready:
            time.sleep(cloud.poll_s)
    return DeployStepFailed(f"CloudFormation did not finish within {SETTLE_TIMEOUT_S:.0f} s")
