"""Blocking reads that do not delay process exit.

A long poll of a queue takes seconds, a service may not respond, and a thread cannot be interrupted.
asyncio waits for its own threads at exit, but these daemon threads are abandoned. Use them only for
reads: a message that was in flight stays in its queue and is delivered again.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from typing import Any, TypeVar

__all__ = ["run_in_daemon_thread"]

Answer = TypeVar("Answer")


async def run_in_daemon_thread(work: Callable[..., Answer], *of: Any, **asked: Any) -> Answer:  # noqa: ANN401 - any call
    """Run ``work`` in a daemon thread and return its result."""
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
            answer = work(*of, **asked)
        except Exception as raised:
            error = raised
        # The loop is already closed if the process is exiting.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(settle, answer, error)

    threading.Thread(target=copy_context().run, args=(run,), name="aside", daemon=True).start()
    return await done
