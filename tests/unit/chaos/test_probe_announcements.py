"""The probe's results reach the swarm in order once it is available, with a bounded backlog."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from chaos.fleet import announce
from chaos.fleet.announce import MAX_WAITING, ProbeAnnouncer, ProbeSubmitter
from engine.core.paths import DataPaths
from engine.core.types import Operation, SloProbeReported
from tests.until import until


class FakeSwarm:
    """A fake swarm that can be unavailable and records what it receives."""

    def __init__(self) -> None:
        self.here = False
        self.operations: list[Operation] = []

    async def open(self, _: DataPaths) -> ProbeSubmitter | None:
        return self if self.here else None

    async def submit(self, operations: Sequence[Operation]) -> int:
        self.operations += operations
        return len(self.operations)

    async def close(self) -> None:
        self.here = False


def probed(counter: int) -> SloProbeReported:
    return SloProbeReported("checkout", counter, green=True, held_ms=1_000)


async def test_results_from_before_the_swarm_was_available_are_sent_in_order(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(announce, "RETRY_EVERY_S", 0.01)
    swarm = FakeSwarm()
    announcer = ProbeAnnouncer(DataPaths(tmp_path), swarm.open)
    running = asyncio.ensure_future(announcer.run())
    for counter in range(3):
        announcer.announce(probed(counter))
    await asyncio.sleep(0)

    swarm.here = True
    await until(lambda: len(swarm.operations) == 3)
    announcer.announce(probed(3))
    await until(lambda: len(swarm.operations) == 4)

    assert swarm.operations == [probed(counter) for counter in range(4)]
    running.cancel()
    with suppress(asyncio.CancelledError):
        await running


async def test_only_the_newest_results_are_queued_and_drops_are_counted(tmp_path: Path) -> None:
    announcer = ProbeAnnouncer(DataPaths(tmp_path), FakeSwarm().open)

    for counter in range(MAX_WAITING + 5):
        announcer.announce(probed(counter))

    assert announcer.dropped == 5


async def test_no_submitter_is_created_without_the_files_of_a_swarm(tmp_path: Path) -> None:
    assert await announce.connect_submitter(DataPaths(tmp_path)) is None
