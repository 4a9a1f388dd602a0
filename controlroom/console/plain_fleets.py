"""Plain-text status of several fleets, for pipes. Prints a line whenever a status changes."""

import asyncio
import sys
from collections.abc import Callable, Iterable, Iterator
from datetime import tzinfo

from controlroom.console.draw.text import clean, clock
from controlroom.shared.fleet_poller import FleetPoller
from controlroom.shared.fleets import URGENCY_LABELS, FleetRow, FleetUrgency

POLL_INTERVAL_S = 1.0


class FleetChangeFormatter:
    """Formatter that remembers each fleet's last status line and emits only changes."""

    def __init__(self, zone: tzinfo | None = None) -> None:
        self._zone = zone
        self._said: dict[str, str] = {}

    def lines(self, rows: Iterable[FleetRow], now_ms: int) -> Iterator[str]:
        """Yield a line for each fleet in ``rows`` whose status changed, worst first."""
        for row in rows:
            if row.standing is FleetUrgency.LOOKED_FOR:
                continue  # Still connecting; the status follows shortly.
            said = "  ".join(
                filter(None, (URGENCY_LABELS[row.standing], clean(row.what), clean(row.asked)))
            )
            if self._said.get(row.key) != said:
                self._said[row.key] = said
                yield f"{clock(now_ms, self._zone)}  {clean(row.name)}  {said}"


async def print_fleet_changes(
    watch: FleetPoller,
    unix_ms: Callable[[], int],
    write: Callable[[str], object] = sys.stdout.write,
) -> None:
    """Pass each status change to ``write`` until the task is cancelled."""
    told = FleetChangeFormatter()
    looking = asyncio.create_task(watch.run(), name="fleets")
    try:
        while not looking.done():
            for line in told.lines(watch.rows(), unix_ms()):
                write(line + "\n")
            sys.stdout.flush()
            await asyncio.wait({looking}, timeout=POLL_INTERVAL_S)
        looking.result()
    finally:
        looking.cancel()
        await asyncio.gather(looking, return_exceptions=True)
