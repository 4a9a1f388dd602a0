"""The encoding of a service's inventory as the answer to a query. No I/O."""

import msgspec

from engine.observe.changes.inventory import MAX_ITEMS, Inventory, Item
from engine.stream.queries import Diagnostics, QueryFailed


def as_answer(inventory: Inventory) -> Diagnostics:
    """Return the answer to an ``InventoryQuery``."""
    lines = tuple(msgspec.json.encode(it).decode() for it in inventory.items)
    return Diagnostics(lines, () if inventory.is_complete else ("There are further items.",))


def from_answer(answer: Diagnostics) -> Inventory:
    """Decode the answer to an ``InventoryQuery``.

    Raises:
        QueryFailed: The answer is invalid.
    """
    try:
        items = tuple(msgspec.json.decode(it, type=Item) for it in answer.lines[:MAX_ITEMS])
    except msgspec.DecodeError:
        raise QueryFailed("the answer cannot be read; check that the releases match") from None
    return Inventory(items, not answer.missing and len(items) == len(answer.lines))
