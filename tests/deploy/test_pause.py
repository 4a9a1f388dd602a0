"""A paused swarm has no processes, and resumes as the same cluster with the same ledger."""

import asyncio
import os
import random
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest

from chaos.drill.observation import LedgerTail
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.stream.commands import Operator
from engine.stream.connection import LinkEvent, StateReceived
from engine.stream.link import StreamLink
from engine.stream.local_instances import target_of
from infra.cli.pausing import EnvironmentPauser, deployment_locks
from infra.deploy.cdk import CdkRunner
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.context import CurrentDeployment, current_deployment
from infra.deploy.cost import SERVICE
from infra.deploy.health.agents import check_agents
from infra.deploy.health.suite import DeployCheckContext
from infra.deploy.health.swarm import check_emulated_swarm, find_engine_instance
from infra.deploy.health.tasks import describe_services, desired_counts
from infra.deploy.journal import DeployJournalLine, DeployProgress, DeployRunStore
from infra.deploy.local_lock import DeployLockHeld
from infra.deploy.pause_plan import PauseState, pause_state_of
from infra.deploy.planning import plan_from_templates
from infra.deploy.run import (
    DeployCheckResult,
    DeployCheckVerdict,
    DeployKind,
    DeployPhase,
    DeployStarted,
    PreflightCompleted,
)
from infra.deploy.runner import DeploymentRequest, DeploymentRunner
from infra.deploy.source import SourceRevision
from infra.deploy.steps import DeploymentSpec, DeployStepExecutor
from infra.environments import load_environment
from infra.localaws import start_local_aws, stop_local_aws
from infra.names import ResourceNames
from lab.aws_emulator.task_processes import task_pids
from main import main
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]

BUILD = "pause-1"
ENVIRONMENT = replace(load_environment("local"), bake_s=0)
CLUSTER = ResourceNames(ENVIRONMENT).cluster
SYNTHESIS = """
import json, sys
from pathlib import Path
from infra.app import synthesise
from infra.environments import load_environment
manifest = synthesise(load_environment(sys.argv[1]), sys.argv[2], Path(sys.argv[3])) / "manifest.json"
assembly = json.loads(manifest.read_bytes())
for stack in ("Ic-local-Api", "Ic-local-Bedrock", "Ic-local-Documents"):
    assembly["artifacts"].pop(stack, None)
    assembly["artifacts"].pop(f"{stack}.assets", None)
manifest.write_text(json.dumps(assembly))
"""
"""The application without the stacks that no task needs, which take a third of the time."""


@pytest.fixture(scope="module")
def shelf(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DeployRunStore]:
    """Yield the store of a deployed, healthy swarm."""
    shelf = DeployRunStore(tmp_path_factory.mktemp("pause"), "local").make()
    before = dict(os.environ)
    variables = start_local_aws(shelf.emulator).environment()
    os.environ.update(variables)
    try:
        _deploy(shelf, variables)
        yield shelf
    finally:
        stop_local_aws(shelf.emulator)
        os.environ.clear()
        os.environ.update(before)


def _deploy(shelf: DeployRunStore, variables: dict[str, str]) -> None:
    import boto3

    cloud = AwsAccountClient(boto3.Session(region_name=ENVIRONMENT.region), poll_s=0.2)
    source = SourceRevision(BUILD, (), versioned=True)
    script = DeploymentSpec(
        application=lambda name, build: [sys.executable, "-c", SYNTHESIS, name, build],
        health=lambda _cloud, _assembly, build: (
            DeployCheckResult(
                "swarm", DeployCheckVerdict.OK, check_emulated_swarm(shelf.emulator, build)
            ),
        ),
    )

    def steps(progressed: Callable[[DeployProgress], None]) -> DeployStepExecutor:
        return DeployStepExecutor(
            ENVIRONMENT,
            shelf,
            cloud,
            lambda log: CdkRunner(variables, log),
            script,
            source,
            lambda _: None,
            progressed,
        )

    conductor = DeploymentRunner(
        ENVIRONMENT, shelf, cloud, source, steps, print, lambda _plan, _digest: None
    )
    run = conductor.conduct(DeploymentRequest(DeployKind.APPLY))
    assert run.phase is DeployPhase.DONE, run.reason


async def order_freeze(shelf: DeployRunStore, *, wanted: bool) -> None:
    """Freeze or unfreeze through the engine like a UI client, and wait for the ledger entry."""
    paths = find_engine_instance(shelf.emulator, BUILD).paths
    linked = asyncio.Event()

    def seen(event: LinkEvent) -> None:
        if isinstance(event, StateReceived):
            linked.set()

    operator, now_ms = Operator.load(paths.operator_key, paths.genesis), SystemClock().unix_ms()
    link = StreamLink(lambda: target_of(paths), seen, SystemClock(), random.Random(1))
    async with asyncio.TaskGroup() as group:
        follows = group.create_task(link.run())
        await asyncio.wait_for(linked.wait(), 30)
        await link.send(operator.freeze(now_ms) if wanted else operator.unfreeze(now_ms))
        await until(lambda: state_machine(shelf).frozen == wanted, 30)
        follows.cancel()


def state_machine(shelf: DeployRunStore) -> IncidentStateMachine:
    """Return the state machine after replaying the engine's copy of the ledger."""
    watch = LedgerTail(find_engine_instance(shelf.emulator, BUILD).paths)
    watch.poll()
    assert watch.state_machine is not None
    return watch.state_machine


def rest(deployment: CurrentDeployment) -> PauseState:
    return pause_state_of(desired_counts(describe_services(deployment.cloud, CLUSTER)))


def test_a_read_only_plan_requests_only_stacks_and_templates(shelf: DeployRunStore) -> None:
    cloud, directory = current_deployment(ENVIRONMENT, shelf)
    api_calls: set[str] = set()
    formation = cloud.client("cloudformation")
    formation.meta.events.register(
        "before-call",
        lambda model, **_: api_calls.add(f"{model.service_model.service_name}.{model.name}"),
    )

    plan = plan_from_templates(cloud, ENVIRONMENT, directory.assembly)

    assert plan.stacks == (), "what was deployed a moment ago is what the assembly says"
    assert plan.cost.parts
    # These are the permissions of the plan role (docs/how-to/deploy.md).
    assert api_calls == {"cloudformation.DescribeStacks", "cloudformation.GetTemplate"}


async def test_a_paused_swarm_stops_completely_and_resumes_with_its_ledger(
    shelf: DeployRunStore, capsys: pytest.CaptureFixture[str]
) -> None:
    deployment = current_deployment(ENVIRONMENT, shelf)
    aws = start_local_aws(shelf.emulator)
    await order_freeze(shelf, wanted=True)
    messages: list[str] = []

    with deployment_locks(shelf, deployment) as lost:
        pauser = EnvironmentPauser(ENVIRONMENT, deployment, messages.append, lost)
        await asyncio.to_thread(pauser.pause)

        assert task_pids(aws) == [], "every task is a process, and none is left"
        assert rest(deployment) is PauseState.WHOLE
        ecs, ec2 = aws.client("ecs"), aws.client("ec2")
        ended = ecs.list_tasks(cluster=CLUSTER, desiredStatus="STOPPED")["taskArns"]
        tasks = ecs.describe_tasks(cluster=CLUSTER, tasks=ended)["tasks"]
        assert {task["containers"][0]["exitCode"] for task in tasks} == {0}, "none had to be killed"
        gateways = ec2.describe_nat_gateways()["NatGateways"]
        assert [it for it in gateways if it["State"] != "deleted"] == []

        sight = DeployCheckContext(
            ENVIRONMENT, deployment.cloud, {}, BUILD, frozenset({SERVICE}), shelf.emulator
        )
        assert check_agents(sight).verdict is DeployCheckVerdict.PAUSED
        assert main(["deploy", "apply", "local", "--state", str(shelf.root), "--no-install"]) == 1
        assert "local is paused. Run main.py deploy resume local first" in capsys.readouterr().err

        await asyncio.to_thread(pauser.pause)
        assert task_pids(aws) == [], "a pause may be called again"

        await asyncio.to_thread(pauser.resume)

    assert rest(deployment) is PauseState.NONE
    await asyncio.to_thread(check_emulated_swarm, shelf.emulator, BUILD)
    assert state_machine(shelf).frozen, "what was ordered before the pause still holds"
    # A quorum still commits new commands.
    await order_freeze(shelf, wanted=False)


def test_an_environment_cannot_be_paused_during_a_deployment(shelf: DeployRunStore) -> None:
    deployment = current_deployment(ENVIRONMENT, shelf)
    with (
        deployment_locks(shelf, deployment),
        pytest.raises(DeployLockHeld),
        deployment_locks(shelf, deployment),
    ):
        pass

    directory = shelf.new()
    began = DeployStarted(
        directory.number, DeployKind.ROLLBACK, "local", "here", BUILD, False, False, 0, 1
    )
    for event in (began, PreflightCompleted(())):
        directory.append(DeployJournalLine(1, 1, event))
    with (
        pytest.raises(Malformed, match="was interrupted in phase rollback"),
        deployment_locks(shelf, deployment),
    ):
        pass
