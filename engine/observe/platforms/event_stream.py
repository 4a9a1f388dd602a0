"""A long-running watch command that triggers a poll on each change, to avoid constant polling."""

import asyncio
import os
import signal
from collections.abc import Sequence
from contextlib import suppress

from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.core.process.scheduler import current_scheduler
from engine.observe.host.identity import own_pid
from engine.observe.platforms import tools

RESTART_DELAY_S = 5.0
"""Delay before restarting the watch command. The orchestrator may be starting."""
MIN_POLL_INTERVAL_S = 0.5
PAUSE_FACTOR = 5
"""On average, the pause between polls is at least this multiple of a poll's duration."""
BURST_ALLOWANCE_S = 30.0
"""Pause time that may be deferred, so that after a quiet period each step of a change is seen at once."""
CONNECTED_S = 3.0
POLL_INTERVAL_S = 1.0
"""Poll interval while no watch command is connected."""
IDLE_POLL_INTERVAL_S = 10.0
"""Poll interval while the watch command is connected, in case an event is lost."""


class EventStream:
    """Triggers a status poll whenever a watch command, such as ``docker events``, prints anything."""

    def __init__(self, argv: Sequence[str] = ()) -> None:
        """Use ``argv`` as the watch command. Without one, a poll is due every second."""
        self._argv = argv
        self._has_watch = bool(argv)
        self._open_since_s: float | None = None
        self._spoken = asyncio.Event()
        self.sees_exits = False
        """Whether the exit of any running service makes the process active, so that an idle one may poll rarely."""
        self._rested_s = 0.0
        """The time at which the pauses owed for all earlier polls end."""

    @property
    def unreadable(self) -> str:
        """Which supporting data cannot be read and why, or an empty string."""
        return ""

    def demand_fresh_state(self) -> None:
        """Make the next poll include every change so far. Only a reader with a cache needs this."""

    async def run(self) -> None:
        """Keep the watch command running until cancelled."""
        while self._has_watch:
            with suppress(OSError):  # The tool is not installed. The poll reports that.
                await self._listen()
            await asyncio.sleep(RESTART_DELAY_S)

    async def _listen(self) -> None:
        process = await asyncio.create_subprocess_exec(
            *self._argv,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
            cwd="/",
            env=tools.environment(),
            preexec_fn=normal_priority_hook(die_with_parent_hook(own_pid())),
            start_new_session=True,
        )
        assert process.stdout is not None, "stdout is a pipe"
        try:
            await self._follow(process.stdout)
        finally:
            if process.returncode is None:
                # Kill the whole group, or a wrapper script would leave the tool running and the
                # pipe open.
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
            await reap(process)

    async def _follow(self, events: asyncio.StreamReader) -> None:
        """Trigger a poll for each change in ``events``, and for their end."""
        self._open_since_s = asyncio.get_running_loop().time()
        try:
            while chunk := await events.read(65_536):
                if self._is_change(chunk):
                    self.trigger()
        finally:
            if self._is_streaming():
                self.trigger()
            self._open_since_s = None

    def _is_change(self, chunk: bytes) -> bool:
        """Check whether the next bytes of the stream concern a service."""
        return True

    def _quiet_interval_s(self) -> float:
        """Return the time between two polls while the stream is connected and shows no change."""
        return IDLE_POLL_INTERVAL_S

    def trigger(self) -> None:
        """Make the next poll due."""
        self._spoken.set()

    async def wait_for_next_poll(self, took_s: float = 0.0) -> None:
        """Wait until the next poll is due. ``took_s`` is the duration of the poll that just ended."""
        # A busy cluster changes constantly, and polling it must not saturate a CPU.
        now_s = asyncio.get_running_loop().time()
        rested_s = max(self._rested_s, now_s) + PAUSE_FACTOR * took_s
        self._rested_s = min(rested_s, now_s + BURST_ALLOWANCE_S + IDLE_POLL_INTERVAL_S)
        delay_s = max(MIN_POLL_INTERVAL_S, self._rested_s - now_s - BURST_ALLOWANCE_S)
        scheduler = current_scheduler()
        if (
            scheduler.is_idle
            and (self.sees_exits or self._is_streaming())
            and not self._spoken.is_set()
        ):
            await scheduler.wait(self._spoken, POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S)
            await asyncio.sleep(now_s + delay_s - asyncio.get_running_loop().time())
            return
        await asyncio.sleep(delay_s)
        timeout_s = self._quiet_interval_s() if self._is_streaming() else POLL_INTERVAL_S
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, timeout_s - delay_s)):
                await self._spoken.wait()
        self._spoken.clear()

    def _is_streaming(self) -> bool:
        """Check whether the watch command is running and has had time to connect."""
        since_s = self._open_since_s
        return since_s is not None and asyncio.get_running_loop().time() - since_s > CONNECTED_S
