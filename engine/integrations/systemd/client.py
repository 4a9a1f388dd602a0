"""Listens to systemd's signals, so that ``systemctl`` runs only when a unit may have changed.

The signals come through the message bus. On systemd's private socket, a stopped reader would hold up
the signals of the whole machine. The messages are only searched for the paths of units, so the
states still come from ``systemctl show``.
"""

import asyncio
import re
import struct
from collections.abc import Callable, Collection

from engine.host import identity
from engine.platforms.event_stream import IDLE_POLL_INTERVAL_S, POLL_INTERVAL_S, EventStream

HANDSHAKE_TIMEOUT_S, MAX_REPLY_BYTES = 10.0, 1 << 16
MAX_HEADER_BYTES = 1_024
"""Enough for the path of a unit, whose name has up to 255 characters, and the field behind it."""
_CHANGED = re.compile(
    rb"/org/freedesktop/systemd1/unit/(\w+)\0.{8,15}org\.freedesktop\.DBus\.Properties\0", re.DOTALL
)
"""The path and the interface of ``PropertiesChanged``. Other signals also result from ``systemctl show``."""
_BUS = ("org.freedesktop.DBus", "/org/freedesktop/DBus", "org.freedesktop.DBus")
_MANAGER = (
    "org.freedesktop.systemd1",
    "/org/freedesktop/systemd1",
    "org.freedesktop.systemd1.Manager",
)
_MATCH = "type='signal',sender='org.freedesktop.systemd1',member='PropertiesChanged'"
_RETURN, _ERROR, _NO_AUTO_START = 2, 3, 2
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
                is_subscribed = is_accepted and await _subscribe(reader, writer)
            if is_subscribed:
                self.trigger()  # A unit may have changed while nothing listened.
                await self._follow(reader)
        except EOFError:
            return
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


async def _subscribe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
    """Ask the bus and systemd for the signals, and return whether both have agreed."""
    calls = ((_BUS, "Hello", ""), (_MANAGER, "Subscribe", ""), (_BUS, "AddMatch", _MATCH))
    writer.write(b"BEGIN\r\n")
    for serial, call in enumerate(calls, start=1):
        writer.write(_method_call(serial, *call))
        while (kind := await _next_message(reader)) != _RETURN:
            if kind == _ERROR:
                return False
    return True


async def _next_message(reader: asyncio.StreamReader) -> int:
    """Skip one message, and return its type."""
    header = await reader.readexactly(16)
    body, _, fields = struct.unpack_from("<III" if header[:1] == b"l" else ">III", header, 4)
    if body + fields > MAX_REPLY_BYTES:
        return _ERROR
    await reader.readexactly(fields + -fields % 8 + body)
    return header[1]


def _method_call(serial: int, target: tuple[str, str, str], member: str, argument: str) -> bytes:
    """Encode a call with at most one text argument, as the D-Bus specification describes."""
    name, path, interface = target
    fields = b""
    for code, kind, text in (
        (1, b"o", path),
        (2, b"s", interface),
        (3, b"s", member),
        (6, b"s", name),
    ):
        fields = _padded(fields) + bytes((code, 1)) + kind + b"\0" + _string(text)
    if argument:
        fields = _padded(fields) + b"\x08\x01g\0\x01s\0"
    body = _string(argument) if argument else b""
    header = struct.pack("<cBBBIII", b"l", 1, _NO_AUTO_START, 1, len(body), serial, len(fields))
    return header + _padded(fields) + body


def _string(text: str) -> bytes:
    return struct.pack("<I", len(text)) + text.encode() + b"\0"


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % 8)
