"""Heartbeats for an external dead man's switch, which pages people if they stop."""

import asyncio
from collections.abc import Callable

import aiohttp
import structlog

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.secrets import Secrets

HEARTBEAT_INTERVAL_S = 60.0

log = structlog.get_logger()


class Heartbeat:
    """Sender of periodic heartbeat requests while the swarm is healthy."""

    def __init__(self, secrets: Secrets, session: aiohttp.ClientSession) -> None:
        """Send heartbeats to the URL in the secret ``heartbeat-url``."""
        self._secrets = secrets
        self._session = session
        self.why = ""
        """The reason why the last heartbeat failed, or empty if it succeeded."""

    async def run(self, is_healthy: Callable[[], bool]) -> None:
        """Send a heartbeat every minute while the given health check passes, until cancelled."""
        while True:
            if is_healthy():
                await self.beat()
            await asyncio.sleep(HEARTBEAT_INTERVAL_S)

    async def beat(self) -> None:
        """Send one heartbeat.

        A failure is only logged, since the dead man's switch will detect it.
        """
        try:
            url = self._secrets.need("heartbeat-url")
            answer = await send_http_request(self._session, "GET", url, status_only=True)
            self.why = "" if answer.status < 400 else f"HTTP status {answer.status}"
        except (DeliveryError, Malformed) as error:
            self.why = str(error)
        if self.why:
            log.warning("heartbeat_failed", why=self.why)
