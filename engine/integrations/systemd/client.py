"""Listens to systemd's signals, so that ``systemctl`` runs only when a unit may have changed.

systemd sends all its D-Bus signals to each peer of its private socket, without a subscription. Only
root and the user of that systemd may connect. No method is called, and the messages are only
searched for the paths of units, so the states still come from ``systemctl show``.
"""

import asyncio
import re
from collections.abc import Callable, Collection

from engine.host import identity
from engine.platforms.event_stream import IDLE_POLL_INTERVAL_S, POLL_INTERVAL_S, EventStream

HANDSHAKE_TIMEOUT_S = 10.0
MAX_HEADER_BYTES = 1_024
"""Enough for the path of a unit, whose name has up to 255 characters, and the field behind it."""
_CHANGED = re.compile(
    rb"/org/freedesktop/systemd1/unit/(\w+)\0.{8,15}org\.freedesktop\.DBus\.Properties\0", re.DOTALL
)
"""The path and the interface of ``PropertiesChanged``. Other signals also result from ``systemctl show``."""
_ESCAPED = re.compile(rb"_([0-9a-f]{2})")


class UnitEvents(EventStream):
    """Triggers a poll when systemd reports a change of a unit. Between changes, polls back off."""

    def __init__(self, socket: str, units: Callable[[], Collection[str]]) -> None:
        """Listen at ``socket`` for the units that ``units`` returns."""
        super().__init__()
        self._has_watch = True
        self._socket, self._units = socket, units
        self._rest = b""
        self._changed_s = 0.0

    async def _hear(self) -> None:
        reader, writer = await asyncio.open_unix_connection(self._socket)
        try:
            user = str(identity.own_uid()).encode().hex()
            writer.write(f"\0AUTH EXTERNAL {user}\r\n".encode())
            async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
                is_accepted = (await reader.read(MAX_HEADER_BYTES)).startswith(b"OK ")
            if is_accepted:
                writer.write(b"BEGIN\r\n")
                self.trigger()  # A unit may have changed while nothing listened.
                await self._follow(reader)
        finally:
            writer.transport.abort()

    def _is_change(self, chunk: bytes) -> bool:
        *parts, rest = _CHANGED.split(self._rest + chunk)
        self._rest = rest[-MAX_HEADER_BYTES:]
        names = {_ESCAPED.sub(lambda it: bytes([int(it[1], 16)]), path) for path in parts[1::2]}
        return any(it.decode(errors="replace") in self._units() for it in names)

    def _quiet_interval_s(self) -> float:
        # The journal and a unit's processes follow a change later, and without a signal.
        quiet_s = asyncio.get_running_loop().time() - self._changed_s
        return min(IDLE_POLL_INTERVAL_S, max(POLL_INTERVAL_S, quiet_s / 2))

    def trigger(self) -> None:
        """Make the next poll due, and start the back-off again."""
        self._changed_s = asyncio.get_running_loop().time()
        super().trigger()
