"""The orchestrator is polled at once after an event, and rarely otherwise."""

import asyncio

import pytest

from engine.observe.platforms import event_stream
from engine.observe.platforms.event_stream import EventStream
from tests.fast_clock import FastClock
from tests.until import until

SILENT = ("sleep", "60")


@pytest.mark.parametrize(
    ("argv", "min_s", "max_s"),
    [
        (("sh", "-c", "sleep 1; echo changed; exec sleep 60"), 0.5, 5.0),
        (SILENT, 6.0, 30.0),
        (("no-such-tool",), 0.5, 5.0),
        ((), 0.5, 5.0),
    ],
)
async def test_a_poll_is_due_at_once_after_a_change_and_rarely_otherwise(
    monkeypatch: pytest.MonkeyPatch,
    fast_time: FastClock,
    argv: tuple[str, ...],
    min_s: float,
    max_s: float,
) -> None:
    monkeypatch.setattr(event_stream, "CONNECTED_S", 0.0)
    monkeypatch.setattr(event_stream, "IDLE_POLL_INTERVAL_S", 6.0)
    watch, loop = EventStream(argv), asyncio.get_running_loop()
    task = asyncio.create_task(watch.run())
    await asyncio.sleep(0.3)
    if argv == SILENT:
        await until(lambda: watch._open_since_s)
        fast_time.children.clear()  # The stream will send no events, so skipping the wait misses nothing.
    began_s = loop.time()

    await watch.wait_for_next_poll()

    assert min_s <= loop.time() - began_s <= max_s
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


@pytest.mark.usefixtures("fast_time")
async def test_slow_polls_run_at_once_for_the_first_changes_and_are_throttled_later(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(event_stream, "MIN_POLL_INTERVAL_S", 0.0)
    monkeypatch.setattr(event_stream, "BURST_ALLOWANCE_S", 3.0)
    watch, loop = EventStream(("sleep", "60")), asyncio.get_running_loop()

    async def measure_wait_s() -> float:
        began_s = loop.time()
        watch._spoken.set()
        await watch.wait_for_next_poll(0.5)
        return loop.time() - began_s

    assert await measure_wait_s() < 1.5
    assert await measure_wait_s() >= 1.5


async def test_a_tool_ends_with_the_script_that_wraps_it() -> None:
    stream = EventStream(("sh", "-c", "(echo changed; exec sleep 100); true"))
    task = asyncio.create_task(stream.run())
    await vars(stream)["_spoken"].wait()

    task.cancel()

    _, waiting = await asyncio.wait([task], timeout=30)
    assert not waiting
