"""If no notification target is configured, the UI shows that while an incident needs one."""

import asyncio
from pathlib import Path

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.notify.engine_socket import serve_engine
from engine.notify.engine_status import (
    CurrentUserImpact,
    EngineStatusReport,
    EscalationAlarm,
    NotifierReply,
)
from engine.server.views.notifier_client import NotifierClient

HANGS = EscalationAlarm(
    "vm/prices#3 asks 1", "asks", "approval required", "vm/prices#3", service="prices"
)


def test_the_notice_that_nobody_was_paged_lasts_until_the_incident_ends(tmp_path: Path) -> None:
    informer = NotifierClient(
        DataPaths(tmp_path), None, None, SystemClock(), lambda *_: "", has_teller=False
    )
    calm = EngineStatusReport(1, "shop", "00", 0)

    async def told(situation: EngineStatusReport) -> tuple[str, ...]:
        await informer.tell(situation)
        return informer.notices

    assert asyncio.run(told(calm)) == ()
    troubled = asyncio.run(told(EngineStatusReport(2, "shop", "00", 0, alarms=(HANGS,))))
    assert troubled == (
        "prices: nobody was paged: no channel is configured in [notify] or [handover]",
    )
    assert asyncio.run(told(calm)) == ()


class Nobody:
    """An empty log."""

    def holds(self, *_: object) -> bool:
        return False


async def test_user_impact_is_sent_with_other_updates_and_not_continuously(tmp_path: Path) -> None:
    heard: list[EngineStatusReport] = []

    def hear(situation: EngineStatusReport) -> NotifierReply:
        heard.append(situation)
        return NotifierReply()

    paths = DataPaths(tmp_path)
    paths.make_private(paths.private)
    informer = NotifierClient(paths, Nobody(), None, SystemClock(), lambda *_: "", has_teller=True)
    async with serve_engine(paths.teller_socket, hear):
        for at_ms in range(0, 4_000, 250):
            await informer.tell(
                EngineStatusReport(
                    at_ms, "shop", "00", 0, users=CurrentUserImpact("checkout", at_ms)
                )
            )
        vars(informer)["_caller"].close()

    assert [it.users.failing for it in heard] == [0, 2_000]
