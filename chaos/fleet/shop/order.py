"""Parses the orders and item numbers in requests to the shop."""

import re

import msgspec
from aiohttp import web

ITEM_COUNT = 500
"""Number of items in the shop. They are numbered from 1."""
NAME = re.compile(r"[a-z0-9-]{1,40}\Z")


class ShopOrder(msgspec.Struct, frozen=True):
    """A customer's order. ``order`` is the order ID, which the customer chooses."""

    order: str
    item: int
    customer: str = ""
    price: int = 0


_decoder = msgspec.json.Decoder(ShopOrder)


def parse_order(body: bytes) -> ShopOrder:
    """Parse the order in a request body. Respond with 400 if it is invalid."""
    try:
        order = _decoder.decode(body)
    except msgspec.DecodeError as error:
        raise web.HTTPBadRequest(text=f"no order: {error}") from None
    if not NAME.match(order.order) or not 0 < order.item < 1_000_000:
        raise web.HTTPBadRequest(text="no order: its id or item is out of range")
    if not 0 <= order.price < 1_000_000_000:
        raise web.HTTPBadRequest(text="no order: its price is out of range")
    return order


def parse_item(request: web.Request) -> int:
    """Parse the item number in a request's path. Respond with 404 if it is invalid."""
    text = request.match_info["item"]
    if not (text.isascii() and text.isdigit() and len(text) <= 6):
        raise web.HTTPNotFound
    return int(text)
