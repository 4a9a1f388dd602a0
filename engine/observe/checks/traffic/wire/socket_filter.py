"""The classic BPF program with which the kernel selects the packets of HTTP exchanges. No I/O.

It passes the start of a request, of a response or of a TLS record, and the end of a connection.

A request acknowledges the sequence number at which its response will start, and so does a client
that gives up. Sampling by a hash of that number keeps whole exchanges, and stays even if a proxy
sends all requests over a few connections.
"""

import struct
from collections.abc import Mapping
from typing import NamedTuple

REQUEST_BYTES = 2_048
"""The part of a request that is copied. Later headers are not seen."""
RESPONSE_BYTES = 128
"""Room for the longest headers of IP and TCP that are usual, and for the status."""
INTERIM_BYTES = 16_384
"""An interim response is copied whole, because the final one may follow in its packet."""
TLS_RECORD = b"\x17\x03\x03"
"""The start of application data in TLS 1.2 and 1.3."""
REQUEST_STARTS = (b"GET ", b"POST", b"PUT ", b"HEAD", b"DELE", b"PATC", b"OPTI")
MAX_PORTS = 256
FIN, RST, ACK = 0x01, 0x04, 0x10

# The operations of linux/filter.h. An indexed load reads at X plus its operand.
_LOAD, _LOAD_WORD, _LOAD_HALF, _LOAD_BYTE = 0x00, 0x20, 0x28, 0x30
_INDEXED_WORD, _INDEXED_HALF, _INDEXED_BYTE = 0x40, 0x48, 0x50
_LOAD_X, _LOAD_X_IP_LENGTH, _COPY_TO_X = 0x01, 0xB1, 0x07
_STORE, _STORE_X, _RECALL, _RECALL_X = 0x02, 0x03, 0x60, 0x61
_ADD_X, _MULTIPLY, _AND, _SHIFT_RIGHT = 0x0C, 0x24, 0x54, 0x74
_JUMP, _IF_EQUAL, _IF_ABOVE_X, _IF_ANY_BIT, _RETURN = 0x05, 0x15, 0x2D, 0x45, 0x06
_PROTOCOL, _PACKET_TYPE = 0xFFFFF000, 0xFFFFF004
_IPV4, _IPV6, _TCP, _TO_THIS_HOST, _OUTGOING = 0x0800, 0x86DD, 6, 0, 4
_NUMBER_CELL, _LIMIT_CELL, _TCP_CELL = range(3)
_GOLDEN_RATIO = 0x9E3779B1


class _Step(NamedTuple):
    operation: int
    operand: int = 0
    then: str = ""
    """The label to jump to. Without one, the next step follows."""
    otherwise: str = ""


def socket_filter(one_in_by_port: Mapping[int, int]) -> bytes:
    """Return a filter for the servers on the given ports, which passes one in so many exchanges.

    A request must arrive at the port and a response must leave it, so loopback packets pass once.
    """
    steps: list[_Step | str] = [
        _Step(_LOAD_WORD, _PROTOCOL),
        _Step(_IF_EQUAL, _IPV6, then="IPv6"),
        _Step(_IF_EQUAL, _IPV4, otherwise="other packet"),
        _Step(_LOAD_HALF, 6),
        _Step(_IF_ANY_BIT, 0x1FFF, then="other packet"),  # A later fragment has no TCP header.
        _Step(_LOAD_X_IP_LENGTH),
        _Step(_LOAD_BYTE, 9),
        _Step(_IF_EQUAL, _TCP, then="TCP", otherwise="other packet"),
        "IPv6",
        _Step(_LOAD_X, 40),
        _Step(_LOAD_BYTE, 6),
        _Step(_IF_EQUAL, _TCP, otherwise="other packet"),
        "TCP",
        _Step(_LOAD_WORD, _PACKET_TYPE),
        _Step(_IF_EQUAL, _OUTGOING, then="outgoing"),
        _Step(_IF_EQUAL, _TO_THIS_HOST, otherwise="other packet"),
        _Step(_INDEXED_WORD, 8),
        _Step(_STORE, _NUMBER_CELL),
        _Step(_INDEXED_HALF, 2),
        _Step(_JUMP, then="port"),
        "other packet",
        _Step(_RETURN, 0),
        "outgoing",
        _Step(_INDEXED_WORD, 4),
        _Step(_STORE, _NUMBER_CELL),
        _Step(_INDEXED_HALF, 0),
        "port",
    ]
    for port, one_in in one_in_by_port.items():
        steps += (
            _Step(_IF_EQUAL, port, otherwise=f"after {port}"),
            _Step(_LOAD, 2**32 // one_in - 1),
            _Step(_JUMP, then="sample"),
            f"after {port}",
        )
    steps += (
        _Step(_RETURN, 0),
        "sample",
        _Step(_STORE, _LIMIT_CELL),
        _Step(_STORE_X, _TCP_CELL),
        _Step(_RECALL, _NUMBER_CELL),
        _Step(_MULTIPLY, _GOLDEN_RATIO),
        _Step(_RECALL_X, _LIMIT_CELL),
        _Step(_IF_ABOVE_X, then="drop"),
        _Step(_RECALL_X, _TCP_CELL),
        _Step(_INDEXED_BYTE, 13),
        _Step(_IF_ANY_BIT, FIN | RST, then="response"),
        _Step(_INDEXED_BYTE, 12),
        _Step(_AND, 0xF0),
        _Step(_SHIFT_RIGHT, 2),
        _Step(_ADD_X),
        _Step(_COPY_TO_X),
        _Step(_INDEXED_WORD, 0),  # This drops a packet without a payload.
        _Step(_IF_EQUAL, int.from_bytes(b"HTTP"), then="status"),
        *(_Step(_IF_EQUAL, int.from_bytes(start), then="request") for start in REQUEST_STARTS),
        _Step(_SHIFT_RIGHT, 8),
        _Step(_IF_EQUAL, int.from_bytes(TLS_RECORD), then="response"),
        "drop",
        _Step(_RETURN, 0),
        "status",
        _Step(_INDEXED_HALF, len("HTTP/1.1 ")),
        _Step(_IF_EQUAL, int.from_bytes(b"10"), otherwise="response"),
        _Step(_RETURN, INTERIM_BYTES),
        "response",
        _Step(_RETURN, RESPONSE_BYTES),
        "request",
        _Step(_RETURN, REQUEST_BYTES),
    )
    return _assemble(steps)


def _assemble(steps_and_labels: list[_Step | str]) -> bytes:
    steps, positions = list[_Step](), dict[str, int]()
    for entry in steps_and_labels:
        if isinstance(entry, str):
            positions[entry] = len(steps)
        else:
            steps.append(entry)
    program = bytearray()
    for following, step in enumerate(steps, 1):
        then = positions[step.then] - following if step.then else 0
        otherwise = positions[step.otherwise] - following if step.otherwise else 0
        fields = (0, 0, then) if step.operation == _JUMP else (then, otherwise, step.operand)
        program += struct.pack("HBBI", step.operation, *fields)
    return bytes(program)
