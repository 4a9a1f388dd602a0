"""``place spread`` waits for a new agent as long as that agent makes progress."""

import os
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.cli import CommandError
from engine.cli.common import replace_agent as replace
from engine.cli.common.replace_agent import (
    MAX_WAIT_S,
    TIMEOUT_S,
    AgentReplacementRequest,
    SuccessorMonitor,
)
from engine.consensus.cluster.agent_generations import publish_claim
from engine.core.paths import DataPaths
from engine.observe.host.cpu_time import cpu_seconds
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.nodes.enrolment import Enrolment, reported_cpu_s, set_hosted_agents
from engine.server.nodes.join_protocol import AgentProgress, signed_request
from tests.cluster_harness import COMMUNICATION, VERIFIER, signer_of
from tests.unit.cli.test_policy_command import FakeInstance
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock
from tests.unit.server.nodes.test_enrolment import EPOCH_CONFIG
from tests.unit.server.nodes.test_join_protocol import KEY


class SlowSuccessor:
    """A replacement in virtual time, where each poll of the successor takes ten seconds."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.run, self.now_s = FakeInstance(directory), 0.0
        self.recorded_s: float | None = None
        monkeypatch.setattr(replace, "time", SimpleNamespace(monotonic=lambda: self.now_s))
        monkeypatch.setattr(replace, "POLL_INTERVAL_S", 0)

    async def replace(self, cpu_s: Callable[[float], float], healthy_at_s: float) -> None:
        run = self.run
        signer = signer_of(f"{COMMUNICATION} successor")
        publish_claim(run.paths, COMMUNICATION, 1, run.harness.genesis, signer)
        run.submit_as_other(run.harness.replaced(COMMUNICATION))
        run.begin()
        run.replacements._keys = run.harness.state_machine.genesis.agent_keys()
        run.replacements.ready = lambda _: self.now_s >= healthy_at_s

        def poll(_key_version: int) -> int:
            self.now_s += 10
            return int(cpu_s(self.now_s))

        async def record() -> None:
            self.recorded_s = self.now_s

        watch = SuccessorMonitor(poll, "see the log on db1", record)
        async with serve_freeze_socket(run.paths.swarm_socket, run.replacements.answer):
            await AgentReplacementRequest(
                run.paths, COMMUNICATION, print, lambda: 1, watch
            ).carry_out(TIMEOUT_S)


@pytest.fixture
def successor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SlowSuccessor:
    return SlowSuccessor(tmp_path, monkeypatch)


async def test_an_agent_that_computes_is_waited_for(successor: SlowSuccessor) -> None:
    await successor.replace(lambda now_s: now_s * 0.15, healthy_at_s=600)

    assert (successor.recorded_s, successor.now_s) == (0, 600)


@pytest.mark.parametrize(
    ("cpu_s", "given_up_by_s"),
    [
        pytest.param(lambda now_s: now_s * 0.02, TIMEOUT_S, id="idle"),
        pytest.param(lambda now_s: now_s % 20, 2 * TIMEOUT_S, id="crashing"),
        pytest.param(lambda now_s: now_s, MAX_WAIT_S + TIMEOUT_S, id="spinning"),
    ],
)
async def test_the_wait_ends_without_progress(
    successor: SlowSuccessor, cpu_s: Callable[[float], float], given_up_by_s: float
) -> None:
    with pytest.raises(CommandError, match=r"timed out replacing the agent.*see the log on db1"):
        await successor.replace(cpu_s, healthy_at_s=10 * MAX_WAIT_S)

    assert successor.now_s <= given_up_by_s + 10


def test_only_the_node_that_hosts_an_agent_reports_its_progress(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()
    replay = SimpleNamespace(state_machine=SimpleNamespace(genesis=EPOCH_CONFIG))
    answer = Enrolment(paths, replay, VERIFIER, ManualClock()).answer
    progress = AgentProgress("db1", COMMUNICATION, 1, 14)

    answer(signed_request(progress, KEY))
    set_hosted_agents(paths, "db1", {COMMUNICATION: 1})
    assert answer(signed_request(progress, signer_of("stranger"))).refused
    assert reported_cpu_s(paths, COMMUNICATION, 1) == 0

    answer(signed_request(progress, KEY))
    assert [reported_cpu_s(paths, COMMUNICATION, it) for it in (1, 2)] == [14, 0]


def test_the_cpu_time_is_that_of_the_process() -> None:
    before = sum(os.times()[:2])
    measured = cpu_seconds(os.getpid())

    assert int(before - 0.05) <= measured <= sum(os.times()[:2]) + 0.05
    assert cpu_seconds(0) == 0
