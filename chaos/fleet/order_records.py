"""Reads the customers' order logs and the database directly, bypassing services and proxies.

The logs are read first, so every order that they list as acknowledged must already be confirmed in
the database.
"""

from pathlib import Path
from typing import TYPE_CHECKING

from chaos.fleet.order_integrity import OrderIntegrity, parse_order_log

if TYPE_CHECKING:
    from chaos.fleet.stores import ShopPostgres

MAX_LOG_BYTES = 256 << 20

COUNTS = """
select
    (select count(*) from orders where state = 'confirmed') as confirmed,
    (select count(*) from orders where state = 'pending') as pending,
    (select count(*) from reservations) as reserved,
    (select count(*) from charges) as charged,
    (select $1::bigint - sum(stock) from items) as taken,
    (select count(*) from orders o where state = 'confirmed' and not exists
        (select 1 from reservations r where r.order_id = o.id and r.item = o.item)) as unreserved
"""
CONFIRMED = "select id from orders where state = 'confirmed'"


def customer_logs(fleet: Path) -> tuple[Path, ...]:
    """Return the paths of all customers' order logs."""
    return tuple(fleet / f"orders-{name}.log" for name in ("load", "crowd", "probe"))


async def check_order_integrity(
    fleet: Path, postgres: ShopPostgres, initial_stock: int
) -> OrderIntegrity:
    """Compare the customers' order logs with the database.

    Raises:
        OSError: The database is unreachable.
    """
    lines: list[bytes] = []
    for path in customer_logs(fleet):
        if path.exists():
            with path.open("rb") as file:
                lines += file.read(MAX_LOG_BYTES).split(b"\n")
    acknowledged, wondering = parse_order_log(lines)
    connection = await postgres.connect()
    try:
        async with connection.transaction(isolation="repeatable_read", readonly=True):
            counts = await connection.fetchrow(COUNTS, initial_stock)
            confirmed = {row["id"] for row in await connection.fetch(CONFIRMED)}
    finally:
        connection.terminate()
    return OrderIntegrity(
        orders_acknowledged=len(acknowledged),
        orders_lost=len(acknowledged - confirmed),
        orders_unsettled=len(wondering),
        orders_confirmed=counts["confirmed"],
        orders_pending=counts["pending"],
        reserved=counts["reserved"],
        charged=counts["charged"],
        stock_taken=int(counts["taken"]),
        unreserved=counts["unreserved"],
    )
