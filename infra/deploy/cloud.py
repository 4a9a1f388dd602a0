"""The AWS calls made outside the CDK: stack statuses, change sets, events and outputs.

All calls use one session whose endpoint and credentials come only from environment variables, so
the code is the same for AWS and the emulator. botocore retries throttled calls (adaptive mode, ten
attempts).
"""

import json
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from infra.deploy.plan import PlannedResourceChange, changes_of
from infra.deploy.progress import ResourceEvent
from infra.deploy.stack_status import StackRecoveryAction, StackStatus, recovery_action
from infra.target import AwsClient

MAX_ATTEMPTS = 10
SETTLE_TIMEOUT_S = 3600.0
"""Maximum wait for a stack.

CloudFormation waits three hours for an ECS service to stabilise, which is too long for a user.
"""
POLL_S = 2.0
"""Polling interval. An account allows about ten such requests per second, shared by all clients."""
LOOPBACK_POLL_S = 0.2
"""Polling interval for the emulator, which has no rate limit."""
NOT_FOUND_MESSAGES = ("does not exist", "ChangeSetNotFound")


class CloudFailed(Exception):
    """An AWS operation failed. The message includes the response from AWS."""

    def __init__(self, message: str, given_up: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.given_up = tuple(given_up)
        """The resources, as ``Stack.Resource``, that must be skipped for a stuck rollback to continue."""


class AwsAccountClient:
    """Access to one AWS account and region through boto3."""

    def __init__(self, session: boto3.Session, *, poll_s: float = POLL_S) -> None:
        self.session = session
        self.poll_s = poll_s
        """Interval between polls of an operation in progress."""
        self._making = threading.Lock()
        self._config = Config(retries={"mode": "adaptive", "max_attempts": MAX_ATTEMPTS})
        self._clients: dict[str, Any] = {}

    def client(self, service: str) -> AwsClient:
        """Return the cached boto3 client for ``service``, creating it on first use."""
        # Clients are thread-safe, but creating them is not (see the boto3 guide).
        with self._making:
            if service not in self._clients:
                self._clients[service] = self.session.client(service, config=self._config)
            return self._clients[service]

    @property
    def _formation(self) -> AwsClient:
        return self.client("cloudformation")

    # --- stacks ---------------------------------------------------------------------------------

    def fact(self, name: str, change_set: str = "") -> StackStatus:
        """Return a stack's status, and whether ``change_set`` is still waiting to be executed.

        Raises:
            CloudFailed: AWS cannot be queried.
        """
        try:
            stacks = self._formation.describe_stacks(StackName=name)["Stacks"]
        except (ClientError, BotoCoreError) as error:
            if _is_not_found(error):
                return StackStatus(name, "")
            raise CloudFailed(f"{name}: {error}") from None
        stack = stacks[0]
        if stack["StackStatus"] == "DELETE_COMPLETE":
            return StackStatus(name, "")
        pending = bool(change_set) and self._waits(name, change_set)
        return StackStatus(
            name, stack["StackStatus"], stack.get("StackStatusReason", ""), pending=pending
        )

    def _waits(self, name: str, change_set: str) -> bool:
        try:
            found = self._formation.describe_change_set(StackName=name, ChangeSetName=change_set)
        except ClientError as error:
            if _is_not_found(error):
                return False
            raise CloudFailed(f"{name}: {error}") from None
        return bool(found["ExecutionStatus"] == "AVAILABLE")

    def template(self, name: str) -> dict[str, Any]:
        """Return the deployed template of the stack ``name``, or ``{}`` if the stack does not exist.

        Raises:
            CloudFailed: AWS cannot be queried, or the template is not JSON.
        """
        try:
            body = self._formation.get_template(StackName=name, TemplateStage="Original")
        except (ClientError, BotoCoreError) as error:
            if _is_not_found(error):
                return {}
            raise CloudFailed(f"{name}: {error}") from None
        text = body["TemplateBody"]
        try:
            found = json.loads(text) if isinstance(text, str) else dict(text)
        except ValueError as error:
            # The CDK writes JSON, so this project did not create the stack.
            raise CloudFailed(f"{name}: the stack's template is not JSON ({error})") from None
        return dict(found)

    def outputs(self, names: Sequence[str]) -> dict[str, str]:
        """Return the outputs of the stacks ``names``, skipping stacks that do not exist."""
        found: dict[str, str] = {}
        for name in names:
            try:
                stack = self._formation.describe_stacks(StackName=name)["Stacks"][0]
            except (ClientError, BotoCoreError) as error:
                if _is_not_found(error):
                    continue
                raise CloudFailed(f"{name}: {error}") from None
            found |= {
                entry["OutputKey"]: entry["OutputValue"] for entry in stack.get("Outputs", ())
            }
        return found

    def settle(
        self,
        names: Sequence[str],
        change_set: str = "",
        on_poll: Callable[[], None] = lambda: None,
        limit_s: float = SETTLE_TIMEOUT_S,
    ) -> list[StackStatus]:
        """Wait until none of the stacks has an operation in progress, and return their statuses.

        Raises:
            CloudFailed: An operation is still in progress after ``limit_s``.
        """
        deadline = time.monotonic() + limit_s
        while True:
            facts = [self.fact(name, change_set) for name in names]
            moving = [
                fact.name
                for fact in facts
                if recovery_action(fact.status) is StackRecoveryAction.WAIT
            ]
            on_poll()
            if not moving:
                return facts
            if time.monotonic() > deadline:
                raise CloudFailed(
                    f"{', '.join(moving)}: an operation is still in progress after {limit_s:.0f} s"
                )
            time.sleep(self.poll_s)

    def events(self, name: str, since_s: float) -> list[ResourceEvent]:
        """Return a stack's events since ``since_s`` (Unix seconds), oldest first."""
        found: list[ResourceEvent] = []
        try:
            pages = self._formation.get_paginator("describe_stack_events").paginate(StackName=name)
            for page in pages:
                for entry in page["StackEvents"]:
                    at_s = entry["Timestamp"].timestamp()
                    if at_s < since_s:
                        return found[::-1]
                    found.append(
                        ResourceEvent(
                            id=entry["EventId"],
                            at_s=at_s,
                            logical=entry["LogicalResourceId"],
                            type=entry["ResourceType"],
                            status=entry["ResourceStatus"],
                            reason=entry.get("ResourceStatusReason", ""),
                        )
                    )
        except (ClientError, BotoCoreError) as error:
            if not _is_not_found(error):
                raise CloudFailed(f"{name}: {error}") from None
        return found[::-1]

    # --- change sets ----------------------------------------------------------------------------

    def changes(self, name: str, change_set: str) -> tuple[PlannedResourceChange, ...]:
        """Return the changes in a change set, or none if the change set does not exist.

        Raises:
            CloudFailed: Creating the change set failed, or AWS cannot be queried.
        """
        entries: list[dict[str, Any]] = []
        token: dict[str, str] = {}
        while True:
            try:
                page = self._formation.describe_change_set(
                    StackName=name, ChangeSetName=change_set, IncludePropertyValues=True, **token
                )
            except (ClientError, BotoCoreError) as error:
                if _is_not_found(error):
                    return ()
                raise CloudFailed(f"{name}: {error}") from None
            if page["Status"] == "FAILED" and not _no_changes(page.get("StatusReason", "")):
                raise CloudFailed(
                    f"{name}: cannot create a change set: {page.get('StatusReason', '')}"
                )
            entries += page.get("Changes", [])
            if not page.get("NextToken"):
                return changes_of(entries)
            token = {"NextToken": page["NextToken"]}

    def execute(self, name: str, change_set: str, *, protected: bool) -> None:
        """Start executing a change set. CloudFormation continues even if this process exits.

        Raises:
            CloudFailed: The execution did not start.
        """
        try:
            if protected:
                self._formation.update_termination_protection(
                    StackName=name, EnableTerminationProtection=True
                )
            self._formation.execute_change_set(StackName=name, ChangeSetName=change_set)
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"{name}: {error}") from None

    def drop_change_set(self, name: str, change_set: str) -> None:
        """Delete a change set, and also its stack if that was only planned and never created."""
        try:
            self._formation.delete_change_set(StackName=name, ChangeSetName=change_set)
            if self.fact(name).status == "REVIEW_IN_PROGRESS":
                self._formation.delete_stack(StackName=name)
                self.settle([name])
        except (ClientError, BotoCoreError) as error:
            if not _is_not_found(error):
                raise CloudFailed(f"{name}: {error}") from None

    # --- recovering stuck stacks ------------------------------------------------------------------

    def help_out(
        self, facts: Sequence[StackStatus], orphans: Mapping[str, Sequence[str]]
    ) -> list[str]:
        """Return stuck stacks to a state in which they can be updated, and describe the steps taken.

        Args:
            facts: The stacks' current statuses.
            orphans: For each stack, the resources that the user chose to skip in a rollback.

        Raises:
            CloudFailed: A stack is still stuck. The message explains how to proceed.
        """
        messages = []
        for fact in facts:
            recovery = recovery_action(fact.status)
            if recovery is StackRecoveryAction.NONE:
                continue
            messages.append(f"{fact.name} is in {fact.status}: will {recovery.description}")
            if recovery is StackRecoveryAction.WAIT:
                self.settle([fact.name])
                messages += self.help_out([self.fact(fact.name)], orphans)
            elif recovery is StackRecoveryAction.CONTINUE:
                self._continue(fact.name, orphans.get(fact.name, ()))
            else:
                self._delete(fact.name)
        return messages

    def _continue(self, name: str, skip: Sequence[str]) -> None:
        # An empty list would be sent as one resource with an empty name.
        given_up = {"ResourcesToSkip": list(skip)} if skip else {}
        try:
            self._formation.continue_update_rollback(StackName=name, **given_up)
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"{name}: {error}") from None
        fact = self.settle([name])[0]
        if recovery_action(fact.status) is StackRecoveryAction.CONTINUE:
            stuck = self._failed_to_roll_back(name)
            named = f" ({', '.join(stuck)})" if stuck else ""
            raise CloudFailed(f"{name} cannot roll back{named}: {fact.reason}", stuck)

    def _failed_to_roll_back(self, name: str) -> list[str]:
        """Return the resources whose rollback failed, which CloudFormation allows to be skipped."""
        stuck: list[str] = []
        for event in reversed(self.events(name, 0.0)):
            if event.logical == name and event.status == "UPDATE_ROLLBACK_IN_PROGRESS":
                break
            if event.status == "UPDATE_FAILED":
                stuck.append(f"{name}.{event.logical}")
        return stuck

    def begin_delete(self, name: str) -> None:
        """Start deleting a stack. CloudFormation continues even if this process exits.

        Raises:
            CloudFailed: The deletion did not start.
        """
        try:
            self._formation.delete_stack(StackName=name)
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"{name}: {error}") from None

    def _delete(self, name: str) -> None:
        self.begin_delete(name)
        fact = self.settle([name])[0]
        if fact.status:
            raise CloudFailed(f"{name} cannot be deleted ({fact.status}): {fact.reason}")

    # --- alarms and drift -------------------------------------------------------------------------

    def ringing(self, prefix: str, since_ms: int = 0) -> tuple[list[str], int]:
        """Return the names of the firing CloudWatch alarms, and the total number of alarms.

        Only alarms whose names start with ``prefix`` are included. An alarm that began to fire
        before ``since_ms`` is counted, but not named.
        """
        ringing, count = [], 0
        try:
            for page in (
                self.client("cloudwatch")
                .get_paginator("describe_alarms")
                .paginate(AlarmNamePrefix=prefix)
            ):
                for alarm in (*page.get("MetricAlarms", ()), *page.get("CompositeAlarms", ())):
                    count += 1
                    began = alarm.get("StateTransitionedTimestamp") or alarm.get(
                        "StateUpdatedTimestamp"
                    )
                    is_new = began is None or began.timestamp() >= since_ms // 1_000
                    if alarm["StateValue"] == "ALARM" and is_new:
                        ringing.append(alarm["AlarmName"])
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"alarms: {error}") from None
        return ringing, count

    def drifted(self, names: Sequence[str], limit_s: float = 60.0) -> list[str]:
        """Return the resources that have drifted from their templates, as ``Stack.Logical``.

        Raises:
            CloudFailed: Drift detection failed.
        """
        detection_ids = {}
        found = []
        try:
            for name in names:
                if self.fact(name).status:
                    answer = self._formation.detect_stack_drift(StackName=name)
                    detection_ids[name] = answer["StackDriftDetectionId"]
            deadline = time.monotonic() + limit_s
            for name, detection in detection_ids.items():
                while self._detecting(detection):
                    if time.monotonic() > deadline:
                        raise CloudFailed(
                            f"{name}: drift detection did not finish within {limit_s:.0f} s"
                        )
                    time.sleep(self.poll_s)
                answer = self._formation.describe_stack_resource_drifts(
                    StackName=name, StackResourceDriftStatusFilters=["MODIFIED", "DELETED"]
                )
                found += [
                    f"{name}.{entry['LogicalResourceId']}"
                    for entry in answer["StackResourceDrifts"]
                ]
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"drift: {error}") from None
        return found

    def _detecting(self, detection: str) -> bool:
        answer = self._formation.describe_stack_drift_detection_status(
            StackDriftDetectionId=detection
        )
        return bool(answer["DetectionStatus"] == "DETECTION_IN_PROGRESS")


def _is_not_found(error: Exception) -> bool:
    return any(word in str(error) for word in NOT_FOUND_MESSAGES)


def _no_changes(reason: str) -> bool:
    return "didn't contain changes" in reason or "No updates are to be performed" in reason
