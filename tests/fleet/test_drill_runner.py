"""No fault outlives its drill, even if the runner dies, and other processes cannot see the fault."""

import os
import signal
import time
from pathlib import Path

import msgspec
import pytest

from chaos.drill.fault_client import FaultRunnerClient, FaultRunnerFailed
from chaos.faults.fault import KillService
from chaos.fleet.fault_requests import FleetStateQuery
from engine.observe.fleet.manifest import ServiceStatus
from tests.fleet.shop import RunningShop, eventually
from tests.processes import alive, descendants

pytestmark = pytest.mark.fleet

FAULT = KillService("payments")


async def test_a_drill_injects_confirms_reports_and_undoes_its_fault(shop: RunningShop) -> None:
    began_ns = time.monotonic_ns()
    rehearsal = await FaultRunnerClient.start(shop.paths, FAULT, 200)

    injected_ns, effect = await rehearsal.injected()
    present = await rehearsal.present()
    undone = await rehearsal.over()

    assert injected_ns - began_ns >= 200_000_000
    assert effect.took_effect
    assert effect.took_effect_ns >= injected_ns
    assert present is not None
    assert present.present
    assert undone is not None
    assert not undone.present
    assert shop.status("payments").alive


async def test_the_drill_target_is_not_visible_in_its_processes(
    shop: RunningShop,
) -> None:
    rehearsal = await FaultRunnerClient.start(shop.paths, FAULT, 60_000)
    pids = {rehearsal.pid} | descendants(rehearsal.pid)
    assert len(pids) == 2

    command_lines = b""
    for pid in pids:
        command_lines += Path(f"/proc/{pid}/cmdline").read_bytes()
        inherited = {b"=".join(it) for it in os.environb.items()}
        variables = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
        command_lines += b"\0".join(
            it for it in variables if it not in inherited and b"PYTEST" not in it
        )
    await rehearsal.over()

    assert b"payments" not in command_lines
    assert b"kill" not in command_lines.lower()


async def test_a_drill_that_is_over_before_its_onset_breaks_nothing(shop: RunningShop) -> None:
    before = shop.process_instance("payments")
    rehearsal = await FaultRunnerClient.start(shop.paths, FAULT, 60_000)

    assert await rehearsal.over() is None

    assert shop.process_instance("payments") == before


async def runs_of(shop: RunningShop) -> list[ServiceStatus]:
    """Return the service statuses without open files, which vary with customer traffic."""
    status = (await shop.fault_client.send(FleetStateQuery())).status
    assert status is not None
    return [msgspec.structs.replace(service, uses=()) for service in status.services]


async def test_a_quiet_drill_breaks_nothing(shop: RunningShop) -> None:
    before = await runs_of(shop)
    rehearsal = await FaultRunnerClient.start(shop.paths, None, 10)

    assert await rehearsal.present() is None
    assert await rehearsal.over() is None

    assert await runs_of(shop) == before


async def test_a_drill_is_undone_when_its_listener_disconnects(shop: RunningShop) -> None:
    rehearsal = await FaultRunnerClient.start(shop.paths, FAULT, 10)
    await rehearsal.injected()

    await rehearsal.abandon()

    assert shop.status("payments").alive


async def test_a_fault_is_gone_two_seconds_after_the_runner_was_killed(shop: RunningShop) -> None:
    rehearsal = await FaultRunnerClient.start(shop.paths, FAULT, 10)
    await rehearsal.injected()
    watchdogs = descendants(rehearsal.pid)
    assert len(watchdogs) == 1

    os.kill(rehearsal.pid, signal.SIGKILL)
    killed_s = time.monotonic()

    async def gone() -> bool:
        return shop.status("payments").alive and not any(alive(pid) for pid in watchdogs)

    await eventually(gone, deadline_s=10, every_s=0.02)
    assert time.monotonic() - killed_s < 2.0
    with pytest.raises(FaultRunnerFailed):
        await rehearsal.present()
