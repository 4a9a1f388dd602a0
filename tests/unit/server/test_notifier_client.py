"""If no notification target is configured, the UI shows that while an incident needs one."""

import asyncio
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor import instance as doctor_instance
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import try_lock
from engine.outputs.notify.engine_socket import serve_engine
from engine.outputs.notify.engine_status import (
    FAILING_CHANNEL,
    FAILING_HANDOVER,
    CurrentUserImpact,
    EngineStatusReport,
    EscalationAlarm,
    NotifierReply,
)
from engine.server.views import notifier_client
from engine.server.views.notifier_client import MAX_TIMEOUTS, NotifierClient

HANGS = EscalationAlarm(
    "vm/prices#3 asks 1", "asks", "approval required", "vm/prices#3", service="prices"
)


def test_the_notice_that_nobody_was_paged_lasts_until_the_incident_ends(tmp_path: Path) -> None:
    informer = NotifierClient(
        DataPaths(tmp_path), None, None, SystemClock(), lambda *_: "", has_notifier=False
    )
    calm = EngineStatusReport(1, "shop", "00", 0)

    async def send_report(situation: EngineStatusReport) -> tuple[str, ...]:
        await informer.send_status(situation)
        return informer.notices

    assert asyncio.run(send_report(calm)) == ()
    troubled = asyncio.run(send_report(EngineStatusReport(2, "shop", "00", 0, alarms=(HANGS,))))
    assert troubled == (
        "prices: nobody was paged: no channel is configured in [notify] or [handover]",
    )
    assert asyncio.run(send_report(calm)) == ()


class Nobody:
    """An empty log."""

    def holds(self, *_: object) -> bool:
        return False


async def test_user_impact_is_sent_with_other_updates_and_not_continuously(tmp_path: Path) -> None:
    received: list[EngineStatusReport] = []

    def on_report(situation: EngineStatusReport) -> NotifierReply:
        received.append(situation)
        return NotifierReply()

    paths = DataPaths(tmp_path)
    paths.make_private(paths.private)
    informer = NotifierClient(
        paths, Nobody(), None, SystemClock(), lambda *_: "", has_notifier=True
    )
    async with serve_engine(paths.notifier_socket, on_report):
        for at_ms in range(0, 4_000, 250):
            await informer.send_status(
                EngineStatusReport(
                    at_ms, "shop", "00", 0, users=CurrentUserImpact("checkout", at_ms)
                )
            )
        vars(informer)["_caller"].close()

    assert [it.users.failing for it in received] == [0, 2_000]


SUSPENDED_LISTENER = """
import os, signal, socket
listener = socket.socket(socket.AF_UNIX)
listener.bind("listener"); listener.listen(100)
print(flush=True)
os.kill(os.getpid(), signal.SIGSTOP)
"""


async def test_a_suspended_notifier_fails_doctor_and_is_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier_client, "TIMEOUT_S", 0.2)
    monkeypatch.setattr(notifier_client, "NOTIFIER_SILENT_MS", 0)
    paths = DataPaths(tmp_path)
    paths.make_private(paths.notifier_dir)
    paths.notifier_socket.parent.mkdir(exist_ok=True)
    paths.notify_settings.write_text('[tell]\nwebhook = "https://hooks.example.test/"\n')
    paths.policy.write_text("")
    assert try_lock(paths.notifier_dir)
    client = NotifierClient(paths, Nobody(), None, SystemClock(), lambda *_: "", has_notifier=True)
    calm = EngineStatusReport(1, "shop", "00", 0)
    argv = [sys.executable, "-c", SUSPENDED_LISTENER]

    with subprocess.Popen(argv, cwd=tmp_path, stdout=subprocess.PIPE) as notifier:  # noqa: ASYNC220
        try:
            notifier.stdout.readline()
            for _ in range(2 * MAX_TIMEOUTS):  # A missing socket is no reason to kill.
                await client.send_status(calm)
            (tmp_path / "listener").rename(paths.notifier_socket)
            for _ in range(MAX_TIMEOUTS - 1):
                await client.send_status(calm)
            assert notifier.poll() is None
            finding = doctor_instance._check_notifications(paths, client.notices)
            assert (finding.status, "not responding" in finding.detail) == (
                DoctorStatus.MISSING,
                True,
            )

            await client.send_status(calm)
            assert notifier.wait(30) == -signal.SIGKILL
        finally:
            notifier.kill()


@pytest.mark.parametrize(
    "notice",
    [
        f"{FAILING_CHANNEL} webhook have FAILED since 14:15 UTC: cannot connect",
        f"a1: {FAILING_HANDOVER}: cannot connect",
    ],
)
def test_doctor_reports_a_channel_whose_deliveries_fail(tmp_path, notice):
    paths = DataPaths(tmp_path).make()
    paths.notifier_dir.mkdir(exist_ok=True)
    paths.notify_settings.write_text('[tell]\nwebhook = "https://hooks.example.test/"\n')
    paths.policy.write_text("")
    assert try_lock(paths.notifier_dir)

    working, failing = (doctor_instance._check_notifications(paths, it) for it in ((), (notice,)))

    assert (working.status, failing.status) == (DoctorStatus.OK, DoctorStatus.MISSING)
    assert failing.detail == notice
