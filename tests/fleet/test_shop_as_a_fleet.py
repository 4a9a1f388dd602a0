"""The demo shop is discovered, checked and fixed by the code that any fleet uses, without agents."""

import asyncio
import os
from collections.abc import AsyncIterator

import pytest

from chaos.faults.fault import DeployRelease, HoldLock, KillService, LoadConfiguration
from chaos.fleet.fault_requests import InjectFault, SetResponder
from chaos.fleet.release_directories import release_link
from chaos.fleet.supervisor_socket import starts_log
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey, Executor
from engine.core.types import (
    ChangeObserved,
    EndSession,
    OutcomeKind,
    Repair,
    RestartService,
    RevertChange,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    StopQuery,
)
from engine.observe.changes.model import ChangeReport
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.telemetry.samples import ChangesObservation, Observation
from engine.server.actuator.executors import open_executor
from engine.server.delivery.change_socket import follow_changes
from engine.server.delivery.check_socket import read_report
from tests.fleet.shop import RunningShop, eventually
from tests.fleet.test_runtime_parameters import outcome, present, put_in
from tests.single_reads import fetch_status
from tests.until import until

pytestmark = pytest.mark.fleet

CART, PAYMENTS, POSTGRES = map(ServiceName, ("cart", "payments", "postgres"))


class Actuator:
    """The actuator's executor, and the changes that it has reported."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self.report = ChangeReport(at_ms=0)

    def see(self, seen: Observation) -> None:
        assert isinstance(seen, ChangesObservation)
        self.report = seen.report

    async def perform(self, action: Repair) -> None:
        report = await self._executor.perform(ActionKey(os.urandom(32), 0), action)
        assert report.outcome is OutcomeKind.DONE, report.reason


@pytest.fixture
async def actuator(shop: RunningShop) -> AsyncIterator[Actuator]:
    opened: asyncio.Future[Actuator] = asyncio.get_running_loop().create_future()

    async def run() -> None:
        async with open_executor(shop.paths, SystemClock()) as executor:
            opened.set_result(found := Actuator(executor))
            await follow_changes(shop.paths.changes_socket, found.see, SystemClock())

    running = asyncio.create_task(run())
    await until(lambda: running.done() or (opened.done() and opened.result().report.at_ms > 0), 60)
    assert not running.done(), running.exception()
    yield opened.result()
    running.cancel()
    await asyncio.wait([running])
    await shop.undo_faults()


async def test_a_killed_service_is_restarted_and_a_needless_restart_repeats_its_line(
    shop: RunningShop, actuator: Actuator
) -> None:
    killed = await put_in(shop, KillService("payments"))

    await actuator.perform(RestartService(PAYMENTS, shop.process_instance("payments")))
    assert not await present(shop, killed)
    await actuator.perform(RestartService(PAYMENTS, shop.process_instance("payments")))

    first, second = starts_log(shop.paths.fleet).read_text().splitlines()[-2:]
    assert first == second


async def test_a_release_is_the_only_change_and_is_reverted_through_its_link(
    shop: RunningShop, actuator: Actuator
) -> None:
    await put_in(shop, DeployRelease("cart", "1.1.0"))
    await until(lambda: any(it.loaded_ms for it in actuator.report.changes), 30)

    (change,) = actuator.report.changes
    record = change.record
    assert isinstance(record, ChangeObserved)
    assert change.name == str(release_link(shop.paths.fleet, "cart"))
    await actuator.perform(RevertChange(CART, change.id, record.new, record.old))
    assert shop.process_instance("cart").release == "1.0.0"

    await actuator.perform(RollBack(CART, shop.process_instance("cart"), "1.1.0"))
    assert shop.process_instance("cart").release == "1.1.0"


async def test_a_rollback_through_the_supervisor_fails_no_request(shop, actuator):
    catalog = ServiceName("catalog")
    await shop.fault_client.send(
        InjectFault(os.urandom(8).hex(), DeployRelease("catalog", "1.0.1"))
    )
    assert shop.process_instance("catalog").release == "1.0.1"
    seconds = len(shop.load_log())
    await until(lambda: len(shop.load_log()) > seconds + 3, 60)
    await until(lambda: not any(it.bad for it in shop.load_log()[-3:]), 60)
    failed = shop.failed_requests()

    await actuator.perform(RollBack(catalog, shop.process_instance("catalog"), "1.0.0"))

    seconds = len(shop.load_log())
    await until(lambda: len(shop.load_log()) > seconds + 1, 60)
    assert shop.process_instance("catalog").release == "1.0.0"
    assert shop.failed_requests() == failed


async def test_a_bad_configuration_is_reported_and_reverted_as_a_user_defined_parameter(
    shop: RunningShop, actuator: Actuator
) -> None:
    async def reports(now: str, earlier: tuple[str, ...]) -> bool:
        services = (await fetch_status(shop.paths.status_socket)).services
        found = [
            it.find_parameter(RuntimeParameterKind.SETTINGS)
            for it in services
            if it.name == PAYMENTS
        ]
        return [(it.now, it.may_be) for it in found if it is not None] == [(now, earlier)]

    await eventually(lambda: reports("r1", ()))
    bad = await put_in(shop, LoadConfiguration("payments", "r3"))
    await eventually(lambda: reports("r3", ("r1",)))

    await actuator.perform(SetParameter(PAYMENTS, RuntimeParameterKind.SETTINGS, "r3", "r1"))
    assert not await present(shop, bad)


async def test_the_only_checks_are_the_shops_and_they_end_a_blocking_session(
    shop: RunningShop, actuator: Actuator
) -> None:
    held = await put_in(shop, HoldLock("postgres", "charges"))
    found: list[CheckFinding] = []

    async def is_critical() -> bool:
        report = await read_report(shop.paths.checks_socket)
        assert report is not None
        checks = {check.partition(".")[0] for it in report.collectors for check in it.checks}
        assert checks.isdisjoint({"disk", "memory", "cpu", "clock", "redis"})
        found[:] = [it for it in report.findings if it.severity is FindingSeverity.CRITICAL]
        return any(it.check == BLOCKED.id for it in found)

    await eventually(is_critical, 60, 0.5)
    blocker = next(it for it in found if it.check == BLOCKED.id)
    assert blocker.session is not None
    assert not blocker.session.has_writes
    assert not shop.status("postgres").blockers

    await actuator.perform(StopQuery(POSTGRES, ledger_finding(blocker, "").object, True))
    assert not await present(shop, held)


async def test_the_rulebook_sees_and_ends_a_blocking_session_by_itself(shop: RunningShop) -> None:
    held = await put_in(shop, HoldLock("postgres", "charges"))
    await shop.fault_client.send(SetResponder("rulebook"))
    try:
        await until(lambda: bool(shop.status("postgres").blockers), 30)
        (blocker,) = shop.status("postgres").blockers
        another = EndSession(POSTGRES, blocker.session, blocker.started_ms - 1)
        assert await outcome(shop, another) is OutcomeKind.NOT_DONE

        async def is_ended() -> bool:
            return not await present(shop, held)

        await eventually(is_ended, 60)
    finally:
        await shop.fault_client.send(SetResponder("off"))
