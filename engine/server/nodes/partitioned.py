"""Restarts dead services on a node that cannot reach the swarm, if an operator has permitted that.

The restarts are reported to the swarm once it is reachable again.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec
import structlog

from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.clock import Clock
from engine.core.codec import Malformed, digest_of
from engine.core.interfaces import ActionKey, Executor, ExecutorReport
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.types import ActedWhilePartitioned, OutcomeKind, Repair, RestartService
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.remediation.actuator.actuator import Reporter, ResumingExecutor
from engine.server.nodes.permits import AgentContacts, permitted_restarts

POLL_INTERVAL_S = 1.0
MAX_BYTES = 1 << 20
MAX_STORED_ACTIONS = 1_000
"""Maximum number of past actions to store. A permit allows at most 100."""
MAX_REPORTED_ACTIONS = 16
"""Maximum number of actions per report. Older ones were already reported or no longer matter."""
log = structlog.get_logger()


class SerializedExecutor:
    """An executor that runs one action at a time on each service of a node.

    It is shared by fixes that the agents agreed on and restarts that the node makes alone while
    disconnected. If both target the same service, the second finds a different process instance and
    does nothing.
    """

    def __init__(self, executor: Executor) -> None:
        """Wrap ``executor``."""
        self._executor = executor
        self._busy: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    def set_freeze_check(self, is_frozen: Callable[[], bool]) -> None:
        """Resume no interrupted action during a freeze. See ``ResumingExecutor``."""
        if isinstance(self._executor, ResumingExecutor):
            self._executor.set_freeze_check(is_frozen)

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Perform the action after any running action on its service has finished."""
        async with self._busy[action.service]:
            return await self._executor.perform(key, action)

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Check the outcome of the action, without waiting for running actions."""
        return await self._executor.observe(key, action)


class PartitionedResponder:
    """A node's fallback while it cannot reach the swarm: restarts dead services, where permitted."""

    def __init__(
        self, file: Path, node: str, contacts: AgentContacts, executor: Executor, reporter: Reporter
    ) -> None:
        """Set up for the node ``node``. Its restarts are saved in ``file``, to be reported to the swarm later."""
        self._file = file
        self._node = node
        self._contacts = contacts
        self._executor = executor
        self._reporter = reporter
        self._gone: dict[str, int] = {}
        self._done = list(_read(file))
        self._untold = asyncio.Event()
        self.status = FleetStatus(())
        """The current state of the local services. The caller keeps it up to date."""
        self.is_dismissed = False
        """Whether the engine has reported that this node was removed from the swarm."""
        self.before_action: Callable[[str, Repair], Awaitable[None]] | None = None
        """Saves evidence before a restart. A partitioned node passes no incident."""
        if self._done:
            self._untold.set()

    async def run(
        self, clock: Clock, fleet: Callable[[], Manifest], is_frozen: Callable[[], bool]
    ) -> None:
        """Every second, restart dead services if this node is disconnected and has permission to.

        This runs until cancelled. ``fleet`` returns the current service list, which includes the permissions.
        """
        report_task = asyncio.create_task(self._report_restarts())
        try:
            while True:
                await asyncio.sleep(POLL_INTERVAL_S)
                now_ms = clock.unix_ms()
                alive = {it.name for it in self.status.services if it.alive}
                names = (str(it.name) for it in self.status.services if it.name not in alive)
                self._gone = {name: self._gone.get(name, now_ms) for name in names}
                if self.is_dismissed or is_frozen():
                    continue
                if self._contacts.is_cut_off(now_ms):
                    for action in permitted_restarts(
                        *(now_ms, fleet(), self._node, self.status, self._gone, self._done)
                    ):
                        if self.before_action is not None:
                            await self.before_action("", action)
                        if not is_frozen():
                            await self._act(action, now_ms)
        finally:
            report_task.cancel()
            await asyncio.wait([report_task])

    async def _act(self, action: RestartService, now_ms: int) -> None:
        key = ActionKey(digest_of("alone", action.service.encode(), str(now_ms).encode()), 0)
        log.warning(
            "acts_alone", service=action.service, why="the node is disconnected and has a permit"
        )
        record = ActedWhilePartitioned(action.service, tag_of(action), now_ms, OutcomeKind.UNKNOWN)
        # Record the action first, so that it counts against the permit even if this process dies.
        self._keep([*self._done, record])
        try:
            report = await self._executor.perform(key, action)
        except OSError as error:
            log.warning("executor_unreachable", why=str(error))
        else:
            self._keep([*self._done[:-1], msgspec.structs.replace(record, outcome=report.outcome)])
        # The last known service state may predate the restart.
        self._gone.pop(action.service, None)
        self._untold.set()

    def _keep(self, done: list[ActedWhilePartitioned]) -> None:
        self._done = done[-MAX_STORED_ACTIONS:]
        replace_file(self._file, msgspec.json.encode(self._done), mode=PRIVATE)

    async def _report_restarts(self) -> None:
        """Report the restarts made while disconnected, once the swarm is reachable. Repeats are ignored."""
        while True:
            await self._untold.wait()
            self._untold.clear()
            await self._reporter.submit(self._done[-MAX_REPORTED_ACTIONS:])


def _read(file: Path) -> Sequence[ActedWhilePartitioned]:
    try:
        return msgspec.json.decode(
            read_bounded_bytes(file, MAX_BYTES, "remove it"), type=tuple[ActedWhilePartitioned, ...]
        )
    except OSError, Malformed, msgspec.DecodeError:
        return ()
