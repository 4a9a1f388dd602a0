"""Runs the eight health checks of an environment and stores the report."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.codec import Malformed
from infra.deploy.assembly import stacks_of, template_of
from infra.deploy.cloud import Cloud
from infra.deploy.health.agents import agent_smoke
from infra.deploy.health.data import dynamodb_canary, kinesis_round_trip, opensearch
from infra.deploy.health.endpoints import http_health, lambda_invocation, websocket_round_trip
from infra.deploy.health.latency import pace
from infra.deploy.health.suite import Check, Sight, run_checks
from infra.deploy.journal import Shelf, write_whole
from infra.deploy.report import HealthReport
from infra.deploy.run import Finding
from infra.environments import Environment

__all__ = ["Deployed", "ask_health"]


class Deployed(NamedTuple):
    """The deployment to check."""

    cloud: Cloud
    assembly: Path
    build: str
    """The build identifier that the deployment should report."""


def ask_health(
    environment: Environment,
    shelf: Shelf,
    deployed: Deployed,
    told: Callable[[Finding], None],
    *,
    hurried: bool = False,
) -> HealthReport:
    """Run all eight checks and store the results as the latest report.

    Args:
        environment: The environment to check.
        shelf: The environment's local deployment records.
        deployed: The deployment to check.
        told: Called with each check's result.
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
    sight = Sight(environment, cloud, outputs, build, frozenset(kinds), shelf.emulator)
    checks = (
        Check("dynamodb", dynamodb_canary),
        Check("kinesis", kinesis_round_trip, timeout_s=15),
        Check("opensearch", opensearch),
        # A Lambda cold start takes seconds, on AWS too.
        Check("lambda", lambda_invocation, timeout_s=20),
        Check("http", http_health, timeout_s=20),
        Check("websocket", websocket_round_trip, timeout_s=20),
        # A newly started swarm bootstraps while the other checks run.
        Check("agents", agent_smoke, timeout_s=150, tries=2, begins_first=True),
        Check(
            "performance",
            pace(_baseline(shelf), measured.update),
            timeout_s=30,
            tries=2,
        ),
    )
    findings = run_checks(sight, checks, told, hurried=hurried)
    report = HealthReport(
        time.time_ns() // 1_000_000, environment.name, build, findings, dict(measured)
    )
    write_whole(shelf.health, msgspec.json.encode(report))
    return report


def _baseline(shelf: Shelf) -> dict[str, float]:
    """Return the latencies of the last good run, or ``{}`` if there was none."""
    try:
        return msgspec.json.decode(shelf.baseline.read_bytes(), type=dict[str, float])
    except FileNotFoundError:
        return {}
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{shelf.baseline}: {error}; remove it to begin anew") from None
