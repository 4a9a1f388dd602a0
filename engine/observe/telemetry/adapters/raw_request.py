"""A raw ingest request and its parsing. No I/O.

A request stays compressed and unparsed until it is needed. It can therefore be copied to every
agent, and each agent parses and validates it independently.
"""

import zlib

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_json import JsonLimitExceeded
from engine.observe.telemetry.adapters import alertmanager, otlp
from engine.observe.telemetry.records import Batch, LogRecord
from engine.observe.telemetry.service_names import ServiceNames

MAX_BODY_BYTES = 4 << 20
"""Maximum size of a request body before decompression."""
MAX_UNPACKED_BYTES = 16 << 20
"""Maximum size of a request body after decompression. Protects against compression bombs."""
USUAL_PARTS = 256
"""Allowance of parts per record (see ``otlp.max_parts_in``). A span with 30 attributes has 160."""
USUAL_BYTES = 8_192
PARTS_PER_RECORD = 32
"""Number of extra parts that take as long to parse as one record."""
GZIP_WINDOW = 16 + zlib.MAX_WBITS
ALERTS = "/alertmanager"
SIGNALS = {f"/v1/{signal}": signal for signal in otlp.OtlpSignal}
PATHS = (*SIGNALS, ALERTS)
"""The URL paths of the ingest endpoint."""
WINDOWS = {"identity": 0, "gzip": GZIP_WINDOW, "deflate": zlib.MAX_WBITS}
"""The ``zlib`` window setting for each Content-Encoding. 0 means uncompressed."""


class IngestRejection(Exception):
    """An ingest request was rejected. Carries the HTTP status and a message for the sender."""

    def __init__(self, status: int, why: str, *, is_overload: bool = False) -> None:
        super().__init__(why)
        self.status = status
        self.why = why
        self.is_overload = is_overload


class RawIngestRequest(msgspec.Struct, frozen=True, array_like=True):
    """An OTLP or Alertmanager HTTP request as it was received, before decompression and parsing."""

    path: str
    json: bool
    """Whether the body is JSON instead of protobuf."""
    encoding: str
    """The Content-Encoding, a key of ``WINDOWS``."""
    body: bytes
    """The body as it was received."""

    @property
    def is_alert(self) -> bool:
        """Whether the request contains alerts, which must never be dropped."""
        return self.path == ALERTS


def read(sent: RawIngestRequest, names: ServiceNames | None) -> Batch:
    """Parse an OTLP or Alertmanager request into telemetry records.

    If the monitored services' names are given, alerts and logs of other services are rejected.

    Raises:
        IngestRejection: The request is corrupt, too large or invalid.
    """
    window = WINDOWS[sent.encoding]
    body = decompress_body(sent.body, window) if window else sent.body
    try:
        if sent.is_alert:
            return alertmanager.read(body, names)
        signal = SIGNALS[sent.path]
        batch = _without_unknown_logs(otlp.read(signal, body, json=sent.json, names=names), names)
    except JsonLimitExceeded as error:
        raise IngestRejection(413, str(error)) from None
    except Malformed as error:
        raise IngestRejection(400, str(error)) from None
    parts = otlp.max_parts_in(signal, body, json=sent.json)
    return msgspec.structs.replace(batch, weight=_weight(len(batch.records), parts, len(body)))


def _weight(records: int, parts: int, size: int) -> int:
    """Estimate the cost of parsing a request, as an equivalent number of typical records."""
    more_parts = max(0, parts - USUAL_PARTS * records) // PARTS_PER_RECORD
    more_bytes = max(0, size - USUAL_BYTES * records) // USUAL_BYTES
    return records + more_parts + more_bytes


def decompress_body(packed: bytes, window: int) -> bytes:
    """Decompress a request body.

    Raises:
        IngestRejection: The result exceeds ``MAX_UNPACKED_BYTES``, or the body is corrupt or uses
            another encoding.
    """
    unpacker = zlib.decompressobj(window)
    try:
        body = unpacker.decompress(packed, MAX_UNPACKED_BYTES + 1)
    except zlib.error:
        raise IngestRejection(400, "the body does not match its Content-Encoding") from None
    if len(body) > MAX_UNPACKED_BYTES:
        raise IngestRejection(
            413, f"the decompressed body exceeds {MAX_UNPACKED_BYTES} bytes; send smaller batches"
        )
    if not unpacker.eof:
        raise IngestRejection(400, "the compressed body is truncated")
    return body


def _without_unknown_logs(batch: Batch, names: ServiceNames | None) -> Batch:
    """Return ``batch`` without the log lines of services that are not in the manifest.

    Their metrics and spans are kept, because these describe calls to the fleet.
    """
    if names is None:
        return batch
    unknown_service_records = [
        record
        for record in batch.records
        if isinstance(record, LogRecord) and names.match(record.service) is None
    ]
    if not unknown_service_records:
        return batch
    why = (
        f"log lines are from {unknown_service_records[0].service!r}, which is not a monitored service; the "
        f"monitored services are {names}"
    )
    kept = tuple(
        record
        for record in batch.records
        if not isinstance(record, LogRecord) or names.match(record.service) is not None
    )
    rejected = batch.rejected + len(unknown_service_records)
    return Batch(
        kept,
        rejected,
        batch.why or why,
        unknown_service_records=tuple(unknown_service_records),
        warning=batch.warning,
    )
