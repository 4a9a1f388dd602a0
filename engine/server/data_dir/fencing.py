"""Stops an engine whose data directory another machine has taken over, or whose event loop hangs.

A lock on NFS is a lease. After a long network failure, the server can give it to a replacement while
the first engine still runs, and nothing informs that engine.
"""

import asyncio
import secrets
from collections.abc import Coroutine
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.process.stall_watchdog import exit_if_stalled

CHECK_INTERVAL_S = 2.0
READ_TIMEOUT_S = 60.0
"""Less than the usual lease of 90 s."""


async def run_as_sole_owner(directory: Path, work: Coroutine[None, None, None]) -> None:
    """Claim the locked ``directory``, and run ``work`` until another process claims it.

    Raises:
        Malformed: The directory has another owner or cannot be read. ``work`` was cancelled.
    """
    file, token = directory / "owner", secrets.token_hex(16)
    replace_file(file, token, durable=True)
    async with asyncio.TaskGroup() as tasks:
        working = tasks.create_task(work)
        watchdog = tasks.create_task(exit_if_stalled())
        working.add_done_callback(lambda _: watchdog.cancel())
        while not (await asyncio.wait([working], timeout=CHECK_INTERVAL_S))[0]:
            try:
                owner = await asyncio.wait_for(run_in_daemon_thread(file.read_text), READ_TIMEOUT_S)
            except OSError as error:
                raise Malformed(
                    f"{file} cannot be read ({error!r}), so this engine stops"
                ) from None
            if owner != token:
                raise Malformed(f"another engine has taken over {directory}, so this one stops")
