"""Sets up a deployment's target: starts the emulator for ``local``, or verifies the AWS account."""

import argparse
import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import boto3
import msgspec
from botocore.exceptions import BotoCoreError, ClientError
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.stream.saved_engines import SavedEngines
from infra.app import encode_inputs
from infra.deploy.assembly import build_of, stacks_of, template_of
from infra.deploy.cdk import CdkRunner
from infra.deploy.cloud import LOOPBACK_POLL_S, POLL_S, AwsAccountClient, CloudFailed
from infra.deploy.connected.facts import with_account_facts, with_staged_settings
from infra.deploy.connected.selection import STAGED_SETTINGS, remember_selection
from infra.deploy.formatting import finding_line, progress_line
from infra.deploy.health.checks import DeploymentUnderCheck, run_health_checks
from infra.deploy.journal import DeployProgress, DeployRunDirectory, DeployRunStore, write_durably
from infra.deploy.known_good import KnownGoodStore
from infra.deploy.pause_plan import workloads_of
from infra.deploy.report import HealthReport
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict
from infra.deploy.runner import ApprovalPrompt, DeploymentRunner
from infra.deploy.source import REPOSITORY, SourceRevision, source_of
from infra.deploy.steps import DeploymentSpec, DeployStepExecutor
from infra.environments import Environment
from infra.localaws import find_local_aws, start_local_aws, stop_local_aws
from infra.operator_key import local_operator_entry, with_first_operators
from infra.target import WrongTarget, confirm_target, describe_target


class DeploymentContext(NamedTuple):
    """The AWS client and the runner that a deployment run needs."""

    cloud: AwsAccountClient
    conductor: DeploymentRunner


class CurrentDeployment(NamedTuple):
    """The current deployment of an environment and the AWS client for it."""

    cloud: AwsAccountClient
    directory: DeployRunDirectory
    """The directory of the last known good run."""


def open_deployment_context(
    args: argparse.Namespace,
    environment: Environment,
    shelf: DeployRunStore,
    on_progress: Callable[[str], None],
    ask: ApprovalPrompt,
) -> DeploymentContext:
    """Verify the AWS account, and create the client and runner that a deployment needs.

    Raises:
        WrongTarget: The credentials or endpoint do not match the target environment.
        LocalAwsFailed: The emulator did not start.
        Malformed: An option refers to something that does not exist.
    """
    shelf.make()
    variables = _target_variables(environment, shelf, on_progress)
    cloud = _cloud(environment, variables)
    _verify_account(environment, cloud)
    on_progress(f"target: {describe_target(environment)}")
    environment = with_first_operators(environment, cloud.outputs)
    rehearsal = ["--unhealthy"] if args.rehearse_bad_update else []
    if environment.user_settings is not None and args.verb in ("plan", "apply"):
        on_progress(f"settings: {environment.user_settings}")
        environment = with_staged_settings(environment, cloud, shelf.path / STAGED_SETTINGS)
        remember_selection(shelf, environment)

    def application(name: str, build: str) -> list[str]:
        # The user who starts the emulator becomes the operator of the swarm in it.
        commands = (
            ["--operator", *local_operator_entry(environment, SavedEngines())]
            if environment.emulated
            else []
        )
        inputs = shelf.path.resolve() / "inputs.json"
        write_durably(inputs, encode_inputs(with_account_facts(environment, cloud, on_progress)))
        return _synth_command(name, build, [*rehearsal, *commands, "--inputs", str(inputs)])

    script = DeploymentSpec(
        application=application,
        health=lambda cloud, assembly, build: (
            run_health_checks(
                environment,
                shelf,
                DeploymentUnderCheck(cloud, assembly, build),
                lambda found: on_progress(finding_line(found)),
                hurried=True,
            ).findings
        ),
        orphans=_parse_orphans(args.orphan),
        assembly=_assembly_path(args.assembly),
        may_bootstrap=getattr(args, "bootstrap", False),
    )
    source = deployed_source(environment)
    if args.assembly is not None:
        # An external assembly may come from other sources, so health checks must expect its own
        # build ID.
        source = source._replace(build=build_of(args.assembly) or source.build)
    if args.rehearse_bad_update:
        source = source._replace(build=f"{source.build}-rehearsal")

    def steps(progressed: Callable[[DeployProgress], None]) -> DeployStepExecutor:
        def both(line: DeployProgress) -> None:
            progressed(line)
            on_progress(progress_line(line))

        def cdk(log: Path) -> CdkRunner:
            return CdkRunner(variables, log)

        return DeployStepExecutor(environment, shelf, cloud, cdk, script, source, on_progress, both)

    return DeploymentContext(
        cloud, DeploymentRunner(environment, shelf, cloud, source, steps, on_progress, ask)
    )


def deployed_source(environment: Environment) -> SourceRevision:
    """Return the revision of the code, with the digest of the user's settings in its build."""
    source, staged = source_of(REPOSITORY), environment.staged_settings
    return source._replace(build=f"{source.build}-{staged.name}") if staged else source


def connect_to_account(environment: Environment, shelf: DeployRunStore) -> AwsAccountClient:
    """Return an AWS client for the given environment.

    For the local environment, the client connects to the emulator, which must already be running.

    Raises:
        Malformed: The emulator is not running.
        WrongTarget: The credentials or endpoint do not match the environment.
    """
    if environment.starts_emulator and find_local_aws(shelf.emulator) is None:
        raise Malformed(f"the emulator is not running. Start it with {COMMAND} deploy apply local")
    cloud = _cloud(environment, _target_variables(environment, shelf, lambda _: None))
    _verify_account(environment, cloud)
    return cloud


def current_deployment(environment: Environment, shelf: DeployRunStore) -> CurrentDeployment:
    """Return the current deployment of the given environment, without changing anything.

    Raises:
        Malformed: Nothing is deployed there.
        WrongTarget: The credentials or endpoint do not match the environment.
    """
    cloud = connect_to_account(environment, shelf)
    number = KnownGoodStore(cloud, shelf.make()).find(describe_target(environment), lambda _: None)
    if not number:
        raise Malformed(f"nothing is deployed. Run {COMMAND} deploy apply {environment.name}")
    return CurrentDeployment(cloud, shelf.directory(number))


def check_health_and_drift(
    environment: Environment, shelf: DeployRunStore, on_result: Callable[[DeployCheckResult], None]
) -> HealthReport:
    """Run the health checks and CloudFormation drift detection on the given environment.

    Raises:
        Malformed: Nothing is deployed there.
        WrongTarget: The credentials or endpoint do not match the environment.
        CloudFailed: AWS cannot be queried.
    """
    cloud, directory = current_deployment(environment, shelf)
    stacks = stacks_of(directory.assembly)
    report = run_health_checks(
        environment,
        shelf,
        DeploymentUnderCheck(cloud, directory.assembly, directory.run().build),
        on_result,
    )
    try:
        drifted = cloud.drifted([stack.name for stack in stacks])
    except CloudFailed:
        return report
    if any(finding.verdict is DeployCheckVerdict.PAUSED for finding in report.findings):
        # A pause sets the services' desired task count to 0 on purpose, so that is not drift.
        services = [one for it in stacks for one in workloads_of(it.name, template_of(it))]
        drifted = [name for name in drifted if name not in {one.resource for one in services}]
    report = replace(report, drifted=tuple(drifted))
    write_durably(shelf.health, msgspec.json.encode(report))
    return report


def stop_emulator(shelf: DeployRunStore) -> None:
    """Stop the emulator of the ``local`` environment and everything that runs in it."""
    stop_local_aws(shelf.emulator)


def _verify_account(environment: Environment, cloud: AwsAccountClient) -> None:
    """Verify that the AWS client is connected to the given environment's account.

    Raises:
        WrongTarget: The account differs or the credentials are invalid. The message gives the fix.
    """
    try:
        confirm_target(environment, cloud.session)
    except (BotoCoreError, ClientError) as error:
        raise WrongTarget(
            f"no valid AWS credentials for {environment.name}: {error}. Log in again (aws sso "
            "login), or select another profile (AWS_PROFILE)."
        ) from None


def _target_variables(
    environment: Environment, shelf: DeployRunStore, on_progress: Callable[[str], None]
) -> dict[str, str]:
    """Set and return the environment variables that select the target for boto3 and the CDK.

    For an emulated environment, this starts the emulator if necessary.
    """
    if environment.user_settings is not None:
        if (
            environment.profile
        ):  # As with --profile, the profile takes precedence over keys in the environment.
            for name in (
                "AWS_ACCESS_KEY_ID",
                "AWS_SECRET_ACCESS_KEY",
                "AWS_SESSION_TOKEN",
                "AWS_DEFAULT_PROFILE",
            ):
                os.environ.pop(name, None)
            os.environ["AWS_PROFILE"] = environment.profile
        os.environ.update(AWS_REGION=environment.region, AWS_DEFAULT_REGION=environment.region)
    if not environment.starts_emulator:
        os.environ.setdefault("AWS_REGION", environment.region)
        os.environ.setdefault("AWS_DEFAULT_REGION", environment.region)
        return {"AWS_REGION": os.environ["AWS_REGION"]}
    running = find_local_aws(shelf.emulator)
    if running is None:
        on_progress(f"starting the emulator in {shelf.emulator}")
        running = start_local_aws(shelf.emulator)
    variables = running.environment()
    # boto3 reads these when it creates a client, so no endpoint is hard-coded.
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(variables)
    return variables


def _cloud(environment: Environment, variables: dict[str, str]) -> AwsAccountClient:
    poll_s = LOOPBACK_POLL_S if environment.emulated else POLL_S
    try:
        return AwsAccountClient(
            boto3.Session(region_name=variables.get("AWS_REGION")), poll_s=poll_s
        )
    except BotoCoreError as error:
        raise WrongTarget(f"{error}. Check ~/.aws/config") from None


def _synth_command(name: str, build: str, rehearsal: Sequence[str]) -> list[str]:
    return [sys.executable, "-m", "infra.app", *rehearsal, name, build]


def _assembly_path(path: Path | None) -> Path | None:
    if path is not None and not (path / "manifest.json").is_file():
        raise Malformed(f"{path}: not a cloud assembly, because it has no manifest.json")
    return path.resolve() if path is not None else None


def _parse_orphans(named: Sequence[str]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for text in named:
        stack, _, resource = text.partition(".")
        if not stack or not resource:
            raise Malformed(f"--orphan {text}: expected Stack.LogicalId")
        found.setdefault(stack, []).append(resource)
    return found
