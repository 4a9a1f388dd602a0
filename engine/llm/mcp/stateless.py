"""MCP revision 2026-07-28, which has no handshake. No I/O.

Each request carries the client's identity and the protocol revision.
"""

import base64
import re
from collections.abc import Generator, Iterator, Mapping
from typing import Any

from engine.core.codec import Malformed
from engine.llm.mcp.messages import JsonRpcMessage

REVISION = "2026-07-28"
PREFIX = "io.modelcontextprotocol/"
VERSION, CAPABILITIES = f"{PREFIX}protocolVersion", f"{PREFIX}clientCapabilities"
UNSUPPORTED = -32022
"""Error code for an unsupported protocol revision. The error data lists the supported ones."""
COMPLETE = "complete"
_HEADER_ANNOTATION = "x-mcp-header"
_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_PLAIN = re.compile(r"[!-~]([\t -~]*[!-~])?")
_ENCODED = re.compile(r"=\?base64\?.*\?=", re.DOTALL)


def request_metadata(client: Mapping[str, str]) -> dict[str, Any]:
    """Return the ``_meta`` object that ``client`` sends with every request."""
    return {VERSION: REVISION, f"{PREFIX}clientInfo": dict(client), CAPABILITIES: {}}


def headers_of(request: JsonRpcMessage, schema: Mapping[str, Any]) -> dict[str, str]:
    """Return the HTTP headers that stateless MCP requires for the given request.

    They repeat fields of the request, such as its method and tool name. ``schema`` is the input
    schema of the tool being called.
    """
    about = request.params.get("_meta", {})
    if VERSION not in about:
        return {}
    headers = {"MCP-Protocol-Version": about[VERSION], "Mcp-Method": request.method}
    if name := request.params.get("name", request.params.get("uri")):
        headers["Mcp-Name"] = _value(name)
    for header, path in header_parameters(schema).items():
        found: Any = request.params.get("arguments")
        for step in path:
            found = found.get(step) if isinstance(found, dict) else None
        if found is not None:
            headers[f"Mcp-Param-{header}"] = _value(found)
    return headers


def header_parameters(schema: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    """Return the tool arguments that must also be sent as HTTP headers, according to ``schema``.

    The result maps each header name to the argument's path of keys.

    Raises:
        Malformed: The schema has an invalid ``x-mcp-header`` annotation.
    """
    found: dict[str, tuple[str, ...]] = {}
    for path, part in _annotated_properties(schema, ()):
        name = part[_HEADER_ANNOTATION]
        if not isinstance(name, str) or not _TOKEN.fullmatch(name):
            raise Malformed(f"{_HEADER_ANNOTATION} is not a valid header name")
        if name.lower() in map(str.lower, found):
            raise Malformed(f"{_HEADER_ANNOTATION} {name} occurs twice")
        if part.get("type") not in ("string", "integer", "boolean"):
            raise Malformed(
                f"{_HEADER_ANNOTATION} {name} must be a string, an integer or a boolean"
            )
        found[name] = path
    if len(found) < sum(1 for _ in _all_annotations(schema)):
        raise Malformed(f"{_HEADER_ANNOTATION} is in an unsupported position in the schema")
    return found


def _annotated_properties(
    schema: Mapping[str, Any], path: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], Mapping[str, Any]]]:
    if path and _HEADER_ANNOTATION in schema:
        yield path, schema
    parts = schema.get("properties")
    for name, part in parts.items() if isinstance(parts, dict) else ():
        if isinstance(part, dict):
            yield from _annotated_properties(part, (*path, name))


def _all_annotations(value: object) -> Generator[None]:
    """Yield once for each ``x-mcp-header`` annotation at any depth of ``value``."""
    if isinstance(value, list):
        for it in value:
            yield from _all_annotations(it)
    elif isinstance(value, Mapping):
        for key, it in value.items():
            if key == _HEADER_ANNOTATION and not isinstance(it, dict):
                yield
            yield from _all_annotations(it)


def _value(it: object) -> str:
    text = str(it).lower() if isinstance(it, bool) else str(it)
    if _PLAIN.fullmatch(text) and not _ENCODED.fullmatch(text):
        return text
    return f"=?base64?{base64.b64encode(text.encode()).decode()}?="
