"""A whole engine without agents: its briefs and query answers, live and in a replay of its files."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import cast

import pytest
from msgspec.structs import asdict

from engine.consensus.announce import EntryAnnouncement
from engine.consensus.bus.nats import NatsBus
from engine.consensus.ledger.reading import open_database
from engine.core.clock import SystemClock
from engine.core.codec import encode
from engine.core.net.access import ListenConfig
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.recorded_details import DetailKind, read_briefs, read_details
from engine.reports.incidents.replay import read_recording
from engine.reports.incidents.state_history import read_state_history
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.server.engine import Engine
from engine.server.views.screen_data import ScreenData
from engine.stream.local_instances import target_of
from engine.stream.queries import (
    ChangeQuery,
    ChangesQuery,
    HistoryQuery,
    IncidentQuery,
    LogEntry,
    LogQuery,
    QueryFailed,
    ServiceQuery,
)
from engine.stream.query_client import ReplayQueries
from engine.stream.state import ScreenState, SloRow
from tests.cluster_harness import AGENTS, CHECKOUT, DIAGNOSIS, MANIFEST, ClusterHarness, restart
from tests.memory_bus import MemoryBus
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.views.test_projection import DIAGNOSIS_OPERATION
from tests.unit.stream.recording_client import RecordingClient
from tests.until import until


@pytest.fixture(autouse=True)
def _own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("engine.reports.incidents.detail_recorder.INTERVAL_MS", 100)


@asynccontextmanager
async def running(paths, harness):
    entries = Notary(harness, paths.root).entries
    bus, clock = MemoryBus(), SystemClock()
    epoch_config = (harness.genesis, harness.rules, MANIFEST)
    supervisor = Supervisor(clock, lambda _states: None)
    engine = Engine(paths, epoch_config, cast(NatsBus, bus), supervisor, clock, ListenConfig())
    task = asyncio.create_task(engine.run())
    try:
        await until(lambda: paths.stream_address.exists() or task.done())
        await until(lambda: engine._shown.at_ms or task.done())
        for entry in entries:
            await bus.publish(f"ledger.{AGENTS[0]}", encode(EntryAnnouncement(entry, b"")))
        async with RecordingClient(lambda: target_of(paths)) as client:
            await until(
                lambda: (
                    task.done() or (client.state and client.state.swarm.executed == len(entries))
                )
            )
            assert not task.done(), task.result()
            yield engine, client
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_an_open_incident_and_its_log_are_answered_live_and_in_the_replay(tmp_path):
    harness, paths = ClusterHarness(), DataPaths(tmp_path / "run").make()
    harness.open()
    harness.submit(DIAGNOSIS, DIAGNOSIS_OPERATION)
    async with running(paths, harness) as (engine, client):
        queries = client.link.queries
        engine._read_line("payments", "error", "", "login failed: password=hunter2", "")
        details = await queries.incident(IncidentQuery("1"))
        assert details.incident.key == CHECKOUT
        assert "payments" in details.brief.cause
        assert details.timeline
        (line,) = (await queries.log(LogQuery("payments"))).lines
        assert line.text == "login failed: password=<secret>"
        assert (await queries.log(LogQuery("orders"))).empty_reason
        assert (await queries.service(ServiceQuery("payments"))).no_actions_reason
        assert (await queries.changes(ChangesQuery())).changes == ()
        for ask, query in (
            (queries.service, ServiceQuery("nope")),
            (queries.log, LogQuery("nope")),
            (queries.incident, IncidentQuery("99")),
            (queries.change, ChangeQuery("abcdef12")),
        ):
            with pytest.raises(QueryFailed, match=r"nope|99|abcdef12"):
                await ask(query)
        await until(lambda: read_details(paths.state_history, DetailKind.LOG, list[LogEntry]))
        await until(
            lambda: line.text in read_briefs(paths.state_history)[CHECKOUT][-1].brief.evidence[0]
        )
        stored_ms = SystemClock().unix_ms()
        await until(lambda: list(read_state_history(paths.state_history))[-1][1].at_ms > stored_ms)
        live = client.state.incident.brief

    recording = read_recording(paths.engine_ledger)
    last = recording.frames[-1].state
    assert asdict(last.incident.brief) == asdict(live)
    assert (await ReplayQueries(recording, lambda: last).log(LogQuery("payments"))).lines == (line,)
    assert all(not it.trends and not it.gaps for _, it in read_state_history(paths.state_history))


def test_the_first_brief_of_a_closed_incident_has_the_measured_impact(tmp_path):
    harness, tracker = ClusterHarness(), ImpactTracker()
    harness.run_to_acted(restart())
    state_machine, slo = harness.state_machine, SloRow("checkout", False, 1_000, 0.3, (300,))
    for at_ms in (1_000, 2_000, 3_000):
        tracker.see(ScreenState(at_ms=at_ms, slo=slo), [CHECKOUT])
    open_incident_summary(state_machine.incidents[CHECKOUT], state_machine, None, {}, tracker)
    timelines = IncidentTimelines(state_machine)
    projection = SimpleNamespace(timelines=timelines, findings={})
    screen = ScreenData(state_machine, projection, None, None, {}, lambda: None, "host", 0)
    screen.take_summaries(tracker)
    harness.recover()

    row = SimpleNamespace(opened_ms=1_000, closed_ms=4_000)
    assert screen._summary(state_machine.incidents[CHECKOUT], row).user_impact.permille == 700


async def test_a_closed_incident_comes_from_the_ledger(tmp_path):
    harness, paths = ClusterHarness(), DataPaths(tmp_path / "run").make()
    harness.run_to_acted(restart())
    harness.recover()
    async with running(paths, harness) as (_, client):
        await until(
            lambda: len(open_database(paths.engine_ledger).whole().entries) == len(harness.log)
        )
        history = await client.link.queries.history(HistoryQuery(7))
        details = await client.link.queries.incident(IncidentQuery(CHECKOUT))

    assert [it.key for it in history.incidents] == [CHECKOUT]
    assert len(history.days) == 7
    assert history.days[0].availability is None
    assert history.availability != 1, "no probe has reported"
    assert details.brief.state == "Resolved"
    assert details.brief.fix[0].text == "Restart payments"
