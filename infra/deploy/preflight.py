"""Pre-flight checks that run before a deployment, each with a verdict and evidence."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.installation import COMMAND, INSTALLED
from engine.llm.settings import LlmConfig
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict
from infra.deploy.source import REPOSITORY, SourceRevision
from infra.environments import Environment
from infra.llm_access import geography_problem
from infra.names import ResourceNames
from infra.secret_access import secret_problems
from infra.stacks.account_wide import account_settings_problem
from infra.target import WrongTarget, confirm_target
from infra.tools import cdk_version, node_binary

MIN_FREE_BYTES = 512 << 20
MIN_BOOTSTRAP_VERSION = 6
"""The oldest bootstrap version that the default synthesiser of CDK v2 supports."""
STACK_LIMIT = "StackLimit"
LINTED_PACKAGES = ("infra",)
"""The packages to lint and type-check: those that define the infrastructure."""
PreflightResult = tuple[DeployCheckVerdict, str]


class PreflightContext(NamedTuple):
    """The inputs of the pre-flight checks."""

    environment: Environment
    cloud: AwsAccountClient
    source: SourceRevision
    directory: Path
    stacks: int
    """Maximum number of stacks that will be deployed."""
    may_bootstrap: bool = False


def run_preflight_checks(
    context: PreflightContext, on_result: Callable[[DeployCheckResult], None] = lambda _: None
) -> tuple[DeployCheckResult, ...]:
    """Run all pre-deployment checks in order and return their results.

    Stop if the AWS account check fails, to avoid querying a wrong account.
    """
    found = []
    for name, check in CHECKS.items():
        verdict, evidence = check(context)
        finding = DeployCheckResult(name, verdict, evidence)
        found.append(finding)
        on_result(finding)
        if name == "account" and verdict is DeployCheckVerdict.FAILED:
            break
    return tuple(found)


def _check_tools(_: PreflightContext) -> PreflightResult:
    """Check that Node runs and the CDK is installed, without starting the CDK, which takes a second."""
    try:
        argv = [str(node_binary()), "--version"]
        node_version = subprocess.run(
            argv, capture_output=True, text=True, timeout=60, check=True
        ).stdout
        version = cdk_version()
    except (OSError, ValueError, subprocess.SubprocessError, ModuleNotFoundError) as error:
        return DeployCheckVerdict.FAILED, f"cannot run the CDK: {error}"
    return DeployCheckVerdict.OK, f"CDK {version} on Node {node_version.strip()}"


def _check_image_builder(context: PreflightContext) -> PreflightResult:
    if context.environment.emulated:
        return DeployCheckVerdict.NOT_CHECKED, "the emulator needs no image"
    builder = os.environ.get("CDK_DOCKER", "docker")
    try:
        subprocess.run([builder, "info"], capture_output=True, timeout=60, check=True)
    except OSError, subprocess.SubprocessError:
        # The CDK builds nothing if the registry already has the image.
        return (
            DeployCheckVerdict.DEGRADED,
            f"`{builder} info` fails, so no new image can be built. Start Docker, or set CDK_DOCKER=podman",
        )
    return DeployCheckVerdict.OK, f"{builder} can build the image"


def _check_disk(context: PreflightContext) -> PreflightResult:
    free = shutil.disk_usage(context.directory).free
    if free < MIN_FREE_BYTES:
        return (
            DeployCheckVerdict.FAILED,
            f"{free >> 20} MiB are free, {MIN_FREE_BYTES >> 20} are needed",
        )
    return DeployCheckVerdict.OK, f"{free >> 20} MiB free"


def _check_working_tree(context: PreflightContext) -> PreflightResult:
    source = context.source
    if INSTALLED:
        return DeployCheckVerdict.OK, f"installed package, build {source.build}"
    if not source.versioned:
        evidence = f"not a git checkout; build {source.build} is a digest of the files"
        bad = context.environment.clean_tree_only
        return (DeployCheckVerdict.FAILED if bad else DeployCheckVerdict.OK), evidence
    if not source.changed:
        return DeployCheckVerdict.OK, f"clean, build {source.build}"
    shown = ", ".join(source.changed[:3])
    evidence = f"{len(source.changed)} files are not committed ({shown}), build {source.build}"
    if context.environment.clean_tree_only:
        return DeployCheckVerdict.FAILED, f"{evidence}: commit or stash them"
    return DeployCheckVerdict.OK, evidence


def _check_lint(context: PreflightContext) -> PreflightResult:
    return _run_linter(
        context, "ruff", ["-m", "ruff", "check", "--quiet", "--no-cache", *LINTED_PACKAGES]
    )


def _check_types(context: PreflightContext) -> PreflightResult:
    return _run_linter(context, "mypy", ["-m", "mypy", "--no-error-summary", *LINTED_PACKAGES])


def _run_linter(context: PreflightContext, tool: str, argv: list[str]) -> PreflightResult:
    """Run ruff or mypy on the infrastructure code. mypy is skipped for the emulator to save time."""
    if INSTALLED:
        return DeployCheckVerdict.NOT_CHECKED, "checked only in a checkout"
    if context.environment.emulated and tool == "mypy":
        return (
            DeployCheckVerdict.NOT_CHECKED,
            "checked only for AWS environments; make check runs the same check",
        )
    import importlib.util

    if importlib.util.find_spec(tool) is None:
        evidence = f"{tool} is not installed; install it with make venv"
        bad = context.environment.clean_tree_only
        return (DeployCheckVerdict.FAILED if bad else DeployCheckVerdict.NOT_CHECKED), evidence
    try:
        done = subprocess.run(
            [sys.executable, *argv], cwd=REPOSITORY, capture_output=True, text=True, timeout=600
        )
    except subprocess.TimeoutExpired:
        return DeployCheckVerdict.FAILED, f"{tool} took longer than 600 s"
    if done.returncode:
        lines = (done.stdout or done.stderr).strip().splitlines()
        # Unfinished code may be tried on the emulator, but not deployed to a real account.
        verdict = (
            DeployCheckVerdict.DEGRADED
            if context.environment.emulated
            else DeployCheckVerdict.FAILED
        )
        return verdict, f"{tool}: {(lines or ['no output'])[0][:200]} ({len(lines)} lines)"
    return DeployCheckVerdict.OK, f"{tool} found no problems in {', '.join(LINTED_PACKAGES)}"


def swarm_settings_problem(environment: Environment) -> str:
    """Return what is wrong with the environment's swarm settings, or ``""`` if they are usable."""
    path = environment.settings_file
    try:
        settings, _, _ = read_settings(path)
    except Malformed as error:
        return str(error)
    if settings.agents != environment.agents:
        return (
            f"{path}: agents is {settings.agents}, but the environment {environment.name} has "
            f"{environment.agents}"
        )
    return llm_settings_problem(environment, settings.llm)


def llm_settings_problem(environment: Environment, llm: LlmConfig | None) -> str:
    """Return why a requested Bedrock feature cannot be used, or ``""`` if all of them can."""
    where = environment.user_settings or environment.settings_file
    if llm is None or not llm.bedrock:
        if environment.owner.guardrail:
            return (
                "a guardrail is enabled, but no Bedrock model is. Set bedrock = true in "
                f"[llm] of {where}"
            )
        return ""
    bedrock_models = filter(None, llm.on_bedrock(environment.region))
    objection = geography_problem(bedrock_models, environment.region)
    return f"{where}: {objection}" if objection else ""


def _check_swarm_settings(context: PreflightContext) -> PreflightResult:
    if context.environment.user_settings and not context.environment.staged_settings:
        return DeployCheckVerdict.NOT_CHECKED, "a rollback or a deletion needs no settings"
    objection = swarm_settings_problem(context.environment)
    if objection:
        return (
            DeployCheckVerdict.FAILED,
            f"{objection} (see docs/reference/aws.md for these settings)",
        )
    file = (
        context.environment.user_settings or f"assets/watched/{context.environment.name}/swarm.toml"
    )
    if problems := secret_problems(read_settings(context.environment.settings_file)[0]):
        # Earlier releases deployed such settings from a checkout, so they are not refused.
        return DeployCheckVerdict.DEGRADED, f"{file} is built into the image: {'; '.join(problems)}"
    return DeployCheckVerdict.OK, f"{file} is valid"


def _check_account(context: PreflightContext) -> PreflightResult:
    try:
        target = confirm_target(context.environment, context.cloud.session)
    except WrongTarget as error:
        return DeployCheckVerdict.FAILED, str(error)
    except (BotoCoreError, ClientError) as error:
        return DeployCheckVerdict.FAILED, f"no valid AWS credentials: {error}"
    objection = account_settings_problem(context.environment, context.cloud.client)
    if objection:
        return DeployCheckVerdict.FAILED, objection
    return (
        DeployCheckVerdict.OK,
        f"account {target.account}, {target.region}, {target.endpoints['sts']}",
    )


def _check_operators(context: PreflightContext) -> PreflightResult:
    """Check that at least one operator is configured who can approve fixes and freeze automation.

    The initial operators' keys are set when the swarm is first started.
    """
    environment = context.environment
    if environment.owner.operators or environment.emulated:
        return DeployCheckVerdict.OK, ", ".join(
            sorted(environment.owner.operators)
        ) or "the user who deploys"
    try:
        stack_status = context.cloud.fact(ResourceNames(environment).stack("Compute")).status
    except CloudFailed as error:
        return DeployCheckVerdict.FAILED, str(error)
    if stack_status:
        return DeployCheckVerdict.DEGRADED, (
            "none configured: the swarm keeps the operators that it was bootstrapped "
            "with, if any (docs/reference/aws.md)"
        )
    evidence = (
        "no operator is configured, so nobody could approve a fix or freeze automation. "
        f"Run {COMMAND} deploy screens {environment.name} to create your key and see where to "
        "add it."
    )
    return DeployCheckVerdict.FAILED, evidence


def _check_bootstrap(context: PreflightContext) -> PreflightResult:
    version = bootstrap_version(context.cloud)
    if version >= MIN_BOOTSTRAP_VERSION:
        return DeployCheckVerdict.OK, f"version {version}"
    environment = context.environment
    has = f"version {version}, {MIN_BOOTSTRAP_VERSION} is needed" if version else "not bootstrapped"
    if environment.emulated or (context.may_bootstrap and not version):
        return DeployCheckVerdict.OK, f"{has}; the CDK bootstrap runs before the plan"
    # The CDK's bootstrap roles have full access, so creating them is the account owner's decision.
    return (
        DeployCheckVerdict.FAILED,
        f"{has}: run cdk bootstrap aws://{environment.account}/{environment.region}"
        + (
            ""
            if version
            else f", or {COMMAND} deploy apply {environment.name} --bootstrap. Both give CloudFormation an administrator's role"
        ),
    )


def _check_quota(context: PreflightContext) -> PreflightResult:
    try:
        limits = context.cloud.client("cloudformation").describe_account_limits()["AccountLimits"]
        pages = context.cloud.client("cloudformation").get_paginator("describe_stacks").paginate()
        count = sum(len(page["Stacks"]) for page in pages)
    except (BotoCoreError, ClientError) as error:
        if context.environment.emulated:
            return DeployCheckVerdict.CONTROL_PLANE_ONLY, f"the emulator has no quotas: {error}"
        return DeployCheckVerdict.FAILED, f"cannot read the quotas: {error}"
    limit = next((entry["Value"] for entry in limits if entry["Name"] == STACK_LIMIT), 0)
    if limit and count + context.stacks > limit:
        return (
            DeployCheckVerdict.FAILED,
            f"{count} of {limit} stacks are in use, and {context.stacks} more are needed",
        )
    return DeployCheckVerdict.OK, f"{count} of {limit or 'unlimited'} stacks are in use"


def bootstrap_version(cloud: AwsAccountClient) -> int:
    """Return the account's CDK bootstrap version, or 0 if it is not bootstrapped."""
    text = cloud.outputs(["CDKToolkit"]).get("BootstrapVersion", "0")
    return int(text) if text.isdigit() else 0


CHECKS: dict[str, Callable[[PreflightContext], PreflightResult]] = {
    "disk": _check_disk,
    "tree": _check_working_tree,
    "watched": _check_swarm_settings,
    "account": _check_account,
    "operators": _check_operators,
    "tools": _check_tools,
    "docker": _check_image_builder,
    "lint": _check_lint,
    "types": _check_types,
    "bootstrap": _check_bootstrap,
    "quota": _check_quota,
}
"""The checks in order: cheap ones first, and the account check before any other AWS call."""
