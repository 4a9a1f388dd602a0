"""Parses copies of TCP packets. Root runs this in the confined worker, because anybody can send them."""

import re
import struct
from enum import IntEnum
from ipaddress import IPv6Address
from typing import Annotated

import msgspec

from engine.observe.checks.traffic.clients import MAX_AGENT_CHARS
from engine.observe.checks.traffic.log_fields import SWITCHING_PROTOCOLS, Request, host_of
from engine.observe.checks.traffic.routes import without_query
from engine.observe.checks.traffic.wire.socket_filter import ACK, FIN, RST, TLS_RECORD

MAX_BATCH_PACKETS = 1_000
MAX_HEADER_CHARS = 255

Packet = tuple[bytes, bytes, bool]
"""The bytes from the IP header on, the kernel's time stamp, and whether the packet was outgoing."""

_TCP_HEADER = struct.Struct("!HHIIBB")
_STAMP = struct.Struct("qq")
_REQUEST_LINE = re.compile(rb"([A-Z]{3,7}) ([!-~]+)(?: HTTP/1\.[01]\r?\n|\Z)")
"""A long target may exceed the copy of the packet."""
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] ([1-5]\d\d)")


class SegmentKind(IntEnum):
    """What a packet means for the exchange on its connection."""

    OTHER = 0
    REQUEST = 1
    RESPONSE = 2
    CLIENT_CLOSED = 3
    SERVER_CLOSED = 4
    NO_CONNECTION = 5
    """The server's kernel knows no such connection, so the request has reached no service."""
    REFUSED = 6
    CLIENT_RECORD = 7
    """The start of encrypted data."""
    SERVER_RECORD = 8


class Segment(msgspec.Struct, array_like=True, gc=False):
    """One TCP packet, without its payload."""

    kind: SegmentKind
    server: Annotated[bytes, msgspec.Meta(max_length=16)]
    """The packed IP address."""
    port: int
    client: Annotated[bytes, msgspec.Meta(max_length=18)]
    """The packed IP address and port."""
    number: int
    """The server's sequence number."""
    at_us: int
    status: Annotated[int, msgspec.Meta(ge=0, le=599)] = 0
    size: int = 0
    """The length of an interim response, or 0 if its end is not seen."""
    request: Request | None = None
    digest: int = 0
    """A hash of the request's head, which a proxy's retry shares."""


def parse_packets(
    packets: list[Packet],
) -> Annotated[list[Segment], msgspec.Meta(max_length=MAX_BATCH_PACKETS)]:
    """Return the segment in each packet that has whole headers."""
    return [segment for packet in packets if (segment := _segment(*packet)) is not None]


def _segment(data: bytes, stamp: bytes, is_outgoing: bool) -> Segment | None:
    if len(data) < 40:
        return None
    if data[0] >> 4 == 6:
        tcp, source, target, length = 40, data[8:24], data[24:40], 40 + (data[4] << 8 | data[5])
    else:
        tcp, source, target = (data[0] & 15) * 4, data[12:16], data[16:20]
        length = data[2] << 8 | data[3]
    if len(data) < tcp + _TCP_HEADER.size:
        return None
    from_port, to_port, sequence, acknowledged, offset, flags = _TCP_HEADER.unpack_from(data, tcp)
    seconds, microseconds = _STAMP.unpack(stamp)
    at_us, start, kind = seconds * 1_000_000 + microseconds, tcp + (offset >> 4) * 4, _OTHER
    if is_outgoing:
        client = target + data[tcp + 2 : tcp + 4]
        if line := _STATUS_LINE.match(data, start):
            status, size = _response(line, length)
            return Segment(_RESPONSE, source, from_port, client, sequence, at_us, status, size)
        if data.startswith(TLS_RECORD, start):
            kind = SegmentKind.SERVER_RECORD
        elif flags & RST and flags & ACK and not sequence:  # RFC 9293, 3.10.7.1
            kind = SegmentKind.REFUSED
        elif flags & (FIN | RST) and length <= start:
            kind = SegmentKind.SERVER_CLOSED if flags & ACK else SegmentKind.NO_CONNECTION
        return Segment(kind, source, from_port, client, sequence, at_us)
    client = source + data[tcp : tcp + 2]
    if line := _REQUEST_LINE.match(data, start):
        head = data[line.end() - 2 :].partition(b"\r\n\r\n")[0]
        request, digest = _request(line, head, source), hash((line[0], head))
        return Segment(
            _REQUEST, target, to_port, client, acknowledged, at_us, 0, 0, request, digest
        )
    if data.startswith(TLS_RECORD, start):
        kind = SegmentKind.CLIENT_RECORD
    elif flags & (FIN | RST):
        kind = SegmentKind.CLIENT_CLOSED
    return Segment(kind, target, to_port, client, acknowledged, at_us)


_OTHER, _REQUEST, _RESPONSE = SegmentKind.OTHER, SegmentKind.REQUEST, SegmentKind.RESPONSE


def address_of(packed: bytes) -> str:
    """Return the text of an IP address, or "" if ``packed`` is none."""
    if len(packed) == 4:
        return f"{packed[0]}.{packed[1]}.{packed[2]}.{packed[3]}"
    return str(IPv6Address(packed)) if len(packed) == 16 else ""


def is_final(status: int) -> bool:
    """Check whether no further response follows one with ``status``."""
    return status >= 200 or status == SWITCHING_PROTOCOLS


def _response(line: re.Match[bytes], packet_bytes: int) -> tuple[int, int]:
    """Return the last status in a packet, and ``Segment.size``."""
    data, start = line.string, line.start()
    while not is_final(status := int(line[1])):
        end = data.find(b"\r\n\r\n", line.end()) + 4
        if end < 4 or (following := _STATUS_LINE.match(data, end)) is None:
            return status, end - start if end == packet_bytes else 0
        line = following
    return status, 0


def _request(line: re.Match[bytes], headers: bytes, source: bytes) -> Request:
    """Return the request, with the headers that identify its site, a monitor and its client."""
    head = headers.decode("latin-1").lower()
    return Request(
        line[1].decode(),
        without_query(line[2].decode()),
        0,
        address_of(source),
        _header(head, "\nuser-agent:")[:MAX_AGENT_CHARS],
        forwarded_for=_header(head, "\nx-forwarded-for:")[-MAX_HEADER_CHARS:],
        host=host_of(_header(head, "\nhost:")[:MAX_HEADER_CHARS]),
    )


def _header(head: str, start: str) -> str:
    """Return the last such header, because a proxy adds its own after the client's."""
    _, found, rest = head.rpartition(start)
    return rest.partition("\n")[0].strip() if found else ""
