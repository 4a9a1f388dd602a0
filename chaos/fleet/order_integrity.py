"""Checks that the responses customers received match the database. No I/O.

Each customer's log lists the orders that it placed and the responses that it received.
"""

from collections.abc import Iterable

import msgspec


class OrderLogEntry(msgspec.Struct, frozen=True):
    """One line of a customer's order log."""

    order: str
    status: str = msgspec.field(name="told")
    """The order's status: ``asked``, ``acknowledged``, ``declined`` or ``given-up``."""


class OrderIntegrity(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Counts of the shop's orders, reservations and charges, used to detect lost or inconsistent data.

    They come from a single database snapshot.
    """

    orders_acknowledged: int
    orders_lost: int
    """Orders acknowledged to a customer but not confirmed in the database. Must always be 0."""
    orders_unsettled: int
    """Orders whose outcome the customer does not know yet."""
    orders_confirmed: int
    orders_pending: int
    reserved: int
    charged: int
    stock_taken: int
    unreserved: int
    """Orders confirmed without a reservation of their item. Must always be 0."""

    @property
    def sound(self) -> bool:
        """Whether no acknowledged order is lost and the stock reservations are consistent.

        This must hold at all times, including under load and faults.
        """
        return (
            self.orders_lost == 0
            and self.unreserved == 0
            and self.reserved == self.stock_taken
            and self.orders_confirmed <= self.reserved
        )

    @property
    def in_flight(self) -> int:
        """Number of orders whose outcome is still unknown to the customer or to the shop."""
        return self.orders_unsettled + self.orders_pending

    @property
    def quiet(self) -> bool:
        """Whether the outcome of every order is known to both the customer and the shop."""
        return self.in_flight == 0

    @property
    def equal(self) -> bool:
        """Whether the shop's records agree: one reservation, stock item and charge per acknowledged order.

        The counts of acknowledged and confirmed orders must match too. This must hold once no order
        is pending.
        """
        counts = {self.orders_acknowledged, self.orders_confirmed, self.reserved}
        return self.sound and len(counts | {self.stock_taken, self.charged}) == 1


_decoder = msgspec.json.Decoder(OrderLogEntry)


def parse_order_log(lines: Iterable[bytes]) -> tuple[set[str], set[str]]:
    """Return the IDs of the acknowledged orders and of the orders with no known outcome. No I/O."""
    acknowledged: set[str] = set()
    wondering: set[str] = set()
    for line in lines:
        try:
            note = _decoder.decode(line)
        except msgspec.DecodeError, UnicodeDecodeError:
            continue
        if note.status == "asked":
            wondering.add(note.order)
        else:
            wondering.discard(note.order)
        if note.status == "acknowledged":
            acknowledged.add(note.order)
    return acknowledged, wondering
