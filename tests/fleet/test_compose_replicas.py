"""Restarting and draining one replica on a real Docker daemon."""

import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.types import DrainReplica, OutcomeKind, RestartReplica, ServiceName
from engine.integrations.docker.binding import Compose
from engine.integrations.docker.read import containers_of
from engine.integrations.docker.replicas import DRAINED_REMINDER_MS, findings
from engine.observe.fleet.findings import OrchestratorFindingKind
from engine.observe.fleet.replica_status import ReplicaHealth
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.replicas import (
    DrainReplicaHandler,
    ReplicaFinder,
    RestartReplicaHandler,
)
from engine.remediation.actuator.guarded_executor import GuardedExecutor, Handlers
from tests.fleet.docker_machine import (
    DockerMachine,
    compose_tool,
    docker_machine,
    needs_compose,
)
from tests.fleet.executor_harness import key, open_harness

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(180),
    *needs_compose(),
]
PROJECT = """name: shop
services:
  web:
    image: shop/web:1.0
    command: [sh, -c, "echo well >/health; exec sleep 1000"]
    healthcheck: {test: [CMD, sh, -c, "test -s /health"], interval: 1s, retries: 1, start_period: 3s}
    deploy: {replicas: 2}
    network_mode: none
    stop_grace_period: 0s
"""
WEB, BINDINGS = ServiceName("web"), {"web": Compose("shop", "web")}


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[DockerMachine]:
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory)) as machine,
    ):
        machine.make_image("shop/web:1.0", "1.0")
        (tmp_path / "compose.yaml").write_text(PROJECT)
        machine.run(*compose_tool(), "up", "--wait", cwd=tmp_path)
        yield machine


async def test_a_failing_replica_is_restarted_drained_and_returned(
    machine: DockerMachine, tmp_path: Path
) -> None:
    with open_harness(tmp_path, BINDINGS) as harness:
        finder = ReplicaFinder(BINDINGS, harness.reader, SystemClock())
        handlers: Handlers = {
            RestartReplica: RestartReplicaHandler(
                finder, ActionLog(tmp_path / "log", SystemClock())
            ),
            DrainReplica: DrainReplicaHandler(finder),
        }
        executor = GuardedExecutor(handlers, harness.reader, harness.memory)

        async def break_second() -> RestartReplica:
            machine.run("docker", "exec", "shop-web-2", "sh", "-c", ": >/health")
            while (second := (await harness.status(WEB)).replicas[1]).health != "failing":
                pass
            return RestartReplica(WEB, second.ref, await harness.run(WEB))

        first = (await harness.status(WEB)).replicas[0]
        restart = await break_second()
        refused = await executor.perform(key(1), replace(restart, replica=first.ref))
        assert refused.reason == "the replica does not fail"
        assert (await executor.perform(key(2), restart)).outcome is OutcomeKind.DONE
        assert (await executor.perform(key(3), restart)).outcome is OutcomeKind.NOT_DONE

        restart = await break_second()
        drain = DrainReplica(WEB, restart.replica, restart.process_instance)
        assert (await executor.perform(key(4), drain)).outcome is OutcomeKind.DONE
        status = await harness.status(WEB)
        assert (status.alive, status.findings) == (True, ())
        later_ms = time.time_ns() // 1_000_000 + DRAINED_REMINDER_MS
        (reminder,) = findings(await containers_of(BINDINGS[WEB]), {}, {}, (), later_ms)
        assert reminder.kind is OrchestratorFindingKind.DRAINED

        returned = await executor.perform(key(4, undo=True), replace(drain, drained=False))
        assert returned.outcome is OutcomeKind.DONE

        restart = await break_second()
        await executor.perform(key(5), DrainReplica(WEB, restart.replica, restart.process_instance))
        machine.run(*compose_tool(), "up", "--wait", cwd=tmp_path)
        replicas = (await harness.status(WEB)).replicas
        assert (replicas[0], replicas[1].health) == (first, ReplicaHealth.HEALTHY)
