"""The WebSocket API, where a UI client connects with its token and queries the current state.

Connections are stored in the state table with a TTL, so they are removed even if the disconnect
event is lost.
"""

import json
import os
import time

from infra.functions.event import ApiGatewayEvent, header_value
from infra.functions.heartbeat import last_heartbeat_ms
from infra.functions.secret import is_valid_token

CONNECTION_TTL_S = 2 * 3600
"""API Gateway closes every connection after two hours."""
MAX_MESSAGE_LENGTH = 4096


def handler(event: ApiGatewayEvent, _context: object) -> dict[str, object]:
    """Handle a WebSocket connect, disconnect or message event."""
    request = event.get("requestContext", {})
    identity, route = str(request.get("connectionId", "")), str(request.get("routeKey", ""))
    match route:
        case "$connect":
            if not is_valid_token(header_value(event, "authorization")):
                return {
                    "statusCode": 401,
                    "body": "authorization: Bearer TOKEN is missing or wrong",
                }
            _store_connection(identity)
            return {"statusCode": 200, "body": ""}
        case "$disconnect":
            _delete_connection(identity)
            return {"statusCode": 200, "body": ""}
        case _:
            return {"statusCode": 200, "body": json.dumps(_handle_message(event.get("body")))}


def _handle_message(text: object) -> dict[str, object]:
    """Return the reply to ``{"ask": "ping", "id": …}`` or ``{"ask": "state", "id": …}``."""
    try:
        request = (
            json.loads(text) if isinstance(text, str) and len(text) <= MAX_MESSAGE_LENGTH else None
        )
    except ValueError, RecursionError:
        request = None
    if not isinstance(request, dict):
        return {"error": "a message must be a JSON object of at most 4096 characters"}
    known: dict[str, object] = {"id": request.get("id"), "build": os.environ["BUILD"]}
    match request.get("ask"):
        case "ping":
            return known | {"answer": "pong"}
        case "state":
            return known | {"answer": "state", "engine": _engine_heartbeat()}
        case _:
            return known | {"error": '"ask" must be "ping" or "state"'}


def _engine_heartbeat() -> dict[str, str] | None:
    """Return the engine's last heartbeat, or None if there is none."""
    at_ms = last_heartbeat_ms()
    return None if at_ms is None else {"at_ms": str(at_ms)}


def _store_connection(identity: str) -> None:
    import boto3

    boto3.client("dynamodb").put_item(
        TableName=os.environ["STATE_TABLE"],
        Item={
            "key": {"S": f"connection/{identity}"},
            "expires_at": {"N": str(int(time.time()) + CONNECTION_TTL_S)},
        },
    )


def _delete_connection(identity: str) -> None:
    import boto3

    boto3.client("dynamodb").delete_item(
        TableName=os.environ["STATE_TABLE"], Key={"key": {"S": f"connection/{identity}"}}
    )
