"""Verification that a service has reached the state that an action intended and stays there."""

import asyncio
from collections.abc import Awaitable, Callable

import msgspec

from engine.core.clock import Clock
from engine.core.interfaces import ExecutorReport
from engine.core.types import InstanceId, OutcomeKind
from engine.observe.fleet.manifest import ServiceStatus


class ExpectedState(msgspec.Struct, frozen=True):
    """The state that a service must reach after an action."""

    before: InstanceId | None
    """The process instance that the action replaces."""
    was_alive: bool
    release: str = ""
    """The release that must be live. Empty if any new process instance is enough."""
    alike: bool = False
    """Whether instances may be indistinguishable. If so, any live one counts after a waiting time."""

    def is_met_by(self, status: ServiceStatus | None, *, had_time: bool) -> bool:
        """Check whether ``status`` is the expected state."""
        if status is None or not status.alive or status.process_instance is None:
            return False
        if self.release:
            return status.process_instance.release == self.release
        return (
            not self.was_alive
            or status.process_instance != self.before
            or (self.alike and had_time)
        )


class SettlingPolicy(msgspec.Struct, frozen=True):
    """The waiting times for verifying an action, in seconds."""

    stays_s: float = 1.0
    """How long a process instance must stay up to count."""
    timeout_s: float = 30.0
    """How long to wait for a new instance after a successful command."""
    failed_s: float = 3.0
    """How long to wait after a failed command, which may still have had its effect."""
    poll_every_s: float = 0.25

    async def watch(
        self,
        read_status: Callable[[], Awaitable[ServiceStatus | None]],
        wanted: ExpectedState,
        clock: Clock,
        failure: str,
    ) -> ExecutorReport:
        """Poll a service after an action, and report whether the service reached the expected state.

        The state must hold for ``stays_s`` seconds before the timeout. The given callback returns
        the service's status. ``failure`` is the error of the action's command, or empty if the
        command succeeded.
        """
        began_s = clock.monotonic_ns() / 1e9
        run, since_s = None, began_s
        while True:
            status = await read_status()
            now_s = clock.monotonic_ns() / 1e9
            live = None if status is None else status.process_instance
            if not wanted.is_met_by(status, had_time=now_s - began_s >= self.failed_s):
                run = None
            elif live != run:
                run, since_s = live, now_s
            elif now_s - since_s >= self.stays_s:
                return ExecutorReport(OutcomeKind.DONE, live)
            if now_s - began_s > (self.failed_s if failure else self.timeout_s) + self.stays_s:
                break
            await asyncio.sleep(self.poll_every_s)
        if status is not None and live == wanted.before and status.alive == wanted.was_alive:
            return ExecutorReport(
                OutcomeKind.NOT_DONE, live, failure or "the old process instance is still running"
            )
        return ExecutorReport(
            OutcomeKind.UNKNOWN, live, failure or "no new process instance stayed up"
        )
