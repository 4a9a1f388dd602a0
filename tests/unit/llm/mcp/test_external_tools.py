"""An external server's last output and error responses are sanitised, redacted and truncated."""

import json
import sys

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from engine.core.codec import Malformed
from engine.llm.mcp.external_tools import call_configured_tools, list_server_tools
from engine.llm.mcp.settings import ExternalMcpServerConfig, ToolCallContext
from engine.llm.mcp.tool_results import MAX_LINE

CASE = ToolCallContext("shop/payments#7", "payments", "crash", "payments crash", 1_000, 62_000)
SECRET = "ghp_" + "a1B2c3D4e5F6" * 3
LAST_WORDS = f"\x1b[2J{'x' * 300} cannot log in with Authorization: Bearer {SECRET}"


@pytest.fixture
def dying() -> ExternalMcpServerConfig:
    """Return a server whose last output has a secret and a terminal escape code."""
    return ExternalMcpServerConfig({"a": {}}, (sys.executable, "-c", f"exit({LAST_WORDS!r})"))


async def test_last_output_has_no_secret_and_no_escape_code(dying):
    (answer,) = await call_configured_tools({"x": dying}, CASE)

    assert "its last error line:" in answer.why_not
    assert "cannot log in" in answer.why_not
    assert SECRET not in answer.fenced
    assert answer.fenced.replace("\n", "").isprintable()


async def test_last_output_is_also_sanitised_when_listing_tools(dying):
    with pytest.raises(Malformed) as error:
        await list_server_tools(dying)

    assert "cannot log in" in str(error.value)
    assert SECRET not in str(error.value)
    assert str(error.value).isprintable()


async def test_an_error_response_is_read_in_full_and_reported_briefly():
    async def refuse(_: web.BaseRequest) -> web.StreamResponse:
        text = f"no.\nyour token {SECRET} has expired " + "and so on " * 1_000
        return web.Response(status=403, text=text)

    async with RawTestServer(refuse) as server:
        url = str(server.make_url("/mcp"))
        (answer,) = await call_configured_tools(
            {"x": ExternalMcpServerConfig({"a": {}}, url=url)}, CASE
        )

    assert "returned 403" in answer.why_not
    assert "has expired" in answer.why_not
    assert SECRET not in answer.why_not
    assert len(answer.why_not) <= MAX_LINE + 1


async def test_tool_names_are_also_sanitised():
    offered = {"tools": [{"name": "\x1b[2Jdrop", "inputSchema": {}}]}

    async def answer(request: web.BaseRequest) -> web.StreamResponse:
        message = await request.json()
        if "id" not in message:
            return web.Response(status=202)
        greeting = {"protocolVersion": "2025-06-18"}
        result = greeting if message["method"] == "initialize" else offered
        return web.json_response({"jsonrpc": "2.0", "id": message["id"], "result": result})

    async with RawTestServer(answer) as server:
        url = str(server.make_url("/mcp"))
        (tool_result,) = await call_configured_tools(
            {"x": ExternalMcpServerConfig({"a": {}}, url=url)}, CASE
        )

    assert tool_result.why_not.startswith("the server has no such tool; it offers")
    assert tool_result.why_not.isprintable()


async def test_extra_messages_from_a_server_do_not_lose_the_answer():
    program = """
import json, sys
print("[INFO] listening on stdio", flush=True)
for line in sys.stdin:
    asked = json.loads(line)
    for said in ({"params": None}, {"params": [1]}, {"params": "soon"}):
        print(json.dumps({"jsonrpc": "2.0", "method": "notifications/progress", **said}))
    result = {"protocolVersion": "2025-06-18", "tools": [{"name": "a", "inputSchema": {}}],
              "content": [{"type": "text", "text": "all is well"}]}
    answer = {"method": None, "params": None, "error": None, "result": result}
    if "id" in asked:
        print(json.dumps({"jsonrpc": "2.0", "id": asked["id"], **answer}), flush=True)
"""
    server = ExternalMcpServerConfig({"a": {}}, (sys.executable, "-c", program))
    (tool_result,) = await call_configured_tools({"x": server}, CASE)

    assert (tool_result.why_not, tool_result.lines) == ("", ("all is well",))


async def test_extra_messages_in_an_event_stream_do_not_lose_the_answer():
    offered = {"tools": [{"name": "a", "inputSchema": {}}]}
    results = {
        "initialize": {"protocolVersion": "2025-06-18"},
        "tools/list": offered,
        "tools/call": {"content": [{"type": "text", "text": "all is well"}]},
    }

    async def answer(request: web.BaseRequest) -> web.StreamResponse:
        message = await request.json()
        if "id" not in message:
            return web.Response(status=202)
        payload = (
            {"jsonrpc": "2.0", "method": "notifications/progress", "params": "soon"},
            {"jsonrpc": "2.0", "id": message["id"], "result": results[message["method"]]},
        )
        text = "".join(f"data: {json.dumps(it)}\n\n" for it in payload)
        return web.Response(text=text, content_type="text/event-stream")

    async with RawTestServer(answer) as server:
        url = str(server.make_url("/mcp"))
        (payload,) = await call_configured_tools(
            {"x": ExternalMcpServerConfig({"a": {}}, url=url)}, CASE
        )

    assert (payload.why_not, payload.lines) == ("", ("all is well",))
