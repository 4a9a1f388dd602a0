"""The messages with which a node fetches and answers queries, and asks its own. No I/O.

They travel over the node's TLS connection to the engine, because every node can read the bus.
"""

import zlib
from typing import Annotated, Any, cast

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.operator_requests import MAX_REQUEST_AGE_MS, node_key
from engine.core.codec import Malformed, decode, encode
from engine.core.redacted_fields import redact_fields
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AuthorId, Digest, Signed
from engine.stream.queries import (
    Diagnostics,
    HopQuery,
    InventoryQuery,
    LogPage,
    LogQuery,
    QueryFailed,
    RequestsQuery,
    SessionsQuery,
    SnapshotQuery,
)
from engine.stream.wire import MAX_COMMAND_BYTES

POLL_S = 20.0
"""How long the engine holds a poll for which it has no query."""
MAX_PENDING = 8
"""Maximum number of unanswered queries for each node."""
MAX_PACKED_BYTES = MAX_COMMAND_BYTES - 2_048
MAX_UNPACKED_BYTES = 1 << 19

NodeQuery = LogQuery | SnapshotQuery | RequestsQuery | SessionsQuery | HopQuery | InventoryQuery


class _Header(msgspec.Struct, frozen=True, array_like=True):
    cluster: Digest
    author: AuthorId
    at_ms: int


class QueryPoll(_Header, frozen=True, tag="poll"):
    """Asks for a ``PollReply``, as soon as that has news for the node."""

    received: Annotated[tuple[str, ...], msgspec.Meta(max_length=8 * MAX_PENDING)] = ()
    """The ids of the queries that the node already has."""
    is_suspected: bool = False
    """Whether the last reply named any suspects."""


class QueryResult(_Header, frozen=True, tag="result"):
    """A node's answer to a query."""

    id: str
    packed: bytes = b""
    error: str = ""


class FleetStatusRequest(_Header, frozen=True, tag="status"):
    """Asks for the ``PrintedStatus`` of the fleet."""


class HopRequest(_Header, frozen=True, tag="hop"):
    """Asks for the ``Diagnostics`` of the next hop of a walk that has started on the node."""

    query: HopQuery


class PollReply(msgspec.Struct, frozen=True):
    """What the engine wants from a node."""

    queries: dict[str, msgspec.Raw] = {}
    """The new queries in JSON, by id."""
    suspects: tuple[str, ...] = ()
    """The node's services that an open incident concerns. The node walks while there are any."""


class PrintedStatus(msgspec.Struct, frozen=True):
    """The output of the ``status`` command."""

    exit_code: int
    lines: tuple[str, ...]
    data: dict[str, Any]


NodeMessage = QueryPoll | QueryResult | FleetStatusRequest | HopRequest


def sign_message(message: NodeMessage, signer: Signer) -> bytes:
    """Return ``message``, signed and encoded."""
    payload = encode(message)
    return encode(Signed(payload, signer.sign(Domain.NODE_QUERY, payload)))


def read_message(raw: bytes, genesis: Genesis, verifier: Verifier, now_ms: int) -> NodeMessage:
    """Decode a message that a node of this cluster has signed recently.

    Raises:
        Malformed: The message is invalid, not signed by a node, or expired.
    """
    signed = decode(raw, Signed)
    message = decode(signed.payload, cast("type[NodeMessage]", cast("Any", NodeMessage)))
    key = node_key(genesis, message.author) if message.cluster == genesis.cluster else None
    if key is None or not verifier.verify(key, Domain.NODE_QUERY, signed.payload, signed.signature):
        raise Malformed("the request is not signed by a node of this cluster")
    if abs(now_ms - message.at_ms) > MAX_REQUEST_AGE_MS:
        raise Malformed("the request has expired, or the node's clock is wrong")
    return message


def pack(result: LogPage | Diagnostics) -> bytes:
    """Compress an answer. Lines that do not fit into one message are left out, and the answer says so.

    Raises:
        QueryFailed: Even a single line does not fit.
    """
    result = redact_fields(result)
    while True:
        data = msgspec.json.encode(result)
        packed = zlib.compress(data)
        if len(packed) <= MAX_PACKED_BYTES and len(data) <= MAX_UNPACKED_BYTES:
            return packed
        if len(result.lines) < 2:
            raise QueryFailed("the answer is too large to send")
        cut = max(1, len(result.lines) // 4)
        if isinstance(result, LogPage):
            result = LogPage(result.lines[cut:], result.cursor, result.skipped + cut)
        else:
            missing = dict.fromkeys((*result.missing, "The last lines are too many to send."))
            result = Diagnostics(result.lines[:-cut], tuple(missing))


def unpack[Result: (LogPage, Diagnostics)](packed: bytes, kind: type[Result]) -> Result:
    """Decode what ``pack`` returned.

    Raises:
        QueryFailed: The data is invalid or too large.
    """
    try:
        data = zlib.decompressobj().decompress(packed, MAX_UNPACKED_BYTES)
        return msgspec.json.decode(data, type=kind)
    except zlib.error, ValueError, RecursionError:
        raise QueryFailed("the node's answer is invalid") from None
