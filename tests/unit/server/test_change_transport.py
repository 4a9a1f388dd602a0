"""A change travels from an observer to an agent's window and to the engine's change log."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.clock import SystemClock
from engine.core.codec import encode
from engine.core.redaction import redact_configuration
from engine.core.types import (
    AuthorId,
    ChangeInitiator,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    EnrolledRole,
    MuteEnded,
    MuteStarted,
    ObjectRef,
    ServiceName,
)
from engine.observe.changes import runner
from engine.observe.changes.history import PartKey
from engine.observe.changes.model import Change, ChangeReport, ServiceState
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.change_log import (
    DIFF_DROPPED,
    MIN_KEPT_MS,
    ChangeLog,
    find_changes,
    read_changes,
)
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.acceptance import ACCEPTED
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.fleet.manifest import FleetStatus, ReleaseChange, ServiceStatus
from engine.observe.telemetry.samples import ChangesObservation, Observation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.coverage import unseen_change_rows
from engine.server.changes.change_intake import ChangeIntake
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.delivery.change_socket import follow_changes, serve_change_socket
from engine.server.nodes.reports import NodeTelemetryReport, encode_observations, unpack_report
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    epoch_config_with,
)
from tests.memory_bus import MemoryBus

CLOCK = SystemClock()
OTHER = ServiceName("gateway")


class FileObserver(Observer):
    name = "files"
    interval_s = 3_600.0

    def __init__(self, path: Path) -> None:
        self.path, self.may_return = path, threading.Event()
        self.may_return.set()

    def read(self, context: CheckContext, known: Mapping[PartKey, Part]) -> PartsReading:
        self.may_return.wait()
        if not self.path.exists():
            raise CheckUnavailableError("the file is gone", "root")
        content, restore = self.path.read_bytes(), {"file": str(self.path)}
        kind = ChangeKind.CONFIG
        part = Part(service=PAYMENTS, kind=kind, name="app.conf", content=content, restore=restore)
        return PartsReading(parts=(part,))


class Installation:
    """A machine's recorder, and an engine that can be started later."""

    sender: ChangeSender

    def __init__(self, directory: Path) -> None:
        self.directory, self.log, self.pid = directory, directory / "changes.sqlite", 10
        self.tasks: list[asyncio.Task[None]] = []
        self.observer = FileObserver(directory / "app.conf")
        self.observer.path.write_text("workers = 1\n")
        self.stored = StoredTracker(directory / "private", ChangesConfig(), redact_configuration)
        self.recorder = ChangeRecorder(
            *(self.stored, [self.observer]),
            *(
                lambda: (ServiceTarget(name=PAYMENTS, pids=(self.pid,) * bool(self.pid)),),
                CLOCK,
                redact_configuration,
            ),
        )
        self.bus, self.window, self.ledger = MemoryBus(), SlidingWindow(MANIFEST), ClusterHarness()
        self.ledger.genesis = replace(self.ledger.genesis, catalogue=NEWEST.digest)
        self.ledger.state_machine = self.ledger.new_state_machine()
        self.intake = ChangeIntake(
            self.log, self.ledger.state_machine, lambda: self.window.changes, CLOCK
        )

    def start(self, work: Coroutine[None, None, None]) -> None:
        self.tasks.append(asyncio.create_task(work))

    def start_engine(self) -> None:
        self.start(self.intake.run(self.bus))
        self.start(follow_changes(self.directory / "changes.sock", self.see, CLOCK))

    def see(self, seen: Observation) -> None:
        self.window.add(seen)
        self.intake.see(seen)

    async def edit(self, workers: int) -> Digest:
        self.observer.path.write_text(f"workers = {workers}\n")
        return await self.recorder.current(PAYMENTS)


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110 - The condition has no event.
            await asyncio.sleep(0.01)


@pytest.fixture
async def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Installation]:
    monkeypatch.setattr(runner, "TICK_S", 0.02)
    monkeypatch.setattr("engine.server.delivery.change_delivery.RESEND_INTERVAL_S", 0.05)
    made, sender = Installation(tmp_path), ChangeSender()
    sender.recorder, made.sender = made.recorder, sender
    async with serve_change_socket(tmp_path / "changes.sock", made.recorder):
        made.start(made.recorder.run())
        made.start(sender.run(made.bus, "actuator"))
        await until(lambda: made.recorder.report.states)
        yield made
        made.observer.may_return.set()
        for task in made.tasks:
            task.cancel()
        await asyncio.wait(made.tasks)
    made.intake.close()
    made.stored.close()


async def test_an_exit_counts_as_scanned_only_after_a_reading_that_began_later(
    site: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "ROUND_S", 0.02)
    readings = []
    site.recorder.is_deep = lambda: bool(readings.append(site.pid))
    site.observer.may_return.clear()
    site.pid += 1
    await until(lambda: readings)
    site.pid = 0
    await until(lambda: not site.recorder._services[0].pids)
    assert site.recorder.report.scanned_after_exit == ()

    site.observer.may_return.set()
    await until(lambda: site.recorder.report.scanned_after_exit == (PAYMENTS,))
    assert readings == [11, 0]

    site.pid = 12
    await until(lambda: not site.recorder.report.scanned_after_exit)


async def test_a_reading_that_failed_does_not_rule_out_a_change_before_an_exit(
    site: Installation,
) -> None:
    site.observer.path.unlink()
    site.pid = 0

    await until(lambda: site.recorder.report.unreadable)

    assert site.recorder.report.scanned_after_exit == ()


async def test_a_restart_triggers_a_reading_and_only_the_engine_gets_the_diff(
    site: Installation,
) -> None:
    site.start_engine()
    site.observer.path.write_text("workers = 2\n")
    site.pid += 1

    await until(
        lambda: (
            site.window.changes.of(PAYMENTS) and any(it.change.diff for it in site.intake.recent)
        )
    )

    (reported,) = site.window.changes.of(PAYMENTS)
    assert not reported.diff
    assert find_changes(site.log, reported.short_id)[0].change.diff.endswith("+workers = 2")


async def test_the_engine_catches_up_on_more_changes_than_a_report_has(site: Installation) -> None:
    for workers in range(2, 42):
        site.pid += 1
        await site.edit(workers)

    site.start_engine()
    await until(lambda: not site.stored.undelivered(1)[1])

    assert sum(bool(it.change.diff) for it in read_changes(site.log, PAYMENTS)) == 40


async def test_an_agreed_verdict_is_logged_and_keeps_its_state_restorable(
    site: Installation,
) -> None:
    site.start_engine()
    state = await site.edit(2)
    (change,) = site.recorder.report.changes

    for operation in (change.record, ChangeJudged(change.id, ChangeVerdict.HEALTHY, (), "fine")):
        site.intake.follow(site.ledger.submit_from_all(AGENTS[:2], operation), 77)
    await until(lambda: site.stored.tracker.histories[PAYMENTS].healthy == state)
    await until(lambda: site.intake.recent[0].change.diff)

    (logged,) = read_changes(site.log)
    assert (logged.verdict, logged.reason, logged.judged_ms) == (ChangeVerdict.HEALTHY, "fine", 77)


async def test_only_changes_within_an_undo_are_the_swarms_own(site: Installation) -> None:
    good = await site.recorder.current(PAYMENTS)
    await site.edit(2)
    async with site.recorder.reverting(PAYMENTS):
        site.observer.path.write_bytes((site.recorder.parts(PAYMENTS, good) or ())[0].content)
    await site.edit(3)

    records = site.stored.tracker.histories[PAYMENTS].records
    assert [it.by is ChangeInitiator.SWARM for it in records] == [False, True, False]
    assert records[1].new == good


async def test_an_observer_that_fails_or_hangs_prevents_an_undo(
    site: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.observer.path.unlink()
    with pytest.raises(OSError, match="the file is gone"):
        await site.recorder.current(PAYMENTS)
    (row,) = unseen_change_rows([site.recorder.report]).values()
    assert "the file is gone (needs root)" in row.why

    monkeypatch.setattr(runner, "TIME_LIMIT_S", 0.05)
    monkeypatch.setattr(runner, "ROUND_S", 0.01)
    site.observer.may_return.clear()
    with pytest.raises(OSError, match="cannot read the files"):
        await site.edit(2)
    await until(lambda: "no result within" in site.recorder.report.unreadable[0])


async def test_an_announced_change_reaches_the_agents(site: Installation) -> None:
    site.start_engine()
    await until(lambda: site.window.changes.state(PAYMENTS))

    change = site.intake.announce(PAYMENTS, ChangeKind.FLAG, "new checkout", "Turned on", "ci")

    await until(lambda: change.id in site.window.changes.by_id)
    assert [(it.change, it.verdict) for it in site.intake.recent] == [(change, None)]


async def test_a_release_in_the_status_is_logged_once_unless_an_observer_covers_it(
    site: Installation,
) -> None:
    covered = ServiceState(service=PAYMENTS, current=Digest(b""), has_release=True)
    site.see(ChangesObservation(1, ChangeReport(at_ms=1, states=(covered,))))
    now_ms = CLOCK.unix_ms()
    releases = (ReleaseChange("1", now_ms - 9), ReleaseChange("2", now_ms))
    statuses = tuple(ServiceStatus(it, True, None, changes=releases) for it in (PAYMENTS, OTHER))

    restarted = ChangeIntake(
        site.log, site.ledger.state_machine, lambda: site.window.changes, CLOCK
    )
    for intake in (site.intake, restarted):
        intake.see(StatusObservation(now_ms, FleetStatus(statuses)))
        intake.flush()
    restarted.close()

    assert [(it.change.record.service, it.change.summary) for it in read_changes(site.log)] == [
        (OTHER, "The release changed from 1 to 2")
    ]


def example(at_ms: int, service: str = PAYMENTS, diff: str = "") -> Change:
    none, ref = Digest(b""), ObjectRef("config", "a")
    record = ChangeObserved(ServiceName(service), ChangeKind.CONFIG, ref, none, none, at_ms)
    return Change(record=record, name="a", summary="a changed", diff=diff)


async def test_a_damaged_change_log_is_replaced_and_unknown_clients_cannot_write(
    site: Installation,
) -> None:
    site.log.write_bytes(b"damaged" * 1_000)
    site.start_engine()
    await until(lambda: site.window.changes.state(PAYMENTS))
    await site.bus.publish("changes.stranger", encode([example(CLOCK.unix_ms())]))
    await site.edit(2)

    await until(lambda: any(it.change.diff for it in site.intake.recent))
    assert [it.change.name for it in read_changes(site.log)] == ["app.conf"]


def test_a_node_reports_only_the_changes_of_its_own_services() -> None:
    node = AuthorId("db1")
    posts = {node: EnrolledKey(EnrolledRole.EXECUTOR, bytes(32))}
    epoch_config = epoch_config_with(Amendments(posts=posts, nodes={node: "db1"}))
    services = (replace(it, node="db1") if it.name == PAYMENTS else it for it in MANIFEST.service)
    report = ChangeReport(at_ms=1, changes=(example(1), example(1, OTHER)))
    frames = encode_observations([ChangesObservation(1, report)])

    (seen,), _ = unpack_report(
        NodeTelemetryReport(epoch_config.cluster, node, 1, frames),
        *(epoch_config, replace(MANIFEST, service=tuple(services)), 0),
    )

    assert isinstance(seen, ChangesObservation)
    assert (seen.report.node, [it.id for it in seen.report.changes]) == ("db1", [example(1).id])


def test_old_entries_and_then_old_diffs_make_room_for_30_days_of_entries(tmp_path: Path) -> None:
    path, now_ms = tmp_path / "changes.sqlite", 2 * MIN_KEPT_MS
    with closing(ChangeLog(path)) as log:
        for at_ms in (*range(50), *range(now_ms - 100, now_ms)):
            log.add(example(at_ms, diff="x" * 20_000))
        log.prune(now_ms, 1 << 20)

    kept = read_changes(path, limit=1_000)
    assert path.stat().st_size <= 1 << 20
    assert len(kept) == 100
    assert (len(kept[0].change.diff), kept[-1].change.diff) == (20_000, DIFF_DROPPED)


async def test_a_rescan_returns_once_the_engine_has_stored_the_newest_change(
    site: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.server.delivery.change_delivery.RESCAN_TIMEOUT_S", 60)
    site.start_engine()
    site.observer.path.write_text("workers = 2\n")

    await site.sender.rescan(PAYMENTS)

    assert [it.change.name for it in site.intake.recent] == ["app.conf"]


async def test_an_acceptance_reaches_the_machine_and_ends_with_its_mute(site: Installation) -> None:
    ledger, target = site.ledger, f"service:{PAYMENTS}"
    site.start_engine()
    ledger.submit(OPERATOR, MuteStarted(ledger.command(), f"service:{OTHER}", 1, "moving it"))
    site.intake.follow(
        ledger.submit(OPERATOR, MuteStarted(ledger.command(), target, 1, ACCEPTED)), 1
    )
    await until(lambda: site.sender.accepted)
    assert [it.target for it in site.sender.accepted] == [target]

    ledger.submit(OPERATOR, MuteEnded(ledger.command(), target))
    await until(lambda: not site.sender.accepted)
