"""Network faults on a link ("toxics"), with Toxiproxy's names and semantics. No I/O.

Given the incoming bytes and the time, this module computes when to deliver which bytes and when to
end the connection.
"""

import random
from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType

import msgspec

MAX_TOXICS = 64
"""Maximum number of toxics on one link."""
MAX_ATTRIBUTE_VALUE = 1 << 40
ORDERING_GAP_S = 1e-6
SLICES_PER_SECOND = 10
"""A bandwidth-limited link delivers data in slices instead of all at the end."""


class ToxicDirection(StrEnum):
    """The direction of traffic on a link."""

    UPSTREAM = "upstream"
    """From the caller to the callee."""
    DOWNSTREAM = "downstream"


class ConnectionEnd(StrEnum):
    """How a connection ends."""

    CLOSE = "close"
    RESET = "reset"


KINDS: Mapping[str, Mapping[str, int]] = MappingProxyType(
    {
        "latency": {"latency": 0, "jitter": 0},
        "bandwidth": {"rate": 0},
        "slow_close": {"delay": 0},
        "timeout": {"timeout": 0},
        "reset_peer": {"timeout": 0},
        "slicer": {"average_size": 0, "size_variation": 0, "delay": 0},
        "limit_data": {"bytes": 0},
        # Replaces the status of HTTP responses. Not in Toxiproxy, which does not parse HTTP.
        "http_status": {"status": 500},
    }
)
"""The attributes of each toxic type, with their defaults."""


class InvalidToxic(ValueError):
    """A toxic's definition is invalid. The message gives the reason."""


class Toxic(msgspec.Struct, frozen=True):
    """One network fault in one direction of a link."""

    type: str
    name: str = ""
    stream: ToxicDirection = ToxicDirection.DOWNSTREAM
    toxicity: float = 1.0
    """The fraction of connections that the toxic affects."""
    attributes: dict[str, int] = {}

    def checked(self) -> Toxic:
        """Validate the toxic and return a copy with the default name and attributes filled in.

        Raises:
            InvalidToxic: The type or an attribute is unknown, or a value is out of range.
        """
        known = KINDS.get(self.type)
        if known is None:
            raise InvalidToxic(f"unknown toxic type {self.type!r}; use one of: {', '.join(KINDS)}")
        unknown = sorted(set(self.attributes) - set(known))
        if unknown:
            raise InvalidToxic(
                f"{self.type} has no attribute {unknown[0]!r}, only {', '.join(known)}"
            )
        if not all(0 <= value <= MAX_ATTRIBUTE_VALUE for value in self.attributes.values()):
            raise InvalidToxic(f"an attribute must be an integer from 0 to {MAX_ATTRIBUTE_VALUE}")
        if not 0 <= self.toxicity <= 1:
            raise InvalidToxic("toxicity must be between 0 and 1")
        name = self.name or f"{self.type}_{self.stream}"
        attributes = {**known, **self.attributes}
        if self.type == "http_status" and not 200 <= attributes["status"] <= 599:
            raise InvalidToxic("status must be between 200 and 599")
        return msgspec.structs.replace(self, name=name, attributes=attributes)


Toxics = Mapping[ToxicDirection, dict[str, Toxic]]
"""The toxics on a link, by direction and name."""


def no_toxics() -> Toxics:
    """Return an empty collection of network faults ("toxics") for each direction of a link."""
    return {stream: {} for stream in ToxicDirection}


class ScheduledDelivery(msgspec.Struct, frozen=True):
    """Data to deliver on a connection, or the end of the connection, at a given time."""

    at_s: float
    data: bytes = b""
    end: ConnectionEnd | None = None


class ToxicPipeline:
    """Applies network faults ("toxics") to the data in one direction of one connection."""

    def __init__(self, chance: random.Random) -> None:
        """Store the random generator that decides which network faults apply and draws their jitter."""
        self._chance = chance
        self._concerned: dict[str, bool] = {}
        self._passed = 0
        self.last_s = 0.0
        """Delivery time of the last scheduled data."""
        self.lost = False
        """Whether bytes were dropped, which makes the rest of the stream unusable."""

    def concerning(self, toxics: Mapping[str, Toxic]) -> list[Toxic]:
        """Return those of the given network faults that affect this connection.

        Each fault is selected once, at random, with its ``toxicity`` as the probability.
        """
        for name in set(self._concerned) - set(toxics):
            del self._concerned[name]
        for name, toxic in toxics.items():
            if name not in self._concerned:
                self._concerned[name] = self._chance.random() < toxic.toxicity
        return [toxic for name, toxic in toxics.items() if self._concerned[name]]

    def began(self, toxics: Mapping[str, Toxic], now_s: float) -> list[ScheduledDelivery]:
        """Return when the link's timeout and reset faults will end this connection.

        Call this when the connection opens and when the link's faults change.
        """
        return [
            ScheduledDelivery(
                now_s + toxic.attributes["timeout"] / 1_000, end=_END_AFTER[toxic.type]
            )
            for toxic in self.concerning(toxics)
            if toxic.type == "reset_peer"
            or (toxic.type == "timeout" and toxic.attributes["timeout"])
        ]

    def take(
        self, data: bytes, toxics: Mapping[str, Toxic], now_s: float
    ) -> list[ScheduledDelivery]:
        """Apply the network faults to ``data``, received at ``now_s``, and return when to deliver each part.

        The result is empty if the data is dropped.
        """
        pieces = [ScheduledDelivery(now_s, data)]
        for toxic in self.concerning(toxics):
            pieces = self._through(toxic, pieces)
        due: list[ScheduledDelivery] = []
        for piece in pieces:
            # Keep the delivery times strictly increasing so that bytes stay in order. Timers that
            # are due at the same time may fire in any order.
            self.last_s = max(self.last_s + ORDERING_GAP_S, piece.at_s)
            due.append(msgspec.structs.replace(piece, at_s=self.last_s))
        return due

    def closing_s(self, toxics: Mapping[str, Toxic]) -> float:
        """Return the seconds by which ``slow_close`` faults delay closing this connection."""
        found = [it for it in self.concerning(toxics) if it.type == "slow_close"]
        return sum(toxic.attributes["delay"] for toxic in found) / 1_000

    def _through(self, toxic: Toxic, pieces: list[ScheduledDelivery]) -> list[ScheduledDelivery]:
        has = toxic.attributes
        match toxic.type:
            case "latency":
                delay_ms = has["latency"] + self._chance.uniform(-1, 1) * has["jitter"]
                return [_delayed(piece, max(0.0, delay_ms) / 1_000) for piece in pieces]
            case "bandwidth":
                return self._slowly(pieces, has["rate"] * 1_000)
            case "slicer":
                return self._sliced(pieces, has)
            case "timeout" | "reset_peer":
                self.lost = True
                return []
            case "limit_data":
                return self._limited(pieces, has["bytes"])
            case "http_status":
                return [_with_status(piece, has["status"]) for piece in pieces]
            case _:
                return pieces

    def _slowly(
        self, pieces: list[ScheduledDelivery], bytes_a_second: int
    ) -> list[ScheduledDelivery]:
        if not bytes_a_second:
            self.lost = True
            return []
        size = max(1, bytes_a_second // SLICES_PER_SECOND)
        slow: list[ScheduledDelivery] = []
        free_s = self.last_s
        for piece in pieces:
            for part in _chunks(piece.data, size):
                free_s = max(free_s, piece.at_s) + len(part) / bytes_a_second
                slow.append(ScheduledDelivery(free_s, part))
        return slow

    def _sliced(
        self, pieces: list[ScheduledDelivery], has: Mapping[str, int]
    ) -> list[ScheduledDelivery]:
        sliced: list[ScheduledDelivery] = []
        for piece in pieces:
            left, after_s = piece.data, 0.0
            while left:
                vary = self._chance.randint(-has["size_variation"], has["size_variation"])
                size = max(1, (has["average_size"] or len(left)) + vary)
                sliced.append(ScheduledDelivery(piece.at_s + after_s, left[:size]))
                left = left[size:]
                after_s += has["delay"] / 1_000_000
        return sliced

    def _limited(self, pieces: list[ScheduledDelivery], max_bytes: int) -> list[ScheduledDelivery]:
        passed: list[ScheduledDelivery] = []
        for piece in pieces:
            allowed = piece.data[: max(0, max_bytes - self._passed)]
            self._passed += len(allowed)
            passed.append(ScheduledDelivery(piece.at_s, allowed))
            if self._passed >= max_bytes:
                return [*passed, ScheduledDelivery(piece.at_s, end=ConnectionEnd.CLOSE)]
        return passed


_END_AFTER = MappingProxyType({"timeout": ConnectionEnd.CLOSE, "reset_peer": ConnectionEnd.RESET})


def _delayed(piece: ScheduledDelivery, seconds: float) -> ScheduledDelivery:
    return msgspec.structs.replace(piece, at_s=piece.at_s + seconds)


def _chunks(data: bytes, size: int) -> list[bytes]:
    return [data[start : start + size] for start in range(0, len(data), size)]


def _with_status(piece: ScheduledDelivery, status: int) -> ScheduledDelivery:
    """Replace the HTTP status code if the data starts a response. Return other data unchanged."""
    if not piece.data.startswith(b"HTTP/1."):
        return piece
    line, end, rest = piece.data.partition(b"\r\n")
    version = line.split(b" ", 1)[0]
    return ScheduledDelivery(piece.at_s, b"%s %d Failed%s%s" % (version, status, end, rest))
