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
from engine.stream.saved_engines import Engines
from infra.deploy.assembly import build_of, stacks_of, template_of
from infra.deploy.cdk import Cdk
from infra.deploy.cloud import LOOPBACK_POLL_S, POLL_S, Cloud, CloudFailed
from infra.deploy.formatting import finding_line, progress_line
from infra.deploy.health.checks import Deployed, ask_health
from infra.deploy.journal import Progress, RunFolder, Shelf, write_whole
from infra.deploy.known_good import Good
from infra.deploy.pause_plan import workloads_of
from infra.deploy.report import HealthReport
from infra.deploy.run import Finding, Verdict
from infra.deploy.runner import Asker, Conductor
from infra.deploy.source import REPOSITORY, source_of
from infra.deploy.steps import Script, Steps
from infra.environments import Environment
from infra.localaws import end_local_aws, find_local_aws, start_local_aws
from infra.operator_key import own_entry
from infra.target import WrongTarget, banner, confirm_target

__all__ = ["Ground", "Standing", "end_emulator", "look_at", "open_ground", "reach", "what_stands"]


class Ground(NamedTuple):
    """The AWS client and the runner that a deployment run needs."""

    cloud: Cloud
    conductor: Conductor


class Standing(NamedTuple):
    """The current deployment of an environment and the AWS client for it."""

    cloud: Cloud
    folder: RunFolder
    """The directory of the last known good run."""


def open_ground(
    args: argparse.Namespace,
    place: Environment,
    shelf: Shelf,
    tell: Callable[[str], None],
    ask: Asker,
) -> Ground:
    """Verify the target and create everything that a deployment run needs.

    Raises:
        WrongTarget: The credentials or endpoint do not match the environment ``place``.
        LocalAwsFailed: The emulator did not start.
        Malformed: An option refers to something that does not exist.
    """
    shelf.make()
    variables = _variables(place, shelf, tell)
    cloud = _cloud(place, variables)
    _confirm(place, cloud)
    tell(f"target: {banner(place)}")
    rehearsal = ["--unhealthy"] if args.rehearse_bad_update else []

    def application(name: str, build: str) -> list[str]:
        # The user who starts the emulator becomes the operator of the swarm in it.
        commands = ["--operator", *own_entry(place, Engines())] if place.emulated else []
        return _application(name, build, [*rehearsal, *commands])

    script = Script(
        application=application,
        health=lambda cloud, assembly, build: (
            ask_health(
                place,
                shelf,
                Deployed(cloud, assembly, build),
                lambda found: tell(finding_line(found)),
                hurried=True,
            ).findings
        ),
        orphans=_orphans(args.orphan),
        assembly=_assembly(args.assembly),
    )
    source = source_of(REPOSITORY)
    if args.assembly is not None:
        # An external assembly may come from other sources, so health checks must expect its own
        # build ID.
        source = source._replace(build=build_of(args.assembly) or source.build)
    if args.rehearse_bad_update:
        source = source._replace(build=f"{source.build}-rehearsal")

    def steps(progressed: Callable[[Progress], None]) -> Steps:
        def both(line: Progress) -> None:
            progressed(line)
            tell(progress_line(line))

        def cdk(log: Path) -> Cdk:
            return Cdk(variables, log)

        return Steps(place, shelf, cloud, cdk, script, source, tell, both)

    return Ground(cloud, Conductor(place, shelf, cloud, source, steps, tell, ask))


def reach(place: Environment, shelf: Shelf) -> Cloud:
    """Return a client for the account of ``place``, or for the emulator if that is already running.

    Raises:
        Malformed: The emulator is not running.
        WrongTarget: The credentials or endpoint do not match the environment.
    """
    if place.emulated and find_local_aws(shelf.emulator) is None:
        raise Malformed("the emulator does not run: main.py deploy apply local starts it")
    cloud = _cloud(place, _variables(place, shelf, lambda _: None))
    _confirm(place, cloud)
    return cloud


def what_stands(place: Environment, shelf: Shelf) -> Standing:
    """Return the current deployment of ``place``, without changing or starting anything in it.

    Raises:
        Malformed: Nothing is deployed there.
        WrongTarget: The credentials or endpoint do not match the environment.
    """
    cloud = reach(place, shelf)
    number = Good(cloud, shelf.make()).find(banner(place), lambda _: None)
    if not number:
        raise Malformed(f"nothing is deployed: main.py deploy apply {place.name}")
    return Standing(cloud, shelf.folder(number))


def look_at(place: Environment, shelf: Shelf, told: Callable[[Finding], None]) -> HealthReport:
    """Run the health checks and drift detection on the current deployment of ``place``.

    Raises:
        Malformed: Nothing is deployed there.
        WrongTarget: The credentials or endpoint do not match the environment.
        CloudFailed: AWS cannot be queried.
    """
    cloud, folder = what_stands(place, shelf)
    stacks = stacks_of(folder.assembly)
    report = ask_health(place, shelf, Deployed(cloud, folder.assembly, folder.run().build), told)
    try:
        drifted = cloud.drifted([stack.name for stack in stacks])
    except CloudFailed:
        return report
    if any(finding.verdict is Verdict.PAUSED for finding in report.findings):
        # A pause sets the services' desired task count to 0 on purpose, so that is not drift.
        services = [one for it in stacks for one in workloads_of(it.name, template_of(it))]
        drifted = [name for name in drifted if name not in {one.resource for one in services}]
    report = replace(report, drifted=tuple(drifted))
    write_whole(shelf.health, msgspec.json.encode(report))
    return report


def end_emulator(shelf: Shelf) -> None:
    """Stop the emulator of the ``local`` environment and everything that runs in it."""
    end_local_aws(shelf.emulator)


def _confirm(place: Environment, cloud: Cloud) -> None:
    """Verify that ``cloud`` is connected to the account of ``place``.

    Raises:
        WrongTarget: The account differs or the credentials are invalid. The message gives the fix.
    """
    try:
        confirm_target(place, cloud.session)
    except (BotoCoreError, ClientError) as error:
        raise WrongTarget(
            f"no credentials that work for {place.name}: {error}; log in again (aws sso login), or choose "
            "others (AWS_PROFILE)"
        ) from None


def _variables(place: Environment, shelf: Shelf, tell: Callable[[str], None]) -> dict[str, str]:
    """Set and return the environment variables that select the target for boto3 and the CDK.

    For an emulated environment, this starts the emulator if necessary.
    """
    if not place.emulated:
        os.environ.setdefault("AWS_REGION", place.region)
        os.environ.setdefault("AWS_DEFAULT_REGION", place.region)
        return {"AWS_REGION": os.environ["AWS_REGION"]}
    running = find_local_aws(shelf.emulator)
    if running is None:
        tell(f"starting the emulator in {shelf.emulator}")
        running = start_local_aws(shelf.emulator)
    variables = running.environment()
    # boto3 reads these when it creates a client, so no endpoint is hard-coded.
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(variables)
    return variables


def _cloud(place: Environment, variables: dict[str, str]) -> Cloud:
    poll_s = LOOPBACK_POLL_S if place.emulated else POLL_S
    return Cloud(boto3.Session(region_name=variables.get("AWS_REGION")), poll_s=poll_s)


def _application(name: str, build: str, rehearsal: Sequence[str]) -> list[str]:
    return [sys.executable, "-m", "infra.app", *rehearsal, name, build]


def _assembly(path: Path | None) -> Path | None:
    if path is not None and not (path / "manifest.json").is_file():
        raise Malformed(f"{path}: no assembly: it has no manifest.json")
    return path.resolve() if path is not None else None


def _orphans(named: Sequence[str]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for text in named:
        stack, _, resource = text.partition(".")
        if not stack or not resource:
            raise Malformed(f"--orphan {text}: it looks like Stack.LogicalId")
        found.setdefault(stack, []).append(resource)
    return found
