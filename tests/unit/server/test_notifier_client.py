"""Where nobody is named who could be told, screens say so while it matters."""

import asyncio
from pathlib import Path

from engine.core.clock import SystemClock
from engine.core.paths import RunPaths
from engine.notify.engine_socket import serve_engine
from engine.notify.engine_status import Alarm, Situation, Users, Word
from engine.server.notifier_client import Informer

HANGS = Alarm(
    "vm/prices#3 asks 1", "asks", "the swarm waits for your word", "vm/prices#3", service="prices"
)


def test_that_nobody_was_paged_is_said_until_it_is_over(tmp_path: Path) -> None:
    informer = Informer(
        RunPaths(tmp_path), None, None, SystemClock(), lambda *_: "", has_teller=False
    )
    calm = Situation(1, "shop", "00", 0)

    async def told(situation: Situation) -> tuple[str, ...]:
        await informer.tell(situation)
        return informer.notices

    assert asyncio.run(told(calm)) == ()
    troubled = asyncio.run(told(Situation(2, "shop", "00", 0, alarms=(HANGS,))))
    assert troubled == ("prices: nobody was paged: nobody is named in [tell] or [handover]",)
    assert asyncio.run(told(calm)) == ()


class Nobody:
    """A log that holds nothing."""

    def holds(self, *_: object) -> bool:
        return False


async def test_how_users_fare_is_told_with_the_rest_and_not_all_the_time(tmp_path: Path) -> None:
    heard: list[Situation] = []

    def hear(situation: Situation) -> Word:
        heard.append(situation)
        return Word()

    paths = RunPaths(tmp_path)
    paths.make_private(paths.private)
    informer = Informer(paths, Nobody(), None, SystemClock(), lambda *_: "", has_teller=True)
    async with serve_engine(paths.teller_socket, hear):
        for at_ms in range(0, 4_000, 250):
            await informer.tell(Situation(at_ms, "shop", "00", 0, users=Users("checkout", at_ms)))
        vars(informer)["_caller"].close()

    assert [it.users.failing for it in heard] == [0, 2_000]
