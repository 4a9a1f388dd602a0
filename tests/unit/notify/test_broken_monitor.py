"""The notifier pages for a monitor that cannot open incidents, and names the services that fail."""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.core.paths import DataPaths
from engine.core.process import exit_record
from engine.core.process.exit_record import KILLED, read_exits, record_exit, recording_exit
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.outputs.notify.engine_status import NotificationStage, WatchedService
from engine.outputs.notify.self_monitoring import NO_ENGINE, NO_ENTRIES, NO_QUORUM, NO_STATUS
from engine.remediation.actuator.status_socket import serve_status_socket
from engine.server.notifier import engine_watch
from engine.server.notifier.engine_watch import NO_ACTUATOR, NO_PIDS, EngineWatch
from tests.unit.notify.notifier_harness import (
    NotifierHarness,
    VirtualClock,
    notifier_harness,
    open_problem,
    situation,
)

MAIL = 'mail = "ana@example.com"'


class Watched:
    """A notifier with its own view of the engine."""

    def __init__(self, harness: NotifierHarness) -> None:
        self.harness, self.paths = harness, harness.paths
        self.restart()

    def restart(self) -> None:
        self.watch = EngineWatch(self.paths, self.harness.clock)
        self.harness.journal.close()
        self.harness.start(self.watch)

    async def play(self, seconds: int, **report: object) -> list[str]:
        """Return the subjects of the new emails. Without ``report``, the engine is silent."""
        notifier, mails = self.harness.notifier, self.harness.office.mail.mails
        before = len(mails)
        for _ in range(seconds):
            if report:
                notifier.receive(situation(self.harness.clock, **report))
            await self.watch.poll()
            notifier.think()
            while await notifier.senders["mail"].send_next():
                pass
            self.harness.clock.now_ms += 1_000
        return [it.get_content().splitlines()[0] for it in mails[before:]]


@pytest.fixture
async def watched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    async with notifier_harness(tmp_path, MAIL) as harness:
        monkeypatch.setattr(exit_record, "SystemClock", lambda: harness.clock)
        yield Watched(harness)


@pytest.fixture
def process() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as running:
        yield running


async def test_without_a_quorum_each_newly_failing_service_pages_once(watched: Watched) -> None:
    web, db = WatchedService("web", problem="exited: code 1"), WatchedService("db", problem="hangs")
    await watched.play(2, ready=True)

    (first,) = await watched.play(60, ready=False)
    (second,) = await watched.play(60, ready=False, services=(web,))
    (third,) = await watched.play(60, ready=False, services=(web, db))

    assert NO_QUORUM in first
    assert f"web is failing (exited: code 1), and {NO_QUORUM}" in second
    assert "web, db are failing" in third
    watched.restart()
    assert not await watched.play(60, ready=False, services=(web, db))


async def test_with_a_quorum_a_failing_service_is_left_to_the_agents(watched: Watched) -> None:
    assert not await watched.play(400, services=(WatchedService("web", problem="hangs"),))


@pytest.mark.parametrize("is_engine_silent", [True, False])
async def test_an_ended_process_is_named_when_nothing_else_can_read_its_state(
    watched: Watched, process: subprocess.Popen[bytes], is_engine_silent: bool
) -> None:
    invisible = WatchedService("contained", pid=1 << 23)
    await watched.play(2, services=(WatchedService("web", process.pid), invisible))
    process.kill()
    process.wait()

    unread = (WatchedService("web", is_unread=True), WatchedService("contained", is_unread=True))
    (page,) = await watched.play(30, **({} if is_engine_silent else {"services": unread}))

    why = NO_ENGINE if is_engine_silent else NO_STATUS
    assert f"web is failing (its process has ended), and {why}" in page


async def test_an_actuator_that_never_responds_pages(watched: Watched) -> None:
    unread = (WatchedService("web", is_unread=True),)

    assert not await watched.play(40, services=unread)
    (page,) = await watched.play(30, services=unread)

    assert NO_ACTUATOR in page


async def test_an_engine_that_never_reports_pages_and_resolves_no_incident(
    watched: Watched,
) -> None:
    await watched.harness.play(2, open_problem())
    watched.restart()
    status = ReportedFleetStatus((ServiceStatus(ServiceName("db"), False, None, "signal 9"),))

    async with serve_status_socket(watched.paths.status_socket, lambda: status):
        assert not await watched.play(50)
        (page,) = await watched.play(100)

    assert f"db is failing (exited: signal 9), and {NO_ENGINE}" in page
    assert len(watched.harness.journal.open_notifications()) == 2


async def test_a_service_whose_incident_has_paged_is_not_named_again(watched: Watched) -> None:
    failing = (WatchedService("payments", problem="hangs"),)
    await watched.harness.play(2, open_problem(stage=NotificationStage.PEOPLE), services=failing)

    (page,) = await watched.play(60)

    assert "payments" not in page


async def test_a_loop_that_also_kills_the_notifier_pages(watched: Watched) -> None:
    killed, found = [], []
    for _ in range(4):
        recording = recording_exit(watched.paths.notifier_dir, "engine")
        recording.__enter__()  # A killed process never leaves the context.
        killed.append(recording)
        watched.restart()
        found += await watched.play(3, ready=True)

    assert len(found) == 1
    assert f"the engine keeps restarting: {KILLED}" in found[0]
    (resolution,) = await watched.play(200, ready=True)
    assert "Resolved" in resolution


async def test_the_error_of_a_looping_agent_is_paged_despite_a_quorum(watched: Watched) -> None:
    for _ in range(3):
        assert not await watched.play(5, ready=True)
        record_exit(watched.paths.notifier_dir, "diagnosis-1", "votes: damaged at byte 7")

    (page,) = await watched.play(5, ready=True)

    assert "the agent diagnosis-1 keeps restarting: votes: damaged at byte 7" in page
    (page,) = await watched.play(30, ready=False)
    assert NO_QUORUM in page


async def test_no_free_pids_page_although_the_engine_reports_no_problem(
    watched: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Refused:
        def __init__(self, **_: object) -> None:
            raise RuntimeError("can't start new thread")

    await watched.play(2, ready=True)
    monkeypatch.setattr(engine_watch, "threading", SimpleNamespace(Thread=Refused))

    (page,) = await watched.play(40, ready=True)

    assert NO_PIDS in page


def test_only_many_requested_stops_are_a_loop(tmp_path: Path) -> None:
    errors = []
    for _ in range(6):
        with recording_exit(tmp_path, "engine"):
            pass
        record = read_exits(tmp_path, "engine")
        errors.append(record.loop_error(record.stopped_ms))

    assert list(map(bool, errors)) == [False] * 5 + [True]


def test_a_requested_stop_of_the_engine_ends_only_a_notifier_that_ran_before(
    tmp_path: Path,
) -> None:
    paths = DataPaths(tmp_path)
    paths.make_private(paths.notifier_dir)
    earlier = EngineWatch(paths, VirtualClock())
    with suppress(KeyError), recording_exit(paths.notifier_dir, "engine"):
        raise KeyError
    asyncio.run(earlier.poll())
    assert not earlier.is_engine_stopped

    record_exit(paths.notifier_dir, "engine", "")
    later = EngineWatch(paths, VirtualClock())
    for watch in (earlier, later):
        asyncio.run(watch.poll())

    assert (earlier.is_engine_stopped, later.is_engine_stopped) == (True, False)


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_history_is_not_notified_and_what_is_still_open_pages_once(
    tmp_path: Path, is_restarted: bool
) -> None:
    known, new = open_problem(8, "search"), open_problem(9, "cart")
    async with notifier_harness(tmp_path, "webhook = true", 'page = "webhook"') as harness:
        await harness.play(2, known)
        if is_restarted:
            Watched(harness)
        for number in range(1, 6):
            await harness.play(1, open_problem(number), is_catching_up=True)
            await harness.play(1, is_catching_up=True)
        await harness.play(60, known, new)

        events = harness.office.webhook.events.values()
        assert [(it["type"], it["data"]["incidents"]) for it in events] == [
            ("incident.opened", [known.key]),
            ("incident.opened", [new.key]),
        ]


async def test_a_catch_up_that_never_ends_pages_with_services_that_the_engine_does_not_know(
    watched: Watched,
) -> None:
    status = ReportedFleetStatus((ServiceStatus(ServiceName("db"), False, None, "signal 9"),))
    web = WatchedService("web", problem="hangs")

    async with serve_status_socket(watched.paths.status_socket, lambda: status):
        (page,) = await watched.play(90, is_catching_up=True, services=(web,))

    assert f"db, web are failing, and {NO_ENTRIES}" in page
