"""Runs the health checks of an environment and stores the report."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.codec import Malformed
from infra.deploy.assembly import stacks_of, template_of
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.health.agents import check_agents
from infra.deploy.health.data import check_opensearch, dynamodb_canary, kinesis_round_trip
from infra.deploy.health.endpoints import http_health, lambda_invocation, websocket_round_trip
from infra.deploy.health.harness import HARNESS_TIMEOUT_S
from infra.deploy.health.job import job_checks
from infra.deploy.health.latency import latency_check
from infra.deploy.health.suite import DeployCheckContext, DeployHealthCheck, run_checks
from infra.deploy.journal import DeployRunStore, write_durably
from infra.deploy.report import HealthReport
from infra.deploy.run import DeployCheckResult
from infra.environments import Environment
from infra.names import HARNESS_RESOURCE_TYPE, SETTINGS_OUTPUT


class DeploymentUnderCheck(NamedTuple):
    """The deployment to check."""

    cloud: AwsAccountClient
    assembly: Path
    build: str
    """The build identifier that the deployment should report."""


def run_health_checks(
    environment: Environment,
    shelf: DeployRunStore,
    deployed: DeploymentUnderCheck,
    on_result: Callable[[DeployCheckResult], None],
    *,
    hurried: bool = False,
) -> HealthReport:
    """Run all checks and store the results as the latest report.

    Args:
        environment: The environment to check.
        shelf: The environment's local deployment records.
        deployed: The deployment to check.
        on_result: Called with each check's result.
        hurried: Whether to cut the remaining checks short after the first failure.

    Raises:
        Malformed: The assembly or the latency baseline is unreadable.
        CloudFailed: The stack outputs cannot be read.
    """
    cloud, assembly, build = deployed
    stacks = stacks_of(assembly)
    kinds = {
        str(resource.get("Type"))
        for stack in stacks
        for resource in template_of(stack).get("Resources", {}).values()
    }
    outputs = cloud.outputs([stack.name for stack in stacks])
    measured: dict[str, float] = {}
    sight = DeployCheckContext(environment, cloud, outputs, build, frozenset(kinds), shelf.emulator)
    agents_s = 150 + (HARNESS_TIMEOUT_S if HARNESS_RESOURCE_TYPE in kinds else 0)
    checks: tuple[DeployHealthCheck, ...] = (
        DeployHealthCheck("dynamodb", dynamodb_canary),
        DeployHealthCheck("kinesis", kinesis_round_trip, timeout_s=15),
        DeployHealthCheck("opensearch", check_opensearch),
        # A Lambda cold start takes seconds, on AWS too.
        DeployHealthCheck("lambda", lambda_invocation, timeout_s=20),
        DeployHealthCheck("http", http_health, timeout_s=20),
        DeployHealthCheck("websocket", websocket_round_trip, timeout_s=20),
        # A newly started swarm bootstraps while the other checks run.
        DeployHealthCheck(
            "agents",
            check_agents,
            timeout_s=agents_s,
            tries=2,
            begins_first=environment.starts_emulator,
        ),
        DeployHealthCheck(
            "performance",
            latency_check(_read_baseline(shelf), measured.update),
            timeout_s=30,
            tries=2,
        ),
    )
    if environment.is_single_task:
        checks = tuple(it for it in checks if it.name in ("dynamodb", "agents"))
    if SETTINGS_OUTPUT in outputs:
        # These checks wait until the engine has started, which the others then need not do.
        checks = (
            (*checks, *job_checks()) if environment.starts_emulator else (*job_checks(), *checks)
        )
    findings = run_checks(sight, checks, on_result, hurried=hurried)
    report = HealthReport(
        time.time_ns() // 1_000_000, environment.name, build, findings, dict(measured)
    )
    write_durably(shelf.health, msgspec.json.encode(report))
    return report


def _read_baseline(shelf: DeployRunStore) -> dict[str, float]:
    """Return the latencies of the last good run, or ``{}`` if there was none."""
    try:
        return msgspec.json.decode(shelf.baseline.read_bytes(), type=dict[str, float])
    except FileNotFoundError:
        return {}
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(
            f"{shelf.baseline}: {error}. Delete the file to reset the latency baseline."
        ) from None
