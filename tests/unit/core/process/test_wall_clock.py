"""A backward jump of the wall clock is detected once. A slow clock or a delayed reading is not a jump."""

import asyncio

import pytest

from engine.core.process import wall_clock
from engine.core.process.wall_clock import watch_wall_clock
from tests.until import until

HOUR_MS = 3_600_000


class Clock:
    """A wall clock and a monotonic clock that advance together until the test sets one."""

    def __init__(self) -> None:
        self.unix, self.monotonic, self.reads, self.takes_ms = 10 * HOUR_MS, 0, 0, 0

    def unix_ms(self) -> int:
        self.reads += 1
        self.monotonic += self.takes_ms
        self.unix += self.takes_ms
        return self.unix

    def monotonic_ns(self) -> int:
        return self.monotonic * 1_000_000


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wall_clock, "POLL_INTERVAL_S", 0.001)


async def _restart_count(clock: Clock, *steps_ms: int) -> int:
    begun = list[int]()
    heeding = asyncio.create_task(watch_wall_clock(clock, lambda: begun.append(clock.unix)))
    for step_ms in steps_ms:
        reads = clock.reads
        await until(lambda reads=reads: clock.reads > reads + 1)
        clock.unix += step_ms
    reads = clock.reads
    await until(lambda: clock.reads > reads + 1)
    heeding.cancel()
    await asyncio.gather(heeding, return_exceptions=True)
    return len(begun)


async def test_each_backward_jump_causes_exactly_one_reset() -> None:
    assert await _restart_count(Clock(), -HOUR_MS, -30_000) == 2


async def test_forward_jumps_and_small_backward_steps_do_not_reset_baselines() -> None:
    assert await _restart_count(Clock(), HOUR_MS, -9_000, -9_000, -9_000, -9_000) == 0


async def test_a_stall_between_two_clock_readings_causes_no_reset() -> None:
    clock = Clock()
    clock.takes_ms = 5_000

    assert await _restart_count(clock, -HOUR_MS) == 0
