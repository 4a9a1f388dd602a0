"""Reads API Gateway events and builds responses.

Events are untrusted input, so each value is checked before it is used.
"""

import base64
import json
from collections.abc import Mapping
from typing import Any

ApiGatewayEvent = Mapping[str, Any]
"""An API Gateway event as JSON, in payload format 2.0."""


def header_value(event: ApiGatewayEvent, name: str) -> str:
    """Return the value of the header with the lower-case ``name``, or ``""``.

    Matching ignores case.
    """
    headers = event.get("headers")
    if not isinstance(headers, Mapping):
        return ""
    return next((str(value) for key, value in headers.items() if str(key).lower() == name), "")


def body_of(event: ApiGatewayEvent, limit: int) -> bytes | None:
    """Return the request body, or None if it is missing, invalid or longer than ``limit`` bytes."""
    text = event.get("body")
    if not isinstance(text, str) or len(text) > 2 * limit + 4:
        return None
    if event.get("isBase64Encoded") is True:
        try:
            content = base64.b64decode(text, validate=True)
        except ValueError:
            return None
    else:
        content = text.encode()
    return content if len(content) <= limit else None


def json_response(status: int, body: Mapping[str, object]) -> dict[str, object]:
    """Return a JSON response that must not be cached."""
    return {
        "statusCode": status,
        "headers": {"content-type": "application/json", "cache-control": "no-store"},
        "body": json.dumps(body, separators=(",", ":")),
    }
