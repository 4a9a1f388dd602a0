"""One request of a sender as it came, and what it holds (pure).

It is kept packed and unread until somebody wants to know: so it can be copied to every agent, and each
unpacks, decodes and judges it for itself.
"""

import zlib

import msgspec

from engine.bounded_json import TooMuch
from engine.codec import Malformed
from engine.telemetry.adapters import alertmanager, otlp
from engine.telemetry.records import Batch, LogRecord
from engine.telemetry.service_names import ServiceNames

MAX_BODY_BYTES = 4 << 20
"""Of a request, packed."""
MAX_UNPACKED_BYTES = 16 << 20
"""Of the same, unpacked: a small bomb stays a small bomb."""
USUAL_PARTS = 256
"""Of a record, as ``otlp.most_parts_in`` counts them: a span with thirty attributes has 160."""
USUAL_BYTES = 8_192
PARTS_A_RECORD = 32
"""Parts beyond the usual that take as long to read as a record."""
GZIP_WINDOW = 16 + zlib.MAX_WBITS
ALERTS = "/alertmanager"
SIGNALS = {f"/v1/{signal}": signal for signal in otlp.Signal}
PATHS = (*SIGNALS, ALERTS)
"""Where there are doors."""
WINDOWS = {"identity": 0, "gzip": GZIP_WINDOW, "deflate": zlib.MAX_WBITS}
"""How ``zlib`` unpacks what is packed so; 0 for not at all."""


class TurnedAway(Exception):
    """The request is refused, with a status of HTTP and one sentence for its sender."""

    def __init__(self, status: int, why: str) -> None:
        super().__init__(why)
        self.status = status
        self.why = why


class SentRequest(msgspec.Struct, frozen=True, array_like=True):
    """What somebody sent to one of the ``PATHS``."""

    path: str
    json: bool
    """Protobuf otherwise."""
    encoding: str
    """One of the ``WINDOWS``."""
    body: bytes
    """As it came."""

    @property
    def is_alert(self) -> bool:
        """Whether it tells of alerts, of which none may be lost."""
        return self.path == ALERTS


def read(sent: SentRequest, names: ServiceNames | None) -> Batch:
    """The records in ``sent``; with the ``names`` of a manifest, without what it does not name.

    Raises:
        TurnedAway: it is damaged, too large, or no such request.
    """
    window = WINDOWS[sent.encoding]
    body = unpacked(sent.body, window) if window else sent.body
    try:
        if sent.is_alert:
            return alertmanager.read(body, names)
        signal = SIGNALS[sent.path]
        batch = _known(otlp.read(signal, body, json=sent.json, names=names), names)
    except TooMuch as error:
        raise TurnedAway(413, str(error)) from None
    except Malformed as error:
        raise TurnedAway(400, str(error)) from None
    parts = otlp.most_parts_in(signal, body, json=sent.json)
    return msgspec.structs.replace(batch, weight=_weight(len(batch.records), parts, len(body)))


def _weight(records: int, parts: int, size: int) -> int:
    """How many usual records take as long to read as a request with so many records, parts and bytes."""
    more_parts = max(0, parts - USUAL_PARTS * records) // PARTS_A_RECORD
    more_bytes = max(0, size - USUAL_BYTES * records) // USUAL_BYTES
    return records + more_parts + more_bytes


def unpacked(packed: bytes, window: int) -> bytes:
    """``packed`` unpacked, at most ``MAX_UNPACKED_BYTES`` of it.

    Raises:
        TurnedAway: it is larger, damaged, or packed in another way.
    """
    unpacker = zlib.decompressobj(window)
    try:
        body = unpacker.decompress(packed, MAX_UNPACKED_BYTES + 1)
    except zlib.error:
        raise TurnedAway(400, "the body is not packed as its header says") from None
    if len(body) > MAX_UNPACKED_BYTES:
        raise TurnedAway(
            413, f"unpacks to more than {MAX_UNPACKED_BYTES} bytes; send smaller batches"
        )
    if not unpacker.eof:
        raise TurnedAway(400, "the packed body ends too early")
    return body


def _known(batch: Batch, names: ServiceNames | None) -> Batch:
    """``batch`` without the log lines of services that the manifest does not name.

    Metrics and spans of others stay: they tell of calls to the fleet.
    """
    if names is None:
        return batch
    strangers = [
        record
        for record in batch.records
        if isinstance(record, LogRecord) and names.match(record.service) is None
    ]
    if not strangers:
        return batch
    why = f"log lines of {strangers[0].service!r}, which is no service here; there are {names}"
    kept = tuple(
        record
        for record in batch.records
        if not isinstance(record, LogRecord) or names.match(record.service) is not None
    )
    rejected = batch.rejected + len(strangers)
    return Batch(
        kept, rejected, batch.why or why, strangers=tuple(strangers), warning=batch.warning
    )


__all__ = ["ALERTS", "PATHS", "SentRequest", "TurnedAway", "read", "unpacked"]
