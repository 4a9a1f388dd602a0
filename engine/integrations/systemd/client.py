"""Listens to systemd's signals, so that ``systemctl`` runs only when a unit may have changed.

The signals come through the message bus. On systemd's private socket, a stopped reader would hold up
the signals of the whole machine. The messages are only searched for the paths of units, so the
states still come from ``systemctl show``. Without a bus, a unit may have changed only if systemd's
own process has run, which the kernel's count of its context switches shows.
"""

import asyncio
import re
import struct
from collections.abc import AsyncGenerator, Callable, Collection
from contextlib import asynccontextmanager
from typing import NamedTuple

from engine.observe.host import identity
from engine.observe.host.processes import status_numbers
from engine.observe.host.procfs import read_process_stat
from engine.observe.platforms.event_stream import IDLE_POLL_INTERVAL_S, POLL_INTERVAL_S, EventStream

HANDSHAKE_TIMEOUT_S, MAX_REPLY_BYTES = 10.0, 1 << 16
MAX_AUTH_REPLY_BYTES, MAX_SIGNAL_BYTES = 1_024, 1 << 20
MAX_UNCHANGED_S = 30.0
"""The states are read at least this often, in case a change was missed."""
SETTLE_S, SETTLE_TRIES = 0.005, 10
"""How long to wait until systemd has closed the connection of ``systemctl``."""
_STATUS_TEXT = b"StatusText\0\x01s\0"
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

    def __init__(
        self,
        socket: str,
        units: Callable[[], Collection[str]],
        manager: Callable[[], Collection[int]] = tuple,
    ) -> None:
        """Listen at ``socket``, if there is one, for ``units``. ``manager`` returns systemd's processes."""
        super().__init__()
        self._has_watch = bool(socket)
        self._socket, self._units, self._manager = socket, units, manager
        self._rest = b""
        self._changed_s = 0.0
        self._signals: dict[tuple[str, bytes], _Signal] = {}
        """The last signal of each unit and interface."""
        self._with_new_text = set[str]()
        """The units whose last signal with a status text has changed that text."""
        self._is_running = False
        self._current_until_s = 0.0
        self._switches: object = None

    async def run(self) -> None:
        """Follow the signals until cancelled."""
        self._is_running = True
        await super().run()

    @property
    def is_unchanged(self) -> bool:
        """Whether no unit can have changed since ``reading`` was last entered."""
        if asyncio.get_running_loop().time() >= self._current_until_s:
            return False
        return self._is_streaming() or (
            bool(self._switches) and self._switches == self._count_switches()
        )

    @asynccontextmanager
    async def reading(self) -> AsyncGenerator[None]:
        """Mark the time in which the caller reads the states of the units."""
        self._switches = None
        if self._is_running:
            self._current_until_s = asyncio.get_running_loop().time() + MAX_UNCHANGED_S
        yield
        if self._is_running and not self._is_streaming():
            for _ in range(SETTLE_TRIES):
                if all(it and it.state == "S" for it in map(read_process_stat, self._manager())):
                    self._switches = self._count_switches()
                    return
                await asyncio.sleep(SETTLE_S)

    def _count_switches(self) -> list[tuple[int, int]]:
        name = "voluntary_ctxt_switches"
        return [(pid, it) for pid in self._manager() for it in status_numbers(pid, name)]

    def demand_fresh_state(self) -> None:
        """Make the next poll ask systemd."""
        self._current_until_s = 0.0

    async def _listen(self) -> None:
        reader, writer = await asyncio.open_unix_connection(self._socket)
        self._rest, self._signals = b"", {}
        try:
            user = str(identity.own_uid()).encode().hex()
            writer.write(f"\0AUTH EXTERNAL {user}\r\n".encode())
            async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
                is_accepted = (await reader.read(MAX_AUTH_REPLY_BYTES)).startswith(b"OK ")
                is_subscribed = is_accepted and await _subscribe(reader, writer)
            if is_subscribed:
                self.trigger()  # A unit may have changed while nothing listened.
                await self._follow(reader)
        except EOFError:
            return
        finally:
            writer.transport.abort()

    def _is_change(self, chunk: bytes) -> bool:
        data, at, is_change = self._rest + chunk, 0, False
        while len(data) - at >= 16:
            byte_order = "<" if data[at : at + 1] == b"l" else ">"
            body, _, fields = struct.unpack_from(f"{byte_order}III", data, at + 4)
            if body + fields > MAX_SIGNAL_BYTES:
                raise EOFError
            body_at = at + 16 + fields + -fields % 8
            if body_at + body > len(data):
                break
            if path := _CHANGED.search(data, at, body_at):
                name = _ESCAPED.sub(lambda it: bytes([int(it[1], 16)]), path[1])
                if (unit := name.decode(errors="replace")) in self._units():
                    is_change |= self._changes(
                        unit, _parse(data[body_at : body_at + body], byte_order)
                    )
            at = body_at + body
        self._rest = data[at:]
        return is_change

    def _changes(self, unit: str, signal: _Signal) -> bool:
        """Check whether a signal is more than the result of a new status text.

        Servers such as PHP-FPM and Apache put their request counts into that text every few seconds.
        """
        before = self._signals.get((unit, signal.interface))
        self._signals[unit, signal.interface] = signal
        if signal.text is not None:
            self._with_new_text.discard(unit)
            self._with_new_text.update([unit] if before and before.text != signal.text else ())
        return not (before and before.others == signal.others and unit in self._with_new_text)

    def _quiet_interval_s(self) -> float:
        # The journal and a unit's processes follow a change later, and without a signal.
        quiet_s = asyncio.get_running_loop().time() - self._changed_s
        return min(IDLE_POLL_INTERVAL_S, max(POLL_INTERVAL_S, quiet_s / 2))

    def trigger(self) -> None:
        """Make the next poll due, and start the back-off again."""
        self._changed_s = asyncio.get_running_loop().time()
        self.demand_fresh_state()
        super().trigger()


class _Signal(NamedTuple):
    """The body of one ``PropertiesChanged`` signal."""

    interface: bytes
    text: bytes | None
    """The value of ``StatusText``, if the interface has that property."""
    others: bytes
    """All other properties, still encoded."""


def _parse(body: bytes, byte_order: str) -> _Signal:
    """Split a signal's body. Each property starts at a multiple of eight bytes."""
    interface = body[4:].partition(b"\0")[0]
    first = 4 + len(interface) + 1
    first += -first % 4 + 4  # The length of the array depends on the text.
    start = body.find(_STATUS_TEXT) - 4
    if start < first or start + 24 > len(body):
        return _Signal(interface, None, body)
    end = start + 24 + struct.unpack_from(f"{byte_order}I", body, start + 20)[0] + 1
    return _Signal(interface, body[start + 24 : end], body[first:start] + body[end + -end % 8 :])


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
