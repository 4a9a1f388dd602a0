"""The whole application, deployed once to the emulator with the real CDK, fixes an outage.

Each component of the swarm is a separate task. Tasks are killed as if their machine were lost, and
only ECS replaces them.
"""

import asyncio
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import boto3
import pytest
import pytest_asyncio

from chaos.drill.observation import LedgerTail
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.ledger.sqlite import open_ledger
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import OutcomeKind
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.connection import LinkEvent, StateReceived
from engine.stream.remote import find_remote_engine
from engine.stream.saved_engines import SavedEngines
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.health.swarm import check_emulated_swarm, find_engine_instance
from infra.environments import LOCAL_ACCOUNT, Environment, load_environment
from infra.functions import secret
from infra.localaws import LocalAws, RunningEmulator
from infra.localaws.auth import TOKEN_HEADER
from infra.localaws.local import REGION
from infra.names import ResourceNames
from infra.screens.identity import read_engine_identity, register_engine
from infra.screens.tunnel import open_tunnel
from infra.tools import cdk_command
from lab.aws_emulator.task_processes import task_pids
from tests.aws.conftest import BUILD
from tests.until import until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.asyncio(loop_scope="module"),
]
QUIET = ("--no-color", "--ci", "--no-notices")
ACTUATOR = "main.py\0serve\0actuator"
WATCHED = "lab.aws_emulator.watched_service"
NAMES = ResourceNames(load_environment("local"))
REPOSITORY = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Deployed:
    """A running deployment of the application."""

    aws: RunningEmulator
    outputs: dict[str, dict[str, str]]
    watch: LedgerTail
    engines: SavedEngines
    """The engines saved on the only operator's machine, which has the only copy of the key."""

    @property
    def paths(self) -> DataPaths:
        """The engine's data directory."""
        return find_engine_instance(self.aws.directory, BUILD).paths

    @property
    def state_machine(self) -> IncidentStateMachine:
        """The current state machine, built from the engine's verified copy of the ledger."""
        self.watch.poll()
        assert self.watch.state_machine is not None
        return self.watch.state_machine

    def pid(self, words: str) -> int:
        """Return the PID of the task whose command contains ``words``, or 0 while it is down."""
        for pid in task_pids(self.aws):
            with contextlib.suppress(OSError):
                if words.encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
                    return pid
        return 0

    async def replaced(self, words: str) -> None:
        """Kill a task and wait until ECS has started another."""
        gone = self.pid(words)
        os.kill(gone, signal.SIGKILL)
        await until(lambda: self.pid(words) not in {0, gone}, 30)

    def log_of(self, words: str) -> str:
        """Return a task's log so far."""
        return Path(f"/proc/{self.pid(words)}/cwd/log").read_text(errors="replace")

    def executed(self, agent: str) -> int:
        """Return the position that an agent's own ledger has reached."""
        [directory] = self.aws.directory.glob(f"volumes/*/own/{agent}")
        ledger = open_ledger(DataPaths(directory, directory).agents / agent / "ledger.sqlite")
        try:
            return max((entry.sequence_number for entry, _ in ledger.read_stamped()), default=0)
        finally:
            ledger.close()

    async def until(self, condition: Callable[[], object], deadline_s: float) -> None:
        """Wait for ``condition()``. On timeout, report what the swarm did instead."""
        try:
            await until(condition, deadline_s)
        except AssertionError as late:
            raise AssertionError(f"{late}\n{self.debug_summary()}") from None

    def debug_summary(self) -> str:
        """Summarise the newest incident, each member's progress and the actuator's last log lines."""
        lines = []
        for incident in list(self.state_machine.incidents.values())[-1:]:
            lines.append(f"{incident.key}: {incident.status}")
            for attempt in incident.attempts:
                verdicts = [
                    f"{agent} {given.verdict}"
                    for proposal in attempt.proposals.values()
                    for agent, given in proposal.assessments.items()
                ]
                elapsed = {str(step): sorted(by) for step, by in attempt.elapsed.items()}
                lines.append(
                    f"  attempt {attempt.number}: diagnosed by {[*attempt.diagnoses]}, {verdicts}, "
                    f"signed by {[*attempt.signatures]}, {attempt.outcomes}, elapsed {elapsed}"
                )
        agents = [it.id for it in self.state_machine.genesis.agents]
        lines.append(f"executed: { {it: self.executed(it) for it in agents} }")
        lines += [line for it in agents for line in self.log_of(f"--id\0{it}").splitlines()[-2:]]
        return "\n".join([*lines, *self.log_of(ACTUATOR).splitlines()[-4:]])

    def make_unhealthy(self) -> int:
        """Make the monitored service fail its requests, and return its PID."""
        sick = self.pid(WATCHED)
        os.kill(sick, signal.SIGUSR2)
        return sick

    async def recovered(self, sick: int, closed: int) -> None:
        """Wait until incident number ``closed`` + 1 is closed by replacing the task ``sick``."""
        await self.until(lambda: self.state_machine.closed > closed, 90)
        incident = list(self.state_machine.incidents.values())[-1]
        assert incident.status is IncidentStatus.RECOVERED
        assert '"outcome": "done"' in self.log_of(ACTUATOR)
        assert self.pid(WATCHED) not in {0, sick}

    def operator(self, word: str) -> subprocess.CompletedProcess[str]:
        """Freeze or unfreeze directly at the actuator, as an operator does without an engine."""
        command = Path(f"/proc/{self.pid(ACTUATOR)}/cmdline").read_bytes().split(b"\0")
        freeze_address = command[command.index(b"--freeze-at") + 1].decode()
        return subprocess.run(
            [sys.executable, str(REPOSITORY / "main.py"), word, "--data-dir", str(self.paths.root),
             "--actuator", freeze_address, "--key", str(self.engines.key_file(NAMES.prefix))],
            capture_output=True, text=True, check=False,
        )  # fmt: skip


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployed(
    local_assembly: Path, engines: SavedEngines, tmp_path_factory: pytest.TempPathFactory
) -> AsyncGenerator[Deployed]:
    directory = tmp_path_factory.mktemp("application")
    async with LocalAws(directory / "aws") as aws:
        await cdk(aws, directory, "bootstrap", f"aws://{LOCAL_ACCOUNT}/{REGION}")
        outputs = directory / "outputs.json"
        await cdk(
            aws,
            directory,
            *("deploy", "--all", "--app", str(local_assembly), "--require-approval", "never"),
            *("--concurrency", "4", "--outputs-file", str(outputs)),
        )
        # The deployment's health check: all agents are healthy and a quorum is ready.
        await asyncio.to_thread(check_emulated_swarm, aws.directory, BUILD)
        watch = LedgerTail(find_engine_instance(aws.directory, BUILD).paths)
        yield Deployed(aws, json.loads(outputs.read_bytes()), watch, engines)


async def cdk(aws: RunningEmulator, directory: Path, *words: str) -> None:
    environment = {**os.environ, **aws.environment(), "HOME": str(directory)}
    ended = await asyncio.to_thread(
        subprocess.run,
        [*cdk_command(), *words, *QUIET],
        env=environment,
        cwd=directory,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 0, ended.stdout[-3000:] + ended.stderr[-3000:]


def ask(aws: RunningEmulator, api: str, path: str, **more: Any) -> tuple[int, dict[str, Any]]:
    host = f"{api}.execute-api.localhost:{aws.port}"
    headers = {"Host": host, TOKEN_HEADER: aws.token, **more.pop("headers", {})}
    request = Request(f"{aws.endpoint}{path}", headers=headers, **more)
    try:
        with urlopen(request, timeout=30) as answer:
            return answer.status, json.loads(answer.read())
    except HTTPError as error:
        with error:
            return error.code, json.loads(error.read())


async def test_the_health_endpoint_and_the_webhook_respond(deployed: Deployed) -> None:
    aws, api = deployed.aws, deployed.outputs["Ic-local-Api"]

    status, health = ask(aws, api["HttpApiId"], "/v1/health")
    assert (status, health.get("status"), health.get("build")) == (200, "ok", BUILD), health

    shown = aws.client("secretsmanager").get_secret_value(SecretId=api["WebhookSecretName"])
    # The alert is about an unmonitored service, so the swarm takes no action.
    alert = {
        "status": "firing",
        "labels": {"alertname": "slow", "service": "checkout"},
        "startsAt": "2026-01-31T12:00:00Z",
    }
    body = json.dumps({"version": "4", "alerts": [alert]}).encode()
    now = int(time.time())
    signed = secret.request_signature(shown["SecretString"].encode(), now, body)
    status, answer = ask(
        aws,
        api["HttpApiId"],
        "/v1/alarms",
        data=body,
        headers={"x-sent-at": str(now), "x-signature": signed},
    )
    assert status == 202, answer
    status, _ = ask(aws, api["HttpApiId"], "/v1/alarms", data=body)
    assert status == 401


async def test_the_llm_worker_receives_its_guardrail_and_knowledge_base(deployed: Deployed) -> None:
    guardrail = deployed.aws.client("bedrock").list_guardrails()["guardrails"]
    [made] = [it["id"] for it in guardrail if it["name"] == "ic-local-scribe"]
    [orders] = deployed.aws.directory.glob("volumes/*/own/engine/**/scribe/orders.json")

    worker_config = json.loads(orders.read_bytes())

    assert worker_config["guardrail"] == f"{made}:1"
    named = deployed.aws.client("ssm").get_parameter(Name=worker_config["knowledge_base"])[
        "Parameter"
    ]
    assert named["Value"] == deployed.outputs["Ic-local-Bedrock"]["KnowledgeBaseId"]


@contextlib.contextmanager
def tunnel(deployed, local, monkeypatch, tmp_path):
    """Yield the engine as the operator's machine reaches it, and the tunnel's port."""
    for name, value in deployed.aws.environment().items():
        monkeypatch.setenv(name, value)
    cloud, engines = AwsAccountClient(boto3.Session(), poll_s=0.05), deployed.engines
    register_engine(local, read_engine_identity(cloud, local), engines)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = int(probe.getsockname()[1])

    with open_tunnel(cloud, NAMES, port, tmp_path / "log", lambda _: None):
        engine = find_remote_engine(f"{NAMES.prefix}@wss://127.0.0.1:{port}", engines=engines)
        assert engine is not None
        yield engine, port


async def test_the_operator_views_and_freezes_through_the_tunnel_with_a_key_no_task_has(
    deployed: Deployed, local: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    with tunnel(deployed, local, monkeypatch, tmp_path) as (engine, port):
        frozen: list[bool] = []

        def seen(event: LinkEvent) -> None:
            if (
                isinstance(event, StateReceived)
                and (swarm := event.snapshot.state.swarm) is not None
            ):
                frozen.append(swarm.frozen)

        def is_shown(wanted: list[bool]) -> bool:
            return frozen[-1:] == wanted

        following = asyncio.create_task(engine.link(seen).run())
        for make_operation, is_frozen in ((Operator.freeze, True), (Operator.unfreeze, False)):
            make_command = partial(make_operation, engine.operator(), SystemClock().unix_ms())
            reply = await engine.send_command(make_command)
            assert reply.accepted, reply.reason
            await until(partial(is_shown, [is_frozen]), 30)
        following.cancel()

    assert not [*deployed.aws.directory.glob("volumes/**/operator.key")]
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


async def test_the_swarm_fixes_outages_after_an_agent_a_bus_server_and_the_actuator_are_killed(
    deployed: Deployed, local, monkeypatch, tmp_path
) -> None:
    await deployed.recovered(deployed.make_unhealthy(), closed=0)
    [incident] = deployed.state_machine.incidents.values()
    assert incident.attempt.certificate is not None
    assert incident.attempt.outcomes == {0: OutcomeKind.DONE}

    # Kill an agent, a bus server and the actuator. With one more agent stopped, the quorum of four
    # needs the restarted agent's votes, which must agree with its own log.
    before = deployed.executed("diagnosis-1")
    await asyncio.gather(*map(deployed.replaced, ("--id\0diagnosis-1", "bus-2.conf", ACTUATOR)))
    stopped = deployed.pid("--id\0prediction-1")
    os.kill(stopped, signal.SIGSTOP)
    # The restarted actuator accepts an operator's freeze without an engine, and then executes no
    # certificate.
    await until(lambda: deployed.operator("freeze").stdout.startswith("frozen"), 30)
    sick = deployed.make_unhealthy()
    # The fault has returned soon after its fix, so the actuator needs the operator's signature.
    asks = IncidentStatus.AWAITING_APPROVAL
    await deployed.until(
        lambda: any(it.status is asks for it in deployed.state_machine.open_incidents), 90
    )
    [incident] = deployed.state_machine.open_incidents
    plan = incident.attempt.live.plan
    assert plan.approval_reasons == ("fault-returned",)
    shown = DisplayedPlan(
        incident.key,
        incident.version,
        plan_digest(plan).hex(),
        plan.not_after_ms,
        incident.attempt.number,
    )
    with tunnel(deployed, local, monkeypatch, tmp_path) as (engine, _):
        reply = await engine.send_command(
            partial(engine.operator().approve, shown, SystemClock().unix_ms())
        )
        assert reply.accepted, reply.reason
    await deployed.until(lambda: "order_not_now" in deployed.log_of(ACTUATOR), 90)
    assert deployed.pid(WATCHED) == sick
    assert deployed.executed("diagnosis-1") > before

    # During a long freeze the agents may have started another attempt. It only matters that an
    # action ran.
    assert deployed.operator("unfreeze").stdout.startswith("unfrozen")
    await deployed.recovered(sick, closed=1)
    os.kill(stopped, signal.SIGCONT)
