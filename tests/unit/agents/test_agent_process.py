"""The status that an agent process publishes, and when it stops publishing."""

import asyncio
from pathlib import Path

import pytest

from engine.consensus.clients import submission_in
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import digest_of_state
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.vote_log import VoteLog, VotesDamaged
from engine.core.clock import SystemClock
from engine.core.codec import decode
from engine.core.paths import DataPaths
from engine.core.types import AgentId, StateDigestReported, Vitals
from engine.observe.checks.model import CheckReport, RequestTotals
from engine.observe.telemetry.samples import ChecksObservation
from engine.server.agent.agent_process import Agent
from tests.cluster_harness import AGENTS, COMMUNICATION, MANIFEST, ClusterHarness, signer_of
from tests.memory_bus import MemoryBus
from tests.unit.consensus.ledger.chronicle import Chronicle
from tests.until import until


def begun(agent: AgentId, chronicle: Chronicle, paths: DataPaths, bus: MemoryBus) -> Agent:
    """Return an agent that has the whole log."""
    directory = paths.successor(agent, 0)
    paths.make_private(directory)
    ledger = SqliteLedger(directory / "ledger.sqlite", chronicle.genesis)
    ledger.append(chronicle.entries, 0)
    ledger.close()
    VoteLog(directory / "votes", may_begin=True).close()
    epoch_config = (chronicle.genesis, ClusterHarness().rules, MANIFEST)
    return Agent(agent, signer_of(agent), epoch_config, paths, bus, SystemClock())


@pytest.mark.parametrize("agent", [AGENTS[0], COMMUNICATION])
async def test_a_replaced_agent_stops_publishing_its_vitals(agent: AgentId, tmp_path: Path) -> None:
    chronicle, bus = Chronicle(tmp_path), MemoryBus()
    replica: list[bytes] = []
    vitals: list[Vitals] = []
    await bus.subscribe("head.*", lambda _, payload: replica.append(payload))
    await bus.subscribe("status.*", lambda _, payload: vitals.append(decode(payload, Vitals)))
    process = begun(agent, chronicle, DataPaths(tmp_path / "run").make(), bus)

    running = asyncio.create_task(process.run())
    await until(lambda: replica and (vitals or agent == COMMUNICATION))
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)

    assert {it.agent for it in vitals} == (set() if agent == COMMUNICATION else {agent})


async def test_an_agent_that_lost_its_ledger_and_its_votes_does_not_vote_again(tmp_path):
    chronicle, paths = Chronicle(tmp_path), DataPaths(tmp_path / "run").make()
    directory = paths.successor(AGENTS[0], 0)
    paths.make_private(directory)
    (directory / "ledger.sqlite").write_bytes(b"not a database" * 1_000)
    epoch_config = (chronicle.genesis, ClusterHarness().rules, MANIFEST)

    with pytest.raises(VotesDamaged):
        Agent(AGENTS[0], signer_of(AGENTS[0]), epoch_config, paths, MemoryBus(), SystemClock())

    assert not (directory / "votes").exists()


async def test_an_agent_reports_its_state_digest_when_one_is_due(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(SnapshotKeeper.__init__.__kwdefaults__, "period", 16)
    chronicle, bus = Chronicle(tmp_path), MemoryBus()
    reports: list[StateDigestReported] = []

    def on_message(_subject: str, payload: bytes) -> None:
        operations = submission_in(payload).operations
        reports.extend(it for it in operations if isinstance(it, StateDigestReported))

    await bus.subscribe(f"submit.{AGENTS[0]}", on_message)
    process = begun(AGENTS[0], chronicle, DataPaths(tmp_path / "run").make(), bus)

    running = asyncio.create_task(process.run())
    await until(lambda: reports)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)

    replay, last = Replay(chronicle.harness.new_state_machine()), len(chronicle.entries) // 16 * 16
    for entry in chronicle.entries[:last]:
        replay.apply(entry)
    assert reports[0] == StateDigestReported(last, digest_of_state(replay.state()))


@pytest.mark.parametrize(("is_on_node", "counted"), [(False, 10), (True, 0)])
async def test_a_nodes_request_totals_do_not_pass_for_those_of_the_engines_host(
    is_on_node: bool, counted: int, tmp_path: Path
) -> None:
    paths = DataPaths(tmp_path / "run").make()
    if is_on_node:
        paths.node_membership.touch()
    process = begun(AGENTS[0], Chronicle(tmp_path), paths, MemoryBus())
    for at_ms, requests in ((1_000, 500), (2_000, 510)):
        totals = RequestTotals(service=MANIFEST.service[0].name, requests=requests)
        process._see_here(ChecksObservation(at_ms, CheckReport(at_ms=at_ms, traffic=(totals,))))
    running = asyncio.create_task(process.run())
    await asyncio.sleep(0)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)

    assert sum(it.requests for it in process._window.checks.requests.since(0)) == counted
