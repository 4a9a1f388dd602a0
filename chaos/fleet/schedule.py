"""Generates the schedule of customer requests from a seed. No I/O.

The load is open-loop: a slow shop does not reduce the request rate. Latency is measured from each
request's scheduled time, which avoids coordinated omission.
"""

import random
from collections.abc import Iterator

import msgspec

from chaos.fleet.shop.order import ITEM_COUNT, ShopOrder


class CustomerVisit(msgspec.Struct, frozen=True):
    """One customer's request."""

    after_s: float
    """The scheduled start time, in seconds after the first visit."""
    order: ShopOrder | None
    """The order to place, or None if the customer only browses."""
    item: int


def generate_visits(
    prefix: str, rate: float, checkout_permille: int, seed: int
) -> Iterator[CustomerVisit]:
    """Yield visits indefinitely at ``rate`` per second, with a jitter of half the interval."""
    chance = random.Random(f"{prefix}:{seed}")
    number = 0
    while True:
        after_s = (number + chance.random() / 2) / rate
        item = chance.randint(1, ITEM_COUNT)
        buys = chance.randrange(1000) < checkout_permille
        customer = f"{prefix}-{chance.randrange(1000)}"
        order = ShopOrder(f"{prefix}-{number}", item, customer) if buys else None
        yield CustomerVisit(after_s, order, item)
        number += 1


def probe_visit(number: int) -> CustomerVisit:
    """Return the SLO probe's request with the given sequence number.

    There are five requests per second: four place an order and one only browses.
    """
    item = 1 + number % ITEM_COUNT
    order = None if number % 5 == 2 else ShopOrder(f"probe-{number}", item, f"probe-{number % 10}")
    return CustomerVisit(number / 5, order, item)
