"""The scheduler slows periodic work down while idle, and an event ends the waits at once."""

import asyncio
import subprocess

from engine.core.process.exit_watch import ExitWatch
from engine.core.process.scheduler import current_scheduler, next_tick

NEVER_S = 1e9


async def test_a_process_is_active_until_it_allows_idling():
    assert not current_scheduler().is_idle

    await next_tick(0.01, idle_s=NEVER_S)


async def test_an_idle_process_skips_ticks_until_an_event_needs_attention():
    scheduler = current_scheduler()
    scheduler.allow_idle(0)
    waits = [asyncio.create_task(it(0.001, NEVER_S)) for it in (next_tick, scheduler.rest)]
    await asyncio.sleep(0.05)
    assert not any(it.done() for it in waits)

    scheduler.keep_active(NEVER_S)

    await asyncio.gather(*waits)
    assert not scheduler.is_idle


async def test_a_shorter_period_of_activity_does_not_end_a_longer_one():
    scheduler = current_scheduler()
    scheduler.allow_idle(0)

    scheduler.keep_active(NEVER_S)
    scheduler.keep_active(0)

    assert not scheduler.is_idle


async def test_an_event_ends_the_wait_and_is_cleared():
    event = asyncio.Event()
    asyncio.get_running_loop().call_soon(event.set)

    assert await current_scheduler().wait(event, NEVER_S) == 0
    assert not event.is_set()


async def test_the_tick_of_an_ended_wait_does_not_end_the_next_one():
    event, scheduler = asyncio.Event(), current_scheduler()
    event.set()
    await scheduler.wait(event, 0.01)

    await asyncio.sleep(0.05)

    assert not event.is_set()


async def test_the_kernel_reports_the_exit_of_a_watched_process():
    exited = asyncio.Event()
    watch = ExitWatch(exited.set)
    process = await asyncio.create_subprocess_exec(
        "cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert watch.follow([process.pid])
    await asyncio.sleep(0.01)
    assert not exited.is_set()

    await process.communicate(b"\n")

    await exited.wait()
    assert not watch.follow([process.pid])


async def test_a_service_without_a_known_process_cannot_be_watched():
    assert not ExitWatch(lambda: None).follow([0])
