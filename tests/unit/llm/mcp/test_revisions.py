"""Each MCP revision follows its specification for handshakes, batches and resumable streams."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from engine.core.codec import Malformed
from engine.llm.mcp import stateless
from engine.llm.mcp.external_tools import call_configured_tools, list_server_tools
from engine.llm.mcp.messages import MAX_BATCH_SIZE
from engine.llm.mcp.settings import ExternalMcpServerConfig, ToolCallContext
from tests.unit.llm.mcp.test_messages import ask, server_of

CASE = ToolCallContext("shop/payments#7", "payments", "crash", "payments crash", 1_000, 62_000)
ABOUT = {
    "io.modelcontextprotocol/protocolVersion": "2026-07-28",
    "io.modelcontextprotocol/clientCapabilities": {},
}
NOWHERE = Path("/nowhere")


# --- our server -----------------------------------------------------------------------------------


def test_a_client_without_a_handshake_is_answered() -> None:
    server = server_of(NOWHERE)

    found = ask(server, "server/discover", _meta=ABOUT)["result"]
    listed = ask(server, "tools/list", _meta=ABOUT)["result"]

    assert found["supportedVersions"] == ["2026-07-28"]
    for it in (found, listed):
        assert (it["resultType"], it["ttlMs"], it["cacheScope"]) == ("complete", 0, "private")
        assert it["_meta"]["io.modelcontextprotocol/serverInfo"]["name"] == "incident-commander"
    assert "resultType" not in ask(server, "tools/list")["result"]


def test_an_unsupported_revision_is_rejected_with_the_supported_ones() -> None:
    about = {**ABOUT, "io.modelcontextprotocol/protocolVersion": "2031-01-01"}

    error = ask(server_of(NOWHERE), "tools/list", _meta=about)["error"]

    assert error["code"] == -32022
    assert error["data"]["requested"] == "2031-01-01"
    assert {"2026-07-28", "2025-11-25"} <= set(error["data"]["supported"])


def test_a_standalone_request_must_state_its_client_capabilities() -> None:
    about = {"io.modelcontextprotocol/protocolVersion": "2026-07-28"}

    for meta in ({}, about):
        assert ask(server_of(NOWHERE), "server/discover", _meta=meta)["error"]["code"] == -32602


def test_several_requests_in_a_list_are_answered_in_one() -> None:
    server = server_of(NOWHERE)
    notification = {"jsonrpc": "2.0", "method": "notifications/initialized"}
    pings = [{"jsonrpc": "2.0", "id": it, "method": "ping"} for it in (1, 2)]

    answers = msgspec.json.decode(server.answer(msgspec.json.encode([notification, *pings])))

    assert [it["id"] for it in answers] == [1, 2]
    assert server.answer(msgspec.json.encode([notification])) == b""
    for wrong in ([], pings * MAX_BATCH_SIZE):
        error = msgspec.json.decode(server.answer(msgspec.json.encode(wrong)))["error"]
        assert "a batch must have 1 to 100 messages" in error["message"]


# --- our client -----------------------------------------------------------------------------------


@asynccontextmanager
async def behind(
    answer: Callable[[web.BaseRequest], Awaitable[web.StreamResponse]],
) -> AsyncGenerator[ExternalMcpServerConfig]:
    async with RawTestServer(answer) as server:
        url = str(server.make_url("/mcp"))
        yield ExternalMcpServerConfig({"query": {"service": "{service}"}}, url=url, timeout_s=5)


def result_of(method: str) -> dict:
    schema = {"properties": {"service": {"type": "string", "x-mcp-header": "Service"}}}
    unreadable = {"items": {"type": "string", "x-mcp-header": "Lost"}}
    return {
        "initialize": {"protocolVersion": "2025-11-25"},
        "server/discover": {"supportedVersions": ["2026-07-28"]},
        "tools/list": {
            "tools": [
                {"name": "query", "inputSchema": schema},
                {"name": "odd", "inputSchema": unreadable},
            ]
        },
        "tools/call": {"content": [{"type": "text", "text": "well"}]},
    }[method]


async def test_a_server_without_a_handshake_is_called_according_to_its_revision() -> None:
    async def strict(request: web.BaseRequest) -> web.StreamResponse:
        """Apply the checks that the revision calls server validation."""
        message = await request.json()
        params, headers = message["params"], request.headers
        about = params.get("_meta", {})
        wanted = {
            "MCP-Protocol-Version": about.get("io.modelcontextprotocol/protocolVersion"),
            "Mcp-Method": message["method"],
            "Mcp-Name": params.get("name"),
            "Mcp-Param-Service": params.get("arguments", {}).get("service"),
        }
        if {name: headers.get(name) for name in wanted} != wanted:
            error_body = {"error": {"code": -32020, "message": "the headers say something else"}}
            return web.json_response(
                {"jsonrpc": "2.0", "id": message["id"], **error_body}, status=400
            )
        result = {"resultType": "complete", **result_of(message["method"])}
        return web.json_response({"jsonrpc": "2.0", "id": message["id"], "result": result})

    async with behind(strict) as server:
        (tool_result,) = await call_configured_tools({"logs": server}, CASE)
        offered = await list_server_tools(server)

    assert (tool_result.lines, tool_result.why_not) == (("well",), "")
    assert offered == {"query"}


async def test_a_server_that_supports_only_later_revisions_is_reported() -> None:
    async def newer(request: web.BaseRequest) -> web.StreamResponse:
        error = {"code": -32022, "message": "no", "data": {"supported": ["2031-01-01"]}}
        message = await request.json()
        return web.json_response(
            {"jsonrpc": "2.0", "id": message["id"], "error": error}, status=400
        )

    async with behind(newer) as server:
        with pytest.raises(Malformed, match="the server supports only MCP 2031-01-01"):
            await list_server_tools(server)


@pytest.mark.parametrize("in_a_list", [False, True])
async def test_a_stream_closed_by_its_server_is_resumed(in_a_list: bool) -> None:
    owed: dict[str, bytes] = {}
    gone_on = []

    async def polled(request: web.BaseRequest) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
        if request.method == "GET":
            gone_on.append(request.headers["Last-Event-ID"])
            await response.prepare(request)
            await response.write(b"data: " + owed.pop(gone_on[-1]) + b"\n\n")
            return response
        message = await request.json()
        if "id" not in message:
            return web.Response(status=202)
        reply = {"jsonrpc": "2.0", "id": message["id"], "result": result_of(message["method"])}
        name = f"stream-{message['id']}"
        owed[name] = msgspec.json.encode([reply] if in_a_list else reply)
        await response.prepare(request)
        # Send the stream ID, then disconnect in the middle of an event, which is resent later.
        await response.write(f"id: {name}\nretry: 10\ndata:\n\ndata: {{".encode())
        return response

    async with behind(polled) as server:
        (tool_result,) = await call_configured_tools({"logs": server}, CASE)

    assert (tool_result.lines, tool_result.why_not) == (("well",), "")
    assert gone_on == ["stream-1", "stream-2", "stream-3"]


@pytest.mark.parametrize(
    ("value", "header"),
    [
        ("us-west1", "us-west1"),
        ("Hello, 世界", "=?base64?SGVsbG8sIOS4lueVjA==?="),
        (" padded ", "=?base64?IHBhZGRlZCA=?="),
        ("line1\nline2", "=?base64?bGluZTEKbGluZTI=?="),
        ("=?base64?literal?=", "=?base64?PT9iYXNlNjQ/bGl0ZXJhbD89?="),
        (True, "true"),
    ],
)
def test_values_that_are_invalid_in_a_header_are_encoded(value: object, header: str) -> None:
    schema = {"properties": {"a": {"type": "string", "x-mcp-header": "A"}}}
    params = {"_meta": ABOUT, "name": "query", "arguments": {"a": value}}

    headers = stateless.headers_of(
        stateless.JsonRpcMessage(method="tools/call", params=params), schema
    )

    assert headers["Mcp-Param-A"] == header
