"""A paused swarm has no process left, and is the same cluster with the same ledger when it is back."""

import asyncio
import os
import random
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest

from chaos.drill.observation import LedgerTail
from engine.consensus.state_machine import Council
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.stream.commands import Operator
from engine.stream.connection import LinkEvent, Received
from engine.stream.link import Link
from engine.stream.local_instances import target_of
from infra.cli.pausing import Pauser, held_still
from infra.deploy.cdk import Cdk
from infra.deploy.cloud import Cloud
from infra.deploy.context import Standing, what_stands
from infra.deploy.cost import SERVICE
from infra.deploy.health.agents import agent_smoke
from infra.deploy.health.suite import Sight
from infra.deploy.health.swarm import run_in, swarm_in_tasks
from infra.deploy.health.tasks import describe_services, wanted_tasks
from infra.deploy.journal import Line, Progress, Shelf
from infra.deploy.local_lock import Held
from infra.deploy.pause_plan import Rest, rest_of
from infra.deploy.planning import compare
from infra.deploy.run import Began, Finding, Kind, Phase, Preflighted, Verdict
from infra.deploy.runner import Conductor, Desired
from infra.deploy.source import Source
from infra.deploy.steps import Script, Steps
from infra.environments import environment
from infra.localaws import end_local_aws, start_local_aws
from infra.names import Names
from lab.aws_emulator.task_processes import task_pids
from main import main
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]

BUILD = "pause-1"
PLACE = replace(environment("local"), bake_s=0)
CLUSTER = Names(PLACE).cluster
SYNTHESIS = """
import json, sys
from pathlib import Path
from infra.app import synthesise
from infra.environments import environment
manifest = synthesise(environment(sys.argv[1]), sys.argv[2], Path(sys.argv[3])) / "manifest.json"
assembly = json.loads(manifest.read_bytes())
for stack in ("Ic-local-Api", "Ic-local-Bedrock", "Ic-local-Documents"):
    assembly["artifacts"].pop(stack, None)
    assembly["artifacts"].pop(f"{stack}.assets", None)
manifest.write_text(json.dumps(assembly))
"""
"""The application without the stacks that no task needs: they take a third of the time."""


@pytest.fixture(scope="module")
def shelf(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shelf]:
    """Where the swarm is deployed and well."""
    shelf = Shelf(tmp_path_factory.mktemp("pause"), "local").make()
    before = dict(os.environ)
    variables = start_local_aws(shelf.emulator).environment()
    os.environ.update(variables)
    try:
        _deploy(shelf, variables)
        yield shelf
    finally:
        end_local_aws(shelf.emulator)
        os.environ.clear()
        os.environ.update(before)


def _deploy(shelf: Shelf, variables: dict[str, str]) -> None:
    import boto3

    cloud = Cloud(boto3.Session(region_name=PLACE.region), poll_s=0.2)
    source = Source(BUILD, (), versioned=True)
    script = Script(
        application=lambda name, build: [sys.executable, "-c", SYNTHESIS, name, build],
        health=lambda _cloud, _assembly, build: (
            Finding("swarm", Verdict.OK, swarm_in_tasks(shelf.emulator, build)),
        ),
    )

    def steps(progressed: Callable[[Progress], None]) -> Steps:
        return Steps(
            PLACE,
            shelf,
            cloud,
            lambda log: Cdk(variables, log),
            script,
            source,
            lambda _: None,
            progressed,
        )

    conductor = Conductor(PLACE, shelf, cloud, source, steps, print, lambda _plan, _digest: None)
    run = conductor.conduct(Desired(Kind.APPLY))
    assert run.phase is Phase.DONE, run.reason


async def order_freeze(shelf: Shelf, *, wanted: bool) -> None:
    """Freeze or thaw through the engine, as a screen does, and wait until the ledger says so."""
    paths = run_in(shelf.emulator, BUILD).paths
    linked = asyncio.Event()

    def seen(event: LinkEvent) -> None:
        if isinstance(event, Received):
            linked.set()

    operator, now_ms = Operator.load(paths.operator_key, paths.genesis), SystemClock().unix_ms()
    link = Link(lambda: target_of(paths), seen, SystemClock(), random.Random(1))
    async with asyncio.TaskGroup() as group:
        follows = group.create_task(link.run())
        await asyncio.wait_for(linked.wait(), 30)
        await link.send(operator.freeze(now_ms) if wanted else operator.thaw(now_ms))
        await until(lambda: council(shelf).frozen == wanted, 30)
        follows.cancel()


def council(shelf: Shelf) -> Council:
    """What the engine's copy of the ledger says, read from its beginning."""
    watch = LedgerTail(run_in(shelf.emulator, BUILD).paths)
    watch.poll()
    assert watch.council is not None
    return watch.council


def rest(standing: Standing) -> Rest:
    return rest_of(wanted_tasks(describe_services(standing.cloud, CLUSTER)))


def test_a_look_with_rights_to_read_asks_for_templates_alone(shelf: Shelf) -> None:
    cloud, folder = what_stands(PLACE, shelf)
    asked: set[str] = set()
    formation = cloud.client("cloudformation")
    formation.meta.events.register(
        "before-call",
        lambda model, **_: asked.add(f"{model.service_model.service_name}.{model.name}"),
    )

    plan = compare(cloud, PLACE, folder.assembly)

    assert plan.stacks == (), "what was deployed a moment ago is what the assembly says"
    assert plan.cost.parts
    # What the role for plans is allowed (docs/deploy.md).
    assert asked == {"cloudformation.DescribeStacks", "cloudformation.GetTemplate"}


async def test_a_paused_swarm_ends_whole_and_goes_on_with_its_ledger(
    shelf: Shelf, capsys: pytest.CaptureFixture[str]
) -> None:
    standing = what_stands(PLACE, shelf)
    aws = start_local_aws(shelf.emulator)
    await order_freeze(shelf, wanted=True)
    said: list[str] = []

    with held_still(shelf, standing) as lost:
        pauser = Pauser(PLACE, standing, said.append, lost)
        await asyncio.to_thread(pauser.pause)

        assert task_pids(aws) == [], "every task is a process, and none is left"
        assert rest(standing) is Rest.WHOLE
        ecs, ec2 = aws.client("ecs"), aws.client("ec2")
        ended = ecs.list_tasks(cluster=CLUSTER, desiredStatus="STOPPED")["taskArns"]
        tasks = ecs.describe_tasks(cluster=CLUSTER, tasks=ended)["tasks"]
        assert {task["containers"][0]["exitCode"] for task in tasks} == {0}, "none had to be killed"
        gateways = ec2.describe_nat_gateways()["NatGateways"]
        assert [it for it in gateways if it["State"] != "deleted"] == []

        sight = Sight(PLACE, standing.cloud, {}, BUILD, frozenset({SERVICE}), shelf.emulator)
        assert agent_smoke(sight).verdict is Verdict.PAUSED
        assert main(["deploy", "apply", "local", "--state", str(shelf.root), "--no-install"]) == 1
        assert "local is paused: main.py deploy resume local first" in capsys.readouterr().err

        await asyncio.to_thread(pauser.pause)
        assert task_pids(aws) == [], "a pause may be called again"

        await asyncio.to_thread(pauser.resume)

    assert rest(standing) is Rest.NONE
    await asyncio.to_thread(swarm_in_tasks, shelf.emulator, BUILD)
    assert council(shelf).frozen, "what was ordered before the pause still holds"
    # A quorum orders what comes after it.
    await order_freeze(shelf, wanted=False)


def test_nobody_pauses_what_is_being_deployed(shelf: Shelf) -> None:
    standing = what_stands(PLACE, shelf)
    with held_still(shelf, standing), pytest.raises(Held), held_still(shelf, standing):
        pass

    folder = shelf.new()
    began = Began(folder.number, Kind.ROLLBACK, "local", "here", BUILD, False, False, 0, 1)
    for event in (began, Preflighted(())):
        folder.append(Line(1, 1, event))
    with pytest.raises(Malformed, match="is unfinished, in rollback"), held_still(shelf, standing):
        pass
