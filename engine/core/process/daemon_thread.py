"""Threads for blocking calls: a fixed pool, and daemon threads that do not delay process exit.

A long poll of a queue takes seconds, a service may not respond, and a thread cannot be interrupted.
asyncio waits for its own threads at exit, but these daemon threads are abandoned. Use them only for
reads: a message that was in flight stays in its queue and is delivered again.
"""

import asyncio
import os
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context

POOL_THREADS = min(4 + (os.cpu_count() or 1), 12)


def start_thread_pool() -> None:
    """Start all threads of the running loop's default executor, which then works without free PIDs."""
    for size in (POOL_THREADS, 1):
        pool, all_started = ThreadPoolExecutor(size, "pool"), threading.Event()
        try:
            for _ in range(size):
                pool.submit(all_started.wait)
        except RuntimeError:
            all_started.set()
            pool.shutdown()
        else:
            all_started.set()
            asyncio.get_running_loop().set_default_executor(pool)
            return


async def run_in_daemon_thread[**Arguments, Answer](
    work: Callable[Arguments, Answer], *of: Arguments.args, **kwargs: Arguments.kwargs
) -> Answer:
    """Run ``work`` in a daemon thread, or in the pool if no thread can start, and return its result."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[Answer] = loop.create_future()

    def settle(answer: Answer | None, error: Exception | None) -> None:
        if done.done():
            return
        if error is not None:
            done.set_exception(error)
        else:
            done.set_result(answer)  # type: ignore[arg-type]  # without an error there is one

    def run() -> None:
        answer, error = None, None
        try:
            answer = work(*of, **kwargs)
        except Exception as raised:
            error = raised
        # The loop is already closed if the process is exiting.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(settle, answer, error)

    try:
        threading.Thread(target=copy_context().run, args=(run,), name="aside", daemon=True).start()
    except RuntimeError:
        return await asyncio.to_thread(work, *of, **kwargs)
    return await done
