"""Drives a deployment run: executes the next step, records its result and repeats.

Each event is written to disk before the next step starts. After a crash, the runner replays the
journal and continues with the step that is due.
"""

import getpass
import os
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass

import msgspec
from botocore.exceptions import BotoCoreError, ClientError

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from infra.deploy.account_lock import AccountLock
from infra.deploy.cdk import CdkFailed
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.formatting import transition_line
from infra.deploy.journal import (
    DeployJournalLine,
    DeployProgress,
    DeployRunDirectory,
    DeployRunStore,
)
from infra.deploy.local_lock import DeployLockHolder, local_lock
from infra.deploy.machine import (
    DeployAction,
    RequestPlanApproval,
    RunFinished,
    RunPreflight,
    apply_event,
    initial_state,
    next_action,
)
from infra.deploy.plan import DeployPlan, deploy_plan_digest
from infra.deploy.run import (
    PRE_CHANGE_PHASES,
    AnyDeployEvent,
    DeployApproved,
    DeployKind,
    DeployPhase,
    DeployRunState,
    DeployStarted,
    DeployStepFailed,
    DeployStopped,
)
from infra.deploy.source import SourceRevision
from infra.deploy.steps import DeployStepExecutor
from infra.environments import DeployApprovalPolicy, Environment
from infra.target import describe_target

MIN_DIGEST_DIGITS = 12
"""Minimum number of digits of the plan's digest that an approval must give."""
_EXTERNAL_ERRORS = (CdkFailed, Malformed, ClientError, BotoCoreError)


@dataclass(frozen=True)
class DeploymentRequest:
    """The deployment operation that a user requested."""

    kind: DeployKind
    approve: str = ""
    """The digest of the approved plan, or at least its first twelve digits."""
    typed_name: str = ""
    """The environment name that the user typed as confirmation."""
    to: int = 0
    """The run to roll back to. 0 selects the last good run before the current deployment."""


ApprovalPrompt = Callable[[DeployPlan, str], DeployApproved | DeployStopped | None]
"""A function that shows a plan and its digest and returns the user's decision.

It returns None if there is no user to ask.
"""


class DeploymentRunner:
    """Executes the deployment runs of one environment from this machine, one at a time."""

    def __init__(
        self,
        environment: Environment,
        shelf: DeployRunStore,
        cloud: AwsAccountClient,
        source: SourceRevision,
        steps: Callable[[Callable[[DeployProgress], None]], DeployStepExecutor],
        on_progress: Callable[[str], None],
        ask: ApprovalPrompt,
    ) -> None:
        """Set up the deployment runner.

        ``steps`` is a factory that takes a progress callback and returns the object that executes each step.
        """
        self._environment = environment
        self._shelf = shelf.make()
        self._cloud = cloud
        self._source = source
        self._steps = steps(self._append)
        self._on_progress = on_progress
        self._ask = ask
        self._desired = DeploymentRequest(DeployKind.PLAN)
        self._held = ExitStack()
        self._account_lock: AccountLock | None = None
        self.directory = DeployRunDirectory(shelf.path)
        self.run = DeployRunState()

    def conduct(self, desired: DeploymentRequest) -> DeployRunState:
        """Start the requested deployment or resume an unfinished one.

        Return its state when it ends or needs approval.

        Raises:
            DeployLockHeld: Another process is deploying this environment.
            Malformed: A journal or an assembly is unreadable.
            OSError: The journal cannot be written. The run stays at its last recorded event.
        """
        self._desired = desired
        holder = DeployLockHolder(user_at_host(), os.getpid(), 0, _now_ms())
        with local_lock(self._shelf.lock, holder), self._held:
            if not self._takes_up():
                self._begin()
            try:
                self._go_on()
            except KeyboardInterrupt:
                if (
                    self.run.phase in PRE_CHANGE_PHASES
                    and self.run.phase is not DeployPhase.APPROVAL
                ):
                    self._happened(DeployStopped("interrupted before anything was changed"))
                raise
        return self.run

    def _begin(self) -> None:
        self._lock_account()
        target = describe_target(self._environment)
        good = self._steps.good.find(target, self._on_progress)
        if self._desired.kind is DeployKind.ROLLBACK:
            good = self._shelf.before(good, self._desired.to)
        directory = self._shelf.new(min_number=good + 1)
        returns = self._desired.kind is DeployKind.ROLLBACK and good
        approval = self._environment.approval
        began = DeployStarted(
            number=directory.number,
            kind=self._desired.kind,
            environment=self._environment.name,
            target=target,
            build=self._shelf.directory(good).run().build if returns else self._source.build,
            needs_approval=approval is not DeployApprovalPolicy.NONE,
            needs_name=approval is DeployApprovalPolicy.TYPED_NAME,
            bake_s=self._environment.bake_s,
            good=good,
        )
        self.directory, self.run = directory, initial_state(began)
        self._append(began)
        self._on_progress(f"run {directory.number}: {describe_run(began)}")

    def _takes_up(self) -> bool:
        """Resume the latest deployment if it is unfinished, and return whether it was resumed.

        An unfinished deployment is marked as stopped instead if the new request supersedes it.
        """
        directory = self._shelf.newest()
        if directory is None or not directory.events.exists():
            return False
        directory.truncate_partial_line()
        run = directory.run()
        if run.over:
            return False
        self.directory, self.run = directory, run
        desired = self._desired
        if (
            run.phase is DeployPhase.APPROVAL
            and desired.kind is DeployKind.APPLY
            and self._is_preapproved(run)
        ):
            self._on_progress(f"run {run.number}: plan {run.plan[:MIN_DIGEST_DIGITS]} is approved")
            return True
        if run.phase in PRE_CHANGE_PHASES:
            self._happened(DeployStopped("superseded by a later run"))
            return False
        if desired.kind is DeployKind.DESTROY:
            self._happened(DeployStopped("superseded by deploy destroy"))
            return False
        if desired.kind is DeployKind.PLAN:
            raise Malformed(
                f"run {run.number} was interrupted in phase {run.phase.value}. To "
                f"continue it, run {COMMAND} deploy apply {run.environment}"
            )
        self._on_progress(
            f"run {run.number} was interrupted in phase {run.phase.value}: continuing it"
        )
        if desired.kind is DeployKind.ROLLBACK and run.phase in (
            DeployPhase.APPLY,
            DeployPhase.HEALTH,
            DeployPhase.BAKE,
        ):
            self._happened(DeployStepFailed("an operator requested the rollback"))
        return True

    # --- executing steps --------------------------------------------------------------------------

    def _go_on(self) -> None:
        while not isinstance(effect := next_action(self.run), RunFinished):
            if not isinstance(effect, RunPreflight):
                self._lock_account()
            event = self._done(effect)
            if event is None:
                return
            self._happened(event)

    def _done(self, effect: DeployAction) -> AnyDeployEvent | None:
        """Execute one deployment step and return the resulting event.

        Return None if the step is still waiting for a user's approval.
        """
        if isinstance(effect, RequestPlanApproval):
            return self._approval()
        if self._account_lock is not None and self._account_lock.lost.is_set():
            return DeployStepFailed(
                "lost the account's deployment lock; another deployment may be running"
            )
        try:
            return self._steps.do(effect, self.run, self.directory)
        except CloudFailed as error:
            return DeployStepFailed(str(error), self._remedy(error))
        except _EXTERNAL_ERRORS as error:
            return DeployStepFailed(str(error))

    def _remedy(self, error: CloudFailed) -> str:
        """Return instructions for continuing a stuck rollback, or ``""`` if nothing is stuck."""
        if not error.given_up:
            return ""
        given_up = " ".join(f"--orphan {name}" for name in error.given_up)
        return (
            f"restore the missing resources and apply again, or skip them with {COMMAND} "
            f"deploy rollback {self._environment.name} {given_up}"
        )

    def _happened(self, event: AnyDeployEvent) -> None:
        """Write ``event`` to the journal, then advance the run's state."""
        before = self.run
        after, _ = apply_event(before, event)
        self._append(event)
        self.run = after
        if after.phase is not before.phase:
            self._on_progress(transition_line(before, after))

    def _append(self, what: AnyDeployEvent | DeployProgress) -> None:
        self.directory.append(DeployJournalLine(_now_ms(), os.getpid(), what))

    def _lock_account(self) -> None:
        """Acquire the deployment lock in the AWS account, and hold it until the deployment ends.

        Do nothing if the CDK's bucket, which stores the lock, does not exist yet.
        """
        good = self._steps.good
        if self._account_lock is not None or not (bucket := good.bucket):
            return
        holder = DeployLockHolder(user_at_host(), os.getpid(), self.run.number, _now_ms())
        lock = AccountLock(self._cloud.client("s3"), bucket, f"{good.prefix}/lock.json", holder)
        self._account_lock = self._held.enter_context(lock.held())

    # --- approval -------------------------------------------------------------------------------

    def _approval(self) -> DeployApproved | DeployStopped | DeployStepFailed | None:
        plan = msgspec.json.decode(self.directory.plan.read_bytes(), type=DeployPlan)
        if deploy_plan_digest(plan) != self.run.plan:
            return DeployStepFailed(f"{self.directory.plan} no longer matches this run's plan")
        desired = self._desired
        if desired.kind is DeployKind.PLAN:
            return None
        if not desired.approve:
            return self._ask(plan, self.run.plan)
        if not self._is_preapproved(self.run):
            return DeployStopped(
                f"the plan is now {self.run.plan[:MIN_DIGEST_DIGITS]}, not "
                f"{desired.approve[:MIN_DIGEST_DIGITS]}: review it again"
            )
        if self.run.needs_name and desired.typed_name != self._environment.name:
            return DeployStopped(
                f"approving a plan for {self._environment.name} also requires --confirm "
                f"{self._environment.name}"
            )
        return DeployApproved(self.run.plan, user_at_host(), desired.typed_name)

    def _is_preapproved(self, run: DeployRunState) -> bool:
        approved_digest = self._desired.approve
        return len(approved_digest) >= MIN_DIGEST_DIGITS and run.plan.startswith(approved_digest)


def user_at_host() -> str:
    """Return the current user as ``user@host``, for display."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def describe_run(began: DeployStarted) -> str:
    """Describe a deployment's operation, build and target in one line."""
    return f"{began.kind.value} build {began.build} → {began.target}"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
