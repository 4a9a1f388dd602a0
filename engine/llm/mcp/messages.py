"""JSON-RPC 2.0 messages as used by MCP: one message or one batch per line. No I/O."""

from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json

MAX_BYTES = 4 << 20
"""Maximum size of one message."""
MAX_VALUES = 100_000
"""Maximum number of JSON values in one message.

A list of 100 tools with schemas has about 20,000.
"""
VERSIONS = ("2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05")
"""Protocol revisions that start with a handshake, newest first.

The later revision is in ``engine.llm.mcp.stateless``.
"""
MAX_BATCH_SIZE = 100
"""Maximum number of messages in one batch."""
PARSE_ERROR, INVALID_REQUEST, NO_SUCH_METHOD, INVALID_PARAMS = -32700, -32600, -32601, -32602
RESOURCE_NOT_FOUND = -32002


Id = int | str | msgspec.UnsetType | None


class JsonRpcError(msgspec.Struct, frozen=True, omit_defaults=True):
    """The error object of a JSON-RPC response."""

    code: int
    message: str
    data: Any = None


class JsonRpcMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """A JSON-RPC request, notification or response."""

    jsonrpc: str = ""
    id: Id = msgspec.UNSET
    """The request id.

    It is absent in a notification, and null in the response to an unparsable request.
    """
    method: str = ""
    params: dict[str, Any] = {}
    result: dict[str, Any] | None = None
    error: JsonRpcError | None = None


def request(number: int, method: str, params: dict[str, Any]) -> JsonRpcMessage:
    """Build a JSON-RPC request with the given id."""
    return JsonRpcMessage("2.0", number, method, params)


def notification(method: str) -> JsonRpcMessage:
    """Build a JSON-RPC notification, which gets no response."""
    return JsonRpcMessage("2.0", method=method)


def success_response(to: Id, result: dict[str, Any]) -> JsonRpcMessage:
    """Build a successful JSON-RPC response to the request with the given id."""
    return JsonRpcMessage("2.0", to, result=result)


def error_response(to: Id, code: int, message: str, data: object = None) -> JsonRpcMessage:
    """Build a JSON-RPC error response to the request with the given id."""
    return JsonRpcMessage("2.0", to, error=JsonRpcError(code, message, data))


def read(line: bytes) -> JsonRpcMessage:
    """Parse ``line`` as a single JSON-RPC message.

    Raises:
        Malformed: The line is not a valid message.
    """
    return _message(_parsed(line))


def read_all(line: bytes) -> list[JsonRpcMessage]:
    """Parse ``line`` as one message or as a batch, which revision 2025-03-26 allows.

    Raises:
        Malformed: The line has no valid message, or too many messages.
    """
    return [_message(it) for it in _parts(line)]


def read_server_messages(line: bytes) -> list[JsonRpcMessage]:
    """Parse a server's messages, skipping invalid notifications so that no response is lost."""
    return [_message(it) for it in _parts(line) if not _is_notification(it) or _is_message(it)]


def _parts(line: bytes) -> list[object]:
    found = _parsed(line)
    if not isinstance(found, list):
        return [found]
    if not 0 < len(found) <= MAX_BATCH_SIZE:
        raise Malformed(f"a batch must have 1 to {MAX_BATCH_SIZE} messages, not {len(found)}")
    return found


def _parsed(line: bytes) -> object:
    if len(line) > MAX_BYTES:
        raise Malformed(f"a message is larger than {MAX_BYTES >> 20} MiB")
    try:
        return bounded_json.read(line, object, MAX_VALUES)
    except Malformed as error:
        raise Malformed(f"not a JSON-RPC message: {error}") from None


def _message(found: object) -> JsonRpcMessage:
    """Convert parsed JSON to a message, treating null and empty lists as absent fields.

    Many servers send null for absent fields, although JSON-RPC allows it only for ids. PHP servers
    send an empty list for an empty object.
    """
    if isinstance(found, dict):
        found = {key: it for key, it in found.items() if key == "id" or it not in (None, [])}
    try:
        return msgspec.convert(found, JsonRpcMessage)
    except msgspec.ValidationError as error:
        raise Malformed(f"not a JSON-RPC message: {error}") from None


def _is_notification(found: object) -> bool:
    return isinstance(found, dict) and bool(found.get("method")) and "id" not in found


def _is_message(found: object) -> bool:
    try:
        return bool(_message(found))
    except Malformed:
        return False


def encode_line(message: JsonRpcMessage) -> bytes:
    """Encode ``message`` as one line of JSON."""
    return msgspec.json.encode(message) + b"\n"


def too_long_error() -> Malformed:
    """Return the error for a server response that exceeds the size limit."""
    return Malformed(f"the server's response is larger than {MAX_BYTES >> 20} MiB")
