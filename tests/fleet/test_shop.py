"""The shop of real processes starts, fails, is fixed exactly once and loses no order."""

import asyncio
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING, Literal

import msgspec
import pytest

from chaos.faults.fault import DeployRelease, KillService
from chaos.faults.undo import UndoEntry, UndoState, latest_entries, ledger_path
from chaos.fleet.direct_http import get_status
from chaos.fleet.fault_requests import (
    DrillReply,
    DrillRequest,
    FaultEffectQuery,
    InjectFault,
    SetResponder,
    SetTraffic,
    UndoFault,
)
from chaos.fleet.repair_client import exchange_line
from chaos.fleet.repair_socket import RepairJournal, RepairJournalEntry
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.types import (
    InstanceId,
    OutcomeKind,
    RedeployRelease,
    RestartService,
    RollBack,
    ServiceName,
)
from engine.observe.telemetry.span_intake import serve_span_intake
from tests.fleet.shop import ROOT, STARTUP_TIMEOUT_S, RunningShop, eventually
from tests.fleet.shop_executor import FleetExecutor
from tests.processes import alive
from tests.unit.chaos.drilled import BAD_RELEASES

if TYPE_CHECKING:
    from engine.observe.telemetry.records import TraceSpan

pytestmark = pytest.mark.fleet

PAYMENTS = ServiceName("payments")
CATALOG = ServiceName("catalog")


def key() -> ActionKey:
    return ActionKey(os.urandom(32), 0)


async def kill(shop: RunningShop, service: str) -> str:
    fault_id = os.urandom(8).hex()
    answer = await shop.fault_client.send(InjectFault(fault_id, KillService(service)))
    assert answer.effect is not None
    assert answer.effect.took_effect
    return fault_id


async def present(shop: RunningShop, fault_id: str) -> bool:
    effect = (await shop.fault_client.send(FaultEffectQuery(fault_id))).effect
    assert effect is not None
    return effect.present


async def failing_share(shop: RunningShop, service: str, target: str) -> float:
    port = int(shop.endpoints.services[ServiceName(service)].health.split(":")[2].split("/")[0])
    ids = [os.urandom(8).hex() for _ in range(150)]
    answers = [await get_status(port, target, request_id=name, timeout_s=5) for name in ids]
    return sum(status >= 500 for status in answers) / len(answers)


def test_the_shop_starts_quickly_and_publishes_its_endpoints(shop: RunningShop) -> None:
    assert shop.up_s < STARTUP_TIMEOUT_S
    for name, endpoints in shop.endpoints.services.items():
        assert shop.status(name).alive
        assert Path(endpoints.log).read_bytes().count(b"\n") >= 1
        if endpoints.metrics:
            assert b"service_requests_total" in shop.page(endpoints.metrics)
    assert b'caller="orders",callee="payments"' in shop.page(shop.endpoints.links[0])


def test_nothing_secret_is_open_to_others(shop: RunningShop) -> None:
    paths = shop.paths
    secret = [paths.repair_token, paths.chaos_token, paths.repair_socket, paths.chaos_socket]
    secret += [paths.fleet / "wiring.json", paths.fleet / "redis" / "redis.conf"]

    assert [path.name for path in secret if path.stat().st_mode & 0o077] == []


async def test_spans_show_which_service_called_which(shop: RunningShop) -> None:
    """The services send OTLP to any open ingest endpoint, in this case the engine's."""
    seen: list[TraceSpan] = []
    # Spans buffered since startup may be incomplete, so only new ones are used.
    began_s = time.time()
    async with serve_span_intake(shop.paths, lambda spans, _: seen.extend(spans), SystemClock()):

        async def paid() -> bool:
            return any(span.service == "payments" and span.t > began_s + 1 for span in seen)

        await eventually(paid)
        payment = next(it for it in seen if it.service == "payments" and it.t > began_s + 1)

        async def whole() -> bool:
            return {"gateway", "orders"} <= {
                span.service for span in seen if span.trace_id == payment.trace_id
            }

        await eventually(whole)
    by_id = {span.span_id: span for span in seen if span.trace_id == payment.trace_id}
    order = by_id[payment.parent_id]
    assert (order.service, by_id[order.parent_id].service) == ("orders", "gateway")
    assert not shop.paths.fleet_endpoint.exists()


async def test_a_killed_service_stays_dead_until_it_is_restarted_once(
    shop: RunningShop,
) -> None:
    fault_id = await kill(shop, PAYMENTS)
    dead = shop.status(PAYMENTS)
    assert (dead.alive, dead.exit) == (False, "signal 9")
    assert dead.process_instance is not None
    repair, used = RestartService(PAYMENTS, dead.process_instance), key()

    before = await shop.executor.observe(used, repair)
    first = await shop.executor.perform(used, repair)
    again = await shop.executor.perform(used, repair)
    after = await shop.executor.observe(used, repair)

    assert before.outcome is OutcomeKind.NOT_DONE
    assert first.outcome is again.outcome is after.outcome is OutcomeKind.DONE
    assert first.process_instance == again.process_instance == shop.process_instance(PAYMENTS)
    assert first.process_instance != dead.process_instance
    assert not await present(shop, fault_id)
    assert shop.status(PAYMENTS).alive


async def test_a_fix_for_an_outdated_process_instance_is_not_executed(shop: RunningShop) -> None:
    now = shop.process_instance(PAYMENTS)
    stale = InstanceId(now.pid, now.started_ms - 1, now.release)

    report = await shop.executor.perform(key(), RestartService(PAYMENTS, stale))

    assert (report.outcome, report.process_instance) == (OutcomeKind.NOT_DONE, now)


async def test_a_key_that_was_used_does_nothing_for_another_action(shop: RunningShop) -> None:
    now, used = shop.process_instance(PAYMENTS), key()
    await shop.executor.perform(used, RollBack(PAYMENTS, now, "0.9.9"))

    report = await shop.executor.perform(used, RestartService(PAYMENTS, now))

    assert (report.outcome, report.process_instance) == (OutcomeKind.NOT_DONE, now)


async def test_a_release_that_never_ran_cannot_be_rolled_back_to(shop: RunningShop) -> None:
    cart = ServiceName("cart")

    report = await shop.executor.perform(
        key(), RollBack(cart, shop.process_instance(cart), "1.0.1")
    )

    assert (report.outcome, report.reason) == (
        OutcomeKind.NOT_DONE,
        "that release did not run before",
    )


async def test_a_bad_release_fails_a_third_until_it_is_rolled_back(shop: RunningShop) -> None:
    inventory, bad = ServiceName("inventory"), BAD_RELEASES["inventory"]
    answer = await shop.fault_client.send(InjectFault("bad", DeployRelease(inventory, bad)))
    assert answer.effect is not None
    assert answer.effect.took_effect
    assert answer.effect.present
    assert 0.2 < await failing_share(shop, inventory, "/stock/1") < 0.47
    assert shop.status(inventory).changes[-1].release == bad

    report = await shop.executor.perform(
        key(), RollBack(inventory, shop.process_instance(inventory), "1.0.0")
    )

    assert report.outcome is OutcomeKind.DONE
    assert not await present(shop, "bad")
    assert await failing_share(shop, inventory, "/stock/1") == 0
    assert [change.release for change in shop.status(inventory).changes] == ["1.0.0", bad, "1.0.0"]


async def test_the_restart_policy_restarts_what_hangs_too(shop: RunningShop) -> None:
    hung = shop.process_instance("cart")
    os.kill(hung.pid, signal.SIGSTOP)
    await shop.fault_client.send(SetResponder("restart"))

    async def restarted() -> bool:
        return shop.process_instance("cart") != hung and shop.status("cart").alive

    try:
        await eventually(restarted)
    finally:
        await shop.fault_client.send(SetResponder("off"))


async def test_a_harmless_release_goes_live_without_a_failed_request(shop: RunningShop) -> None:

    # A request that an earlier test has stalled can still time out.
    began = len(shop.load_log())

    async def is_healthy() -> bool:
        seconds = shop.load_log()[began:]
        return len(seconds) >= 5 and not any(second.bad for second in seconds[-5:])

    await eventually(is_healthy)
    before = shop.failed_requests()

    for release in ("1.0.1", "1.0.0"):
        report = await shop.executor.perform(
            key(), RedeployRelease(ServiceName("catalog"), release)
        )
        assert report.outcome is OutcomeKind.DONE

    after = len(shop.load_log())

    async def later() -> bool:
        return len(shop.load_log()) > after + 1

    await eventually(later)
    assert shop.failed_requests() == before


async def test_the_undo_of_a_roll_back_is_a_deploy(shop: RunningShop) -> None:
    cart = ServiceName("cart")

    there = await shop.executor.perform(key(), RedeployRelease(cart, "1.0.1"))
    back = await shop.executor.perform(key(), RollBack(cart, shop.process_instance(cart), "1.0.0"))
    nowhere = await shop.executor.perform(key(), RedeployRelease(cart, "7.0.0"))

    assert (there.outcome, back.outcome) == (OutcomeKind.DONE, OutcomeKind.DONE)
    assert (nowhere.outcome, nowhere.reason) == (OutcomeKind.NOT_DONE, "no such release")


async def test_the_repair_endpoint_rejects_the_drill_token(shop: RunningShop) -> None:
    now = shop.process_instance(PAYMENTS)
    unauthorized_executor = FleetExecutor(shop.paths.repair_socket, shop.paths.chaos_token)

    with pytest.raises(PermissionError, match="wrong token for this socket"):
        await unauthorized_executor.perform(key(), RestartService(PAYMENTS, now))

    assert shop.process_instance(PAYMENTS) == now


async def test_the_drill_endpoint_rejects_the_actuator_token(shop: RunningShop) -> None:
    token = shop.paths.repair_token.read_text().strip()
    request = DrillRequest(token, InjectFault("stranger", KillService(PAYMENTS)))

    line = await exchange_line(shop.paths.chaos_socket, msgspec.json.encode(request))

    answer = msgspec.json.decode(line, type=DrillReply)
    assert answer == DrillReply(refused="wrong token for this socket")
    assert shop.status(PAYMENTS).alive


@pytest.mark.parametrize("line", [b"", b"{}", b"\xff\xfe", b"[" * 5_000, b'{"token":1}'])
async def test_garbage_at_an_endpoint_gets_one_clear_error(shop: RunningShop, line: bytes) -> None:
    for socket in (shop.paths.repair_socket, shop.paths.chaos_socket):
        assert b"not a request" in await exchange_line(socket, line)


async def test_an_undone_fault_stays_undone(shop: RunningShop) -> None:
    fault_id = await kill(shop, "catalog")

    await shop.fault_client.send(UndoFault(fault_id))
    is_fixed = shop.process_instance("catalog")
    await shop.fault_client.send(UndoFault(fault_id))
    await shop.undo_faults()

    assert shop.process_instance("catalog") == is_fixed
    assert not await present(shop, fault_id)


async def test_an_undo_leaves_alone_what_a_repair_is_starting(shop: RunningShop) -> None:
    fault_id = await kill(shop, CATALOG)
    dead = shop.process_instance(CATALOG)
    repairing = asyncio.create_task(shop.executor.perform(key(), RestartService(CATALOG, dead)))

    async def starting() -> bool:
        return shop.process_instance(CATALOG) != dead

    await eventually(starting, every_s=0.01)
    await shop.fault_client.send(UndoFault(fault_id))

    assert (await repairing).process_instance == shop.process_instance(CATALOG)
    assert not await present(shop, fault_id)


@pytest.mark.parametrize("policy", ["restart", "rulebook"])
async def test_a_policy_restarts_what_died_and_only_while_it_is_on(
    shop: RunningShop, policy: Literal["restart", "rulebook"]
) -> None:
    restart = ("restart-service", PAYMENTS)
    before = await shop.interventions()
    await shop.fault_client.send(SetResponder(policy))
    fault_id = await kill(shop, PAYMENTS)

    async def is_fixed() -> bool:
        return not await present(shop, fault_id)

    await eventually(is_fixed)
    await shop.fault_client.send(SetResponder("off"))

    # Count only payments, because a restart from an earlier test may be reported late.
    assert (await shop.interventions()).count(restart) == before.count(restart) + 1


@pytest.mark.parametrize("victim", ["orders", "postgres"])
async def test_no_acknowledged_order_is_lost_when_something_is_killed_under_load(
    shop: RunningShop, victim: str
) -> None:
    before = (await shop.integrity()).orders_acknowledged

    async def busy() -> bool:
        return (await shop.integrity()).orders_acknowledged >= before + 10

    await eventually(busy)
    fault_id = await kill(shop, victim)
    await shop.fault_client.send(UndoFault(fault_id))
    assert (await shop.integrity()).sound

    await shop.fault_client.send(SetTraffic(False))
    try:

        async def quiet() -> bool:
            return (await shop.integrity()).quiet

        await eventually(quiet, deadline_s=30)
        # A request in flight when traffic stopped may still complete, so check twice.
        settled = await shop.integrity()
    finally:
        await shop.fault_client.send(SetTraffic(True))

    assert settled.orders_acknowledged > before
    assert settled.orders_lost == 0
    assert settled.equal, settled


async def test_the_probe_sees_a_kill_within_two_seconds_and_green_again_after_it(
    shop: RunningShop,
) -> None:
    from chaos.fleet.slo_evaluation import SloProbeSecond, read_probe_log

    def seconds() -> list[SloProbeSecond]:
        return read_probe_log(shop.paths.probe_log.read_bytes())

    async def green() -> bool:
        return all(second.green for second in seconds()[-2:])

    await eventually(green)
    fault_id = await kill(shop, PAYMENTS)
    effect = (await shop.fault_client.send(FaultEffectQuery(fault_id))).effect
    assert effect is not None

    async def red() -> bool:
        last = seconds()[-1]
        return last.first_bad_ns is not None and last.first_bad_ns >= effect.took_effect_ns

    await eventually(red, deadline_s=5)
    await shop.fault_client.send(UndoFault(fault_id))
    await eventually(green)


def test_when_the_orchestrator_is_killed_nothing_is_left_and_the_next_start_is_clean() -> None:
    with tempfile.TemporaryDirectory(prefix="shop-") as directory:
        shop = RunningShop(Path(directory))
        shop.wait_until_up()
        members = shop.members()
        assert len(members) > 12
        restart, used = RestartService(PAYMENTS, shop.process_instance(PAYMENTS)), key()
        asyncio.run(kill(shop, PAYMENTS))
        # This is what a crash between intent and outcome leaves on disk.
        RepairJournal(shop.paths.fleet / "repairs.jsonl").write(RepairJournalEntry(used, restart))

        os.kill(shop.process.pid, signal.SIGKILL)
        assert shop.stop() == -signal.SIGKILL

        async def gone() -> bool:
            return not any(alive(pid) for pid in members)

        asyncio.run(eventually(gone, deadline_s=5))
        assert [entry.state for entry in entries(shop)] == [UndoState.INJECTED]

        shop = RunningShop(Path(directory))
        shop.wait_until_up()
        report = asyncio.run(shop.executor.perform(used, restart))
        status = shop.status(PAYMENTS)
        shop.stop()

        assert [entry.state for entry in entries(shop)] == [UndoState.UNDONE]
        assert status.alive
        assert (report.outcome, report.process_instance) == (
            OutcomeKind.UNKNOWN,
            status.process_instance,
        )


def entries(shop: RunningShop) -> list[UndoEntry]:
    return list(latest_entries(ledger_path(shop.paths).read_bytes()).values())


def test_a_shop_whose_proxies_are_gone_reports_it_and_ends() -> None:
    with tempfile.TemporaryDirectory(prefix="shop-") as directory:
        shop = RunningShop(Path(directory))
        shop.wait_until_up()
        members = shop.members()
        (proxy,) = (
            pid for pid in members if b"chaos.link_proxy.proxy --fleet" in command_line(pid)
        )

        os.kill(proxy, signal.SIGKILL)
        code = shop.process.wait(timeout=40)

        shop.stop()
        assert code == 1
        assert "the proxy exited unexpectedly" in (Path(directory) / "fleet.err").read_text()
        assert not any(alive(pid) for pid in members)


@pytest.mark.parametrize(
    ("manifest", "message"),
    [(b"name = ", "fleet.toml: invalid TOML: Invalid value"), (None, "cannot read the manifest")],
)
def test_a_shop_that_cannot_start_reports_why_in_one_line(
    manifest: bytes | None, message: str
) -> None:
    with tempfile.TemporaryDirectory(prefix="shop-") as directory:
        if manifest is not None:
            (Path(directory) / "fleet.toml").write_bytes(manifest)

        ended = subprocess.run(
            [sys.executable, "-m", "chaos.fleet", "--data-dir", directory],
            cwd=ROOT,
            input=b"",
            capture_output=True,
            check=False,
        )

        assert ended.returncode == 1
        assert message in ended.stderr.decode()
        assert ended.stderr.count(b"\n") == 1


def command_line(pid: int) -> bytes:
    return Path(f"/proc/{pid}/cmdline").read_bytes()


def test_when_the_lifeline_closes_everything_ends_cleanly() -> None:
    with tempfile.TemporaryDirectory(prefix="shop-") as directory:
        shop = RunningShop(Path(directory))
        shop.wait_until_up()
        members = shop.members()

        code = shop.stop()

        assert code == 0
        assert not any(alive(pid) for pid in members)
        assert not shop.paths.endpoints.exists()
        assert (Path(directory) / "fleet.err").read_text() == ""
