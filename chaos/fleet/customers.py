"""A simulated customer: sends requests, records responses and retries orders with no known outcome."""

import asyncio
import os
import random
import sys
from collections import deque
from pathlib import Path

import msgspec
from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector

from chaos.fleet.calls import REQUEST_ID
from chaos.fleet.order_integrity import OrderLogEntry
from chaos.fleet.schedule import CustomerVisit
from chaos.fleet.shop.order import ShopOrder
from chaos.fleet.wiring import LOOPBACK, Wiring

TIMEOUT_S = 3.0
MAX_CONNECTIONS = 128
SETTLE_EVERY_S = 0.5
MAX_SETTLE_BATCH = 20
"""Maximum retry batch, which gives at most 40 retries per second during normal traffic."""
IDLE_SETTLE_INTERVAL_S = 0.05
"""Retry interval when there is no other traffic to delay.

It settles a minute's orders in a few seconds.
"""
SLOW_S = 0.2
"""A retry batch that takes longer than this noticeably delays other customers."""
MAX_TRIES = 240
"""An order that is still unsettled after this many attempts is abandoned and counted."""
MAX_UNSETTLED_ORDERS = 10_000


def next_batch_size(at_once: int, failed: int, took_s: float) -> int:
    """Return how many orders to retry at once, given the last batch's size, failures and duration.

    The size is one while the shop fails, grows while it responds quickly and shrinks when it is
    slow. Retries must neither prolong an outage nor cause a new one.
    """
    if failed:
        return 1
    return max(1, at_once // 2) if took_s > SLOW_S else min(2 * at_once, MAX_SETTLE_BATCH)


class _GatewayResponse(msgspec.Struct):
    state: str = ""


_decoder = msgspec.json.Decoder(_GatewayResponse)


class Customer:
    """A simulated shop customer that browses, places orders and logs each order's outcome."""

    def __init__(self, wiring: Wiring, notes: Path, seed: int) -> None:
        """Prepare to send requests to the shop's gateway and to log each order to a file."""
        self._base = f"http://{LOOPBACK}:{wiring.link('customers', 'gateway')}"
        self._chance = random.Random(f"request ids:{seed}")
        self._session = ClientSession(
            timeout=ClientTimeout(total=TIMEOUT_S),
            connector=TCPConnector(limit=MAX_CONNECTIONS, keepalive_timeout=30),
        )
        self._notes = os.open(notes, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._unsure: deque[tuple[ShopOrder, int]] = deque()
        self.given_up = 0

    @property
    def unsure(self) -> int:
        """Number of orders whose outcome is still unknown."""
        return len(self._unsure)

    async def visit(self, visit: CustomerVisit) -> bool:
        """Browse an item or place an order, and return whether the request succeeded.

        An order whose outcome is unknown is retried later.
        """
        if visit.order is None:
            return await self._ask("GET", f"/browse/{visit.item}", None) == (200, "")
        self._note(visit.order, "asked")
        settled, good = await self._check_out(visit.order)
        if not settled:
            self._unsure.append((visit.order, 1))
            if len(self._unsure) > MAX_UNSETTLED_ORDERS:
                self._give_up(*self._unsure.popleft())
        return good

    async def settle(self, presence: TrafficSwitch | None = None) -> None:
        """Retry the orders whose outcome is unknown, until cancelled.

        A retry reuses the order's ID. Retries are faster once regular traffic has stopped.
        """
        loop = asyncio.get_running_loop()
        at_once, interval_s = 1, SETTLE_EVERY_S
        while True:
            await asyncio.sleep(interval_s)
            batch = [self._unsure.popleft() for _ in range(min(at_once, len(self._unsure)))]
            if not batch:
                continue
            began_s = loop.time()
            answers = await asyncio.gather(*(self._check_out(order) for order, _ in batch))
            failed = 0
            for (order, tries), (settled, _) in zip(batch, answers, strict=True):
                if settled:
                    continue
                failed += 1
                if tries >= MAX_TRIES:
                    self._give_up(order, tries)
                else:
                    self._unsure.append((order, tries + 1))
            nobody_waits = presence is not None and not presence.here
            at_once = next_batch_size(
                at_once, failed, 0.0 if nobody_waits else loop.time() - began_s
            )
            interval_s = IDLE_SETTLE_INTERVAL_S if nobody_waits and not failed else SETTLE_EVERY_S

    async def _check_out(self, order: ShopOrder) -> tuple[bool, bool]:
        """Send the order. Return whether its outcome is now known and whether it was confirmed."""
        status, state = await self._ask("POST", "/checkout", msgspec.json.encode(order))
        if status == 200 and state == "confirmed":
            self._note(order, "acknowledged")
            return True, True
        if status == 409:
            self._note(order, "declined")
            return True, False
        return False, False

    async def _ask(self, method: str, target: str, body: bytes | None) -> tuple[int, str]:
        """Send a request and return its HTTP status and order state.

        The status is 0 without a response.
        """
        headers = {REQUEST_ID: f"{self._chance.getrandbits(64):016x}"}
        url = self._base + target
        try:
            async with self._session.request(method, url, data=body, headers=headers) as answer:
                content = await answer.read()
                return answer.status, _decoder.decode(content).state
        except ClientError, OSError, msgspec.DecodeError:
            return 0, ""

    def _give_up(self, order: ShopOrder, _: int) -> None:
        self.given_up += 1
        self._note(order, "given-up")

    def _note(self, order: ShopOrder, outcome: str) -> None:
        # Written to the OS without fsync, like the shop's own commits, so it survives a process
        # kill.
        os.write(self._notes, msgspec.json.encode(OrderLogEntry(order.order, outcome)) + b"\n")

    async def close(self) -> None:
        """Close the HTTP session and the order log."""
        await self._session.close()
        os.close(self._notes)


class TrafficSwitch:
    """On/off switch for customer traffic, controlled by lines on stdin. It also detects when stdin closes."""

    def __init__(self) -> None:
        """Start with traffic switched off."""
        self.here = False
        self.over = asyncio.Event()
        asyncio.get_running_loop().add_reader(sys.stdin.fileno(), self._readable)

    def _readable(self) -> None:
        data = os.read(sys.stdin.fileno(), 4_096)
        if not data:
            asyncio.get_running_loop().remove_reader(sys.stdin.fileno())
            self.over.set()
        for word in data.split():
            self.here = word == b"come"
