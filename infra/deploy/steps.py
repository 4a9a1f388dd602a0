"""Executes the steps of a deployment run. Each step returns an event for the state machine.

Every step is idempotent: it checks the current state before it changes anything.
"""

import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from engine.core.installation import COMMAND
from engine.core.io.files import atomic_directory
from infra.deploy.assembly import AssemblyStack, assembly_digest, stacks_of
from infra.deploy.cdk import CdkRunner
from infra.deploy.cleanup import empty_buckets, stop_tunnels
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.connected.network import groups_blocking_deletion
from infra.deploy.follow import StackEventFollower
from infra.deploy.formatting import finding_line
from infra.deploy.journal import DeployProgress, DeployRunDirectory, DeployRunStore, write_durably
from infra.deploy.known_good import KnownGoodStore
from infra.deploy.machine import (
    ApplyStacks,
    CheckHealth,
    DeployAction,
    DestroyStacks,
    MakePlan,
    RollBackToKnownGood,
    RunPreflight,
    SynthesiseAssembly,
    WatchAlarms,
)
from infra.deploy.plan import DeployPlan, HazardLevel, deploy_plan_digest
from infra.deploy.planning import change_set_name, read_plan, rollback_change_set_name, stack_names
from infra.deploy.preflight import PreflightContext, bootstrap_version, run_preflight_checks
from infra.deploy.run import (
    AnyDeployEvent,
    AssemblySynthesised,
    BakeCompleted,
    DeployApproved,
    DeployCheckResult,
    DeployCheckVerdict,
    DeployHealthChecked,
    DeployKind,
    DeployPhase,
    DeployPlanned,
    DeployRunState,
    DeployStepFailed,
    DeployStepSucceeded,
    PreflightCompleted,
)
from infra.deploy.runbooks import publish_runbooks
from infra.deploy.source import SourceRevision
from infra.deploy.stack_execution import delete_stacks, execute_change_sets
from infra.deploy.stack_status import StackRecoveryAction, recovery_action
from infra.environments import Environment
from infra.names import PREFIX, ResourceNames

ALARMS_EVERY_S = 2.0
MAX_STACKS = 16


@dataclass(frozen=True)
class DeploymentSpec:
    """Specifies what to deploy and how to check its health."""

    application: Callable[[str, str], Sequence[str]]
    """Function from an environment name and a build to the command that synthesises the assembly."""
    health: Callable[[AwsAccountClient, Path, str], tuple[DeployCheckResult, ...]]
    """Function that runs the health checks, given the AWS client, the assembly and the expected build."""
    orphans: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """For each stack, the resources that the user chose to skip so that a rollback can continue."""
    assembly: Path | None = None
    """A prebuilt assembly. If None, the assembly is synthesised."""
    may_bootstrap: bool = False
    """Whether the user allows the CDK bootstrap in a real account."""


class DeployStepExecutor:
    """Executes the individual steps of a deployment run."""

    def __init__(
        self,
        environment: Environment,
        shelf: DeployRunStore,
        cloud: AwsAccountClient,
        cdk: Callable[[Path], CdkRunner],
        script: DeploymentSpec,
        source: SourceRevision,
        on_progress: Callable[[str], None],
        progressed: Callable[[DeployProgress], None],
    ) -> None:
        """Store the dependencies. ``cdk`` creates a CDK runner that writes to a given log file."""
        self._environment = environment
        self._shelf = shelf
        self._cloud = cloud
        self._make_cdk = cdk
        self._script = script
        self._source = source
        self._on_progress = on_progress
        self._progressed = progressed
        self.good = KnownGoodStore(cloud, shelf)

    def do(
        self, effect: DeployAction, run: DeployRunState, directory: DeployRunDirectory
    ) -> AnyDeployEvent:
        """Execute one deployment step and return the resulting event.

        Raises:
            CdkFailed: A CDK command failed.
            CloudFailed: An AWS operation failed.
            Malformed: One of the run's files is invalid.
            OSError: One of the run's files cannot be written.
        """
        doing: dict[
            type[object], Callable[[DeployRunState, DeployRunDirectory], AnyDeployEvent]
        ] = {
            RunPreflight: self.preflight,
            SynthesiseAssembly: self.synthesise,
            MakePlan: self.plan,
            ApplyStacks: self.apply,
            CheckHealth: self.health,
            WatchAlarms: self.bake,
            RollBackToKnownGood: self.return_to_good,
            DestroyStacks: self.destroy,
        }
        return doing[type(effect)](run, directory)

    # --- before anything is changed -------------------------------------------------------------

    def preflight(self, _run: DeployRunState, _directory: DeployRunDirectory) -> AnyDeployEvent:
        """Run the pre-flight checks."""
        context = PreflightContext(
            self._environment,
            self._cloud,
            self._source,
            self._shelf.path,
            MAX_STACKS,
            self._script.may_bootstrap,
        )
        return PreflightCompleted(
            run_preflight_checks(context, lambda finding: self._on_progress(finding_line(finding)))
        )

    def synthesise(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Synthesise and store the assembly.

        For the emulator, run the CDK bootstrap in parallel.
        """
        out = directory.assembly
        if out.exists():
            self._bootstrap(directory)
        else:
            with atomic_directory(out) as scratch:
                self._make_assembly(scratch, run, directory)
                stacks_of(scratch)
        return AssemblySynthesised(assembly_digest(out))

    def _make_assembly(self, out: Path, run: DeployRunState, directory: DeployRunDirectory) -> None:
        if self._script.assembly is not None:
            self._bootstrap(directory)
            shutil.copytree(self._script.assembly, out, dirs_exist_ok=True)
        else:
            application = self._script.application(self._environment.name, run.build)
            cdk = self._make_cdk(directory.log)
            cdk.synth(application, out, meanwhile=lambda: self._bootstrap(directory))

    def _bootstrap(self, directory: DeployRunDirectory) -> None:
        """Run the CDK bootstrap if the account has none. A real account's owner must allow it."""
        if (self._environment.emulated or self._script.may_bootstrap) and not bootstrap_version(
            self._cloud
        ):
            self._on_progress("bootstrap: creating the CDK's bucket, registry and roles")
            log = directory.log.with_name("bootstrap.log")
            self._make_cdk(log).bootstrap(self._environment.account, self._environment.region)

    def plan(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Create the change sets and build the plan.

        Stuck stacks are recovered and reported first.
        """
        names = [stack.name for stack in stacks_of(directory.assembly)]
        facts = self._cloud.settle(names)
        stuck = [
            fact
            for fact in facts
            if recovery_action(fact.status)
            not in (StackRecoveryAction.NONE, StackRecoveryAction.WAIT)
        ]
        if stuck and run.kind is DeployKind.PLAN:
            message = "; ".join(f"{fact.name} is in {fact.status}" for fact in stuck)
            remedy = (
                f"run {COMMAND} deploy apply {self._environment.name}, which recovers stuck stacks "
                "before it plans"
            )
            return DeployStepFailed(message, remedy)
        for message in self._cloud.help_out(facts, self._script.orphans):
            self._on_progress(message)
        before = {name: self._cloud.fact(name).status for name in names}
        change_set = change_set_name(run.number)
        self._make_cdk(directory.log).prepare(directory.assembly, names, change_set)
        plan = read_plan(
            self._cloud, self._environment, directory.assembly, run.assembly, change_set, before
        )
        write_durably(directory.plan, msgspec.json.encode(plan))
        return DeployPlanned(
            deploy_plan_digest(plan),
            plan.changes,
            stack_names(plan.stacks),
            plan.at(HazardLevel.DANGER),
        )

    # --- making changes ---------------------------------------------------------------------------

    def apply(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Execute exactly the approved change sets."""
        done = self._apply(run, directory) if run.stacks else DeployStepSucceeded()
        if isinstance(done, DeployStepSucceeded):
            publish_runbooks(self._cloud, ResourceNames(self._environment), self._on_progress)
        return done

    def _apply(
        self, run: DeployRunState, directory: DeployRunDirectory
    ) -> DeployStepSucceeded | DeployStepFailed:
        stacks = [stack for stack in stacks_of(directory.assembly) if stack.name in run.stacks]
        plan = msgspec.json.decode(directory.plan.read_bytes(), type=DeployPlan)
        planned = {
            stack.name: {change.logical: change.type for change in stack.changes}
            for stack in plan.stacks
        }
        follower = self._follower(run, run.stacks, planned)
        return execute_change_sets(self._cloud, stacks, change_set_name(run.number), follower)

    def return_to_good(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Redeploy the known good assembly, and delete the stacks that it does not contain."""
        good = self._shelf.directory(run.good)
        wanted = stacks_of(good.assembly)
        names = [stack.name for stack in wanted]
        tried = stacks_of(directory.assembly) if directory.assembly.exists() else []
        extra = [stack for stack in tried if stack.name not in names]
        present = [*names, *(stack.name for stack in extra)]
        for message in self._cloud.help_out(self._cloud.settle(present), self._script.orphans):
            self._on_progress(message)
        for name in present:
            self._cloud.drop_change_set(name, change_set_name(run.number))
        if there := [stack.name for stack in extra if self._cloud.fact(stack.name).status]:
            self._on_progress(
                f"{', '.join(there)}: not part of the known good deployment; deleting"
            )
            if ResourceNames(self._environment).stack("Tunnel") in there:
                stop_tunnels(self._cloud, ResourceNames(self._environment), self._on_progress)
            gone = delete_stacks(self._cloud, extra, self._follower(run, there, {}))
            if isinstance(gone, DeployStepFailed):
                return gone
        change_set = rollback_change_set_name(run.number)
        self._make_cdk(directory.log).prepare(good.assembly, names, change_set)
        changes = {name: self._cloud.changes(name, change_set) for name in names}
        planned = {
            name: {change.logical: change.type for change in found}
            for name, found in changes.items()
            if found
        }
        back = [stack for stack in wanted if stack.name in planned]
        return execute_change_sets(
            self._cloud, back, change_set, self._follower(run, list(planned), planned)
        )

    def destroy(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Delete all of the environment's stacks that are known from the local records."""
        numbers = [run.good, *reversed(self._shelf.numbers())]
        assemblies = [self._shelf.directory(number).assembly for number in numbers if number]
        assembly = next((found for found in assemblies if found.is_dir()), None)
        if assembly is None:
            if self._cloud.fact(ResourceNames(self._environment).stack("Security")).status:
                remedy = f"run {COMMAND} deploy plan {self._environment.name}, and destroy it again"
                return DeployStepFailed(
                    "this machine does not know the environment's stacks", remedy
                )
            return DeployStepSucceeded()
        if blocking := groups_blocking_deletion(ResourceNames(self._environment), self._cloud):
            return DeployStepFailed(
                f"a rule in {', '.join(blocking)} refers to a security group of the deployment",
                "remove that rule, and destroy the environment again",
            )
        stacks = [*stacks_of(assembly)]
        names = [stack.name for stack in stacks]
        for part in ("Bedrock", "Harness", "Models"):
            # An optional stack may still exist without being in the assembly, and would block the
            # deletion of its dependencies.
            if (optional := ResourceNames(self._environment).stack(part)) not in names:
                stacks.append(AssemblyStack(optional, assembly, tuple(names)))
                names.append(optional)
        self._cloud.settle(names)
        stop_tunnels(self._cloud, ResourceNames(self._environment), self._on_progress)
        empty_buckets(self._cloud, ResourceNames(self._environment), self._on_progress)
        gone = delete_stacks(self._cloud, stacks, self._follower(run, names, {}))
        if isinstance(gone, DeployStepSucceeded):
            self.good.forget()
        return gone

    # --- checking ---------------------------------------------------------------------------------

    def health(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Run the health checks against the build that should be live."""
        checked_directory, build = directory, run.build
        if run.phase is DeployPhase.RECHECK:
            checked_directory = self._shelf.directory(run.good)
            build = checked_directory.run().build
        findings = self._script.health(self._cloud, checked_directory.assembly, build)
        failed = any(finding.verdict is DeployCheckVerdict.FAILED for finding in findings)
        if run.phase is DeployPhase.RECHECK and run.kind is DeployKind.ROLLBACK and not failed:
            # A user chose this rollback, so its target becomes the last known good run.
            self.good.keep(checked_directory.run(), checked_directory, time.time_ns() // 1_000_000)
        return DeployHealthChecked(findings)

    def bake(self, run: DeployRunState, directory: DeployRunDirectory) -> AnyDeployEvent:
        """Watch the CloudWatch alarms for a while after a deployment.

        If none begins to fire, record the deployment as known good. It may be the repair for an
        alarm that was already firing.
        """
        deadline = time.monotonic() + run.bake_s
        prefix = f"{PREFIX}-{self._environment.name}-"
        approved_ms = max(
            (
                it.at_ms
                for it in directory.lines()
                if isinstance(it.what, DeployPlanned | DeployApproved)
            ),
            default=0,
        )
        while True:
            ringing, count = self._cloud.ringing(prefix, approved_ms)
            if ringing:
                return BakeCompleted(tuple(ringing), count)
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                break
            time.sleep(min(left_s, ALARMS_EVERY_S))
        for name in self._cloud.ringing(prefix)[0]:
            self._on_progress(
                f"warning: the alarm {name} fired before this deployment, and still does"
            )
        # Store the run before reporting success, so that every good run is available for a
        # rollback.
        self.good.keep(run, directory, time.time_ns() // 1_000_000)
        return BakeCompleted((), count)

    def _follower(
        self, run: DeployRunState, stacks: Sequence[str], planned: Mapping[str, Mapping[str, str]]
    ) -> StackEventFollower:
        expected_s = (
            {} if run.phase is not DeployPhase.APPLY else self._shelf.durations_s(run.number)
        )
        return StackEventFollower(self._cloud, stacks, planned, expected_s, self._progressed)
