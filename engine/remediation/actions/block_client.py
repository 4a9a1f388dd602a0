"""The handler that blocks a flooding client on the web ports for a limited time."""

import asyncio
from collections.abc import Callable, Collection

from engine.consensus.cluster.generic_actions import block_action, block_seconds
from engine.core.types import GenericAction
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.traffic.client_watch import ClientCount
from engine.observe.fleet.finding_refs import object_name
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.firewall import Firewall
from engine.remediation.actions.handler import ActionHandler

MAX_BLOCKS_PER_HOUR = 10
"""No block lasts longer than an hour, so this also limits the blocks at any one time."""
WATCH_S = 3.0
"""How long a blocked client must be silent. The access logs are read every second."""
_LIMIT_NAME = "block client"


class BlockClientHandler(ActionHandler[GenericAction]):
    """Blocks the client that this machine's own checks name. A plan has only the address's digest."""

    timeout_s = 60.0
    settle_s = 90.0
    """Accepted requests still appear in the log, in nginx by default for 60 s, and may look new."""

    def __init__(
        self,
        report: Callable[[], CheckReport | None],
        confirm: Callable[[ClientBlock], ClientBlock | str],
        firewall: Callable[[], Firewall],
        limit: ActionLog,
        count_logged: Callable[[str], ClientCount] | None = None,
    ) -> None:
        """Create the handler.

        ``confirm`` returns the block that the kernel's tables justify now, and ``count_logged`` the
        totals of an address in the access logs.
        """
        self._count_logged = count_logged
        self._report = report
        self._confirm = confirm
        self._firewall = firewall
        self._limit = limit

    async def dry_run(self, action: GenericAction) -> tuple[str, ...]:
        """Check the limit, that the client still floods, and that it may be blocked."""
        if action.is_undo:
            return ("remove the block of the client",)
        if self._limit.is_reached(_LIMIT_NAME, MAX_BLOCKS_PER_HOUR):
            raise ActionRefusedError(f"{MAX_BLOCKS_PER_HOUR} clients were blocked within an hour")
        block = self._reported(action)
        if (fresh := await asyncio.to_thread(self._confirm, block)) != block:
            why = fresh if isinstance(fresh, str) else "the web server's ports have changed"
            raise ActionRefusedError(f"the client is not blocked, because {why}")
        return (f"block {block.address} on the ports {block.ports} for {block_seconds(action)} s",)

    async def apply(self, action: GenericAction, context: ActionContext) -> str:
        """Add or remove the block."""
        firewall = self._firewall()
        try:
            if action.is_undo:
                context.begin()
                if address := await self._blocked_address(action):
                    await firewall.unblock(address)
            else:
                block = self._reported(action)
                context.begin()
                self._limit.record(_LIMIT_NAME, context.action_id)
                await firewall.block(block, block_seconds(action))
        except StateUnavailableError:
            return "the firewall rejected the change"  # The tool's message may have the address.
        return ""

    async def verify(self, action: GenericAction) -> str:
        """Check that the client no longer reaches the web server, or that an undo has removed the block."""
        address = await self._blocked_address(action)
        if action.is_undo:
            return "the client is still blocked" if address else ""
        if not (ports := (await self._firewall().blocked()).get(address)):
            return "the firewall does not list the block"
        connections, before = await asyncio.to_thread(self._activity, address, ports)
        await asyncio.sleep(WATCH_S)
        later_connections, after = await asyncio.to_thread(self._activity, address, ports)
        if later_connections - connections:
            return "the client still connects, so another firewall rule admits it"
        if before is None or after is None:
            return ""
        if after.readings <= before.readings:
            return "no access log was read, so the effect of the block is not checked"
        if after.requests > before.requests:
            return "the client's requests still arrive, for example through a CDN or over HTTP/3"
        return ""

    def _activity(
        self, address: str, ports: Collection[int]
    ) -> tuple[set[tuple[int, int]], ClientCount | None]:
        """Return the ports of the client's connections, also of closed ones, and its logged requests."""
        connections = {
            (it.local.port, it.remote.port)
            for it in read_tcp_sockets("self", strict=True)
            if it.local.port in ports and it.remote.host == address
        }
        return connections, self._count_logged(address) if self._count_logged else None

    def _reported(self, action: GenericAction) -> ClientBlock:
        report = self._report()
        for it in report.findings if report is not None else ():
            block = it.client_block if it.severity is FindingSeverity.CRITICAL else None
            if block and block_action(block, action.target.node, block_seconds(action)) == action:
                return block
        raise ActionRefusedError("the checks no longer show that this client floods the site")

    async def _blocked_address(self, action: GenericAction) -> str:
        target, blocked = action.target, await self._firewall().blocked()
        return next((it for it in blocked if object_name(target.kind, it) == target.name), "")
