"""Base class for receiving people's responses from a chat, with automatic reconnection."""

import asyncio
import random

import aiohttp
import structlog

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.http import parse_retry_after

MAX_BACKOFF_S = 90.0
"""Maximum delay before reconnecting. The chat services allow at most 1,000 connections a day."""
MIN_CONNECTION_S = 60.0
"""A connection that ends sooner than this counts as a failure, unless the service asked to reconnect."""
MIN_RECONNECT_GAP_S = 1.5
"""Minimum time between two connections. Slack allows an app about 50 per minute."""

log = structlog.get_logger()


class ChatResponseListener:
    """Reconnecting listener for one chat service. Subclasses implement ``listen``."""

    name = ""

    def __init__(self) -> None:
        """Start with no error."""
        self.why = ""
        """The reason why responses cannot be received, or empty if they can."""

    async def listen(self) -> None:
        """Open one connection to the chat service, and receive acknowledgements and notes on it.

        Returning normally makes the caller reconnect at once.

        Raises:
            DeliveryError: The service rejected the connection or did not respond.
            Malformed: A token is missing, or the service sent an invalid response.
        """
        raise NotImplementedError

    async def run(self) -> None:
        """Receive responses until cancelled, reconnecting with backoff after failures."""
        failures, now = 0, asyncio.get_running_loop().time
        while True:
            began, again_s = now(), 0.0
            try:
                await self.listen()
                failures = 0
            except (DeliveryError, Malformed) as error:
                again_s = error.again_s if isinstance(error, DeliveryError) else 0.0
                self.why = str(error)
            except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
                # The library's error message contains the full URL.
                self.why = f"the connection was lost ({type(error).__name__})"
                if isinstance(error, aiohttp.WSServerHandshakeError) and error.headers:
                    again_s = parse_retry_after(error.headers.get("Retry-After", ""))
            except (LookupError, TypeError, AttributeError) as error:
                # This happens, for example, when a captive portal responds instead of the service.
                self.why = f"{self.name} sent an invalid response ({type(error).__name__})"
            if self.why:
                failures = 1 if now() - began >= MIN_CONNECTION_S else failures + 1
                log.warning("responses_unreadable", channel=self.name, why=self.why)
                backoff_s = min(MAX_BACKOFF_S, 2.0 ** min(failures, 10))
                # Add jitter, because other clients may have been rejected at the same time.
                await asyncio.sleep(max(again_s, backoff_s * (1 + random.random()) / 2))
            else:
                await asyncio.sleep(max(0.0, began + MIN_RECONNECT_GAP_S - now()))
