"""Health checks of the public endpoints: the Lambda function, the HTTP API and the WebSocket API."""

import http.client
import json
import socket
import uuid
from typing import Any
from urllib.parse import urlsplit

import websockets.exceptions
import websockets.sync.client

from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed, DeployCheckObservation
from infra.localaws.auth import TOKEN_HEADER

RESPONSE_TIMEOUT_S = 8.0
MAX_BODY_BYTES = 1 << 16


def lambda_invocation(sight: DeployCheckContext) -> DeployCheckObservation:
    """Invoke the health function directly, bypassing API Gateway."""
    name = sight.names.health_function
    answer = sight.cloud.client("lambda").invoke(FunctionName=name, Payload=b"{}")
    payload = answer["Payload"].read(MAX_BODY_BYTES)
    if answer.get("FunctionError"):
        raise DeployCheckFailed(
            f"{name}: {answer['FunctionError']}: {payload[:120].decode(errors='replace')}"
        )
    reply = _json_object(payload, name)
    return DeployCheckObservation(
        f"{name}: {_check_health_response(reply.get('statusCode'), reply.get('body'), sight)}"
    )


def http_health(sight: DeployCheckContext) -> DeployCheckObservation:
    """Request the HTTP health endpoint and check that it reports the deployed build."""
    status, body = get_health(sight)
    return DeployCheckObservation(_check_health_response(status, body, sight))


def websocket_round_trip(sight: DeployCheckContext) -> DeployCheckObservation:
    """Connect with the UI clients' token and check that a ping's ID is echoed back."""
    url = sight.output("WebSocketUrl")
    secret = sight.cloud.client("secretsmanager").get_secret_value(
        SecretId=sight.output("ScreensSecretName")
    )["SecretString"]
    word = str(uuid.uuid4())
    headers = {"Authorization": f"Bearer {secret}"}
    here = _emulator_address(sight)
    try:
        if here is not None:
            host = f"{sight.output('WebSocketApiId')}.execute-api.localhost:{here[1]}"
            sock = socket.create_connection(here, RESPONSE_TIMEOUT_S)
            connection = websockets.sync.client.connect(
                f"ws://{host}{urlsplit(url).path}",
                sock=sock,
                additional_headers={**headers, **_emulator_headers(sight)},
                open_timeout=RESPONSE_TIMEOUT_S,
                proxy=None,
            )
        else:
            connection = websockets.sync.client.connect(
                url, additional_headers=headers, open_timeout=RESPONSE_TIMEOUT_S
            )
        with connection:
            connection.send(json.dumps({"ask": "ping", "id": word}))
            reply = _json_object(connection.recv(RESPONSE_TIMEOUT_S), "the WebSocket")
    except (websockets.exceptions.WebSocketException, TimeoutError) as error:
        raise DeployCheckFailed(f"{urlsplit(url).path}: {error}") from None
    if reply.get("answer") != "pong" or reply.get("id") != word:
        raise DeployCheckFailed(f"sent ping {word[:8]}, but received {str(reply)[:120]}")
    _require_same_build(reply.get("build"), sight)
    return DeployCheckObservation(f"ping {word[:8]} was echoed by build {reply.get('build')}")


def get_health(sight: DeployCheckContext) -> tuple[int, bytes]:
    """Return the status and body of the HTTP health endpoint.

    Raises:
        DeployCheckFailed: The response is not valid HTTP.
    """
    url = urlsplit(sight.output("HealthUrl"))
    here = _emulator_address(sight)
    if here is not None:
        # The emulator selects the API by the Host header, and that name is not in DNS.
        connection: http.client.HTTPConnection = http.client.HTTPConnection(
            *here, timeout=RESPONSE_TIMEOUT_S
        )
        name = f"{sight.output('HttpApiId')}.execute-api.localhost:{here[1]}"
        headers = {"Host": name, **_emulator_headers(sight)}
    else:
        connection = http.client.HTTPSConnection(
            url.hostname or "", url.port, timeout=RESPONSE_TIMEOUT_S
        )
        headers = {"Host": url.netloc}
    try:
        connection.request("GET", url.path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read(MAX_BODY_BYTES)
    except http.client.HTTPException as error:
        raise DeployCheckFailed(f"{url.path}: no HTTP: {error!r}") from None
    finally:
        connection.close()


def _emulator_address(sight: DeployCheckContext) -> tuple[str, int] | None:
    """Return the emulator's host and port, or None on AWS."""
    if not sight.environment.emulated:
        return None
    parts = urlsplit(sight.cloud.client("cloudformation").meta.endpoint_url)
    return parts.hostname or "127.0.0.1", parts.port or 80


def _emulator_headers(sight: DeployCheckContext) -> dict[str, str]:
    """Return the token header that the emulator requires, even on endpoints that are public on AWS."""
    credentials = sight.cloud.session.get_credentials()
    return {} if credentials is None else {TOKEN_HEADER: credentials.token or ""}


def _check_health_response(status: object, body: object, sight: DeployCheckContext) -> str:
    """Summarise a healthy response from the health endpoint, or raise ``DeployCheckFailed`` with the problem."""
    health_report = _json_object(body, "the health endpoint")
    if status != 200:
        checks = health_report.get("checks")
        bad = [
            f"{name}: {check.get('evidence')}"
            for name, check in (checks.items() if isinstance(checks, dict) else ())
            if isinstance(check, dict) and not check.get("ok")
        ]
        raise DeployCheckFailed(
            f"HTTP {status}, {health_report.get('status')}: {'; '.join(bad) or 'no reason'}"
        )
    _require_same_build(health_report.get("build"), sight)
    return f"200, build {health_report.get('build')}"


def _require_same_build(build: object, sight: DeployCheckContext) -> None:
    if build != sight.build:
        raise DeployCheckFailed(f"build {build} responded, but {sight.build} was deployed")


def _json_object(text: object, who: str) -> dict[str, Any]:
    """Parse ``text`` as a JSON object, or raise ``DeployCheckFailed``."""
    try:
        found = json.loads(text) if isinstance(text, str | bytes) else None
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        raise DeployCheckFailed(f"{who} did not return a JSON object")
    return found
