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
        self._last_lines: dict[str, str] = {}

    def lines(self, rows: Iterable[FleetRow], now_ms: int) -> Iterator[str]:
        """Yield a line for each fleet in ``rows`` whose status changed, worst first."""
        for row in rows:
            if row.urgency is FleetUrgency.CONNECTING:
                continue  # Still connecting; the status follows shortly.
            line = "  ".join(
                filter(
                    None, (URGENCY_LABELS[row.urgency], clean(row.what), clean(row.action_needed))
                )
            )
            if self._last_lines.get(row.key) != line:
                self._last_lines[row.key] = line
                yield f"{clock(now_ms, self._zone)}  {clean(row.name)}  {line}"


async def print_fleet_changes(
    watch: FleetPoller,
    unix_ms: Callable[[], int],
    write: Callable[[str], object] = sys.stdout.write,
) -> None:
    """Pass each status change to ``write`` until the task is cancelled."""
    formatter = FleetChangeFormatter()
    watch_task = asyncio.create_task(watch.run(), name="fleets")
    try:
        while not watch_task.done():
            for line in formatter.lines(watch.rows(), unix_ms()):
                write(line + "\n")
            sys.stdout.flush()
            await asyncio.wait({watch_task}, timeout=POLL_INTERVAL_S)
        watch_task.result()
    finally:
        watch_task.cancel()
        await asyncio.gather(watch_task, return_exceptions=True)
