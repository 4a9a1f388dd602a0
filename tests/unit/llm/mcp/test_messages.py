"""MCP messages: each request gets one response, whatever the input."""

import asyncio
import sys
import tomllib
from pathlib import Path

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from hypothesis import given
from hypothesis import strategies as st

from engine.consensus.cluster.policy import Automation, Rules
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.types import Policy
from engine.llm.mcp import messages
from engine.llm.mcp.external_tools import call_configured_tools
from engine.llm.mcp.server import McpServer
from engine.llm.mcp.settings import (
    ExternalMcpServerConfig,
    ToolCallContext,
    arguments_for,
    validate_arguments,
)
from engine.llm.mcp.tool_results import MAX_CHARACTERS, MAX_LINES, parse_tool_result
from engine.reports.assistant.mcp_tools.backend import LedgerToolBackend
from engine.reports.assistant.mcp_tools.definitions import read, resources, tools
from engine.reports.assistant.mcp_tools.formatting import suggested_commands
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.state_history import StateHistory
from engine.stream.state import Health, ScreenState, ServiceRow
from main import main
from tests.cluster_harness import AGENTS, SHOP, ClusterHarness, restart
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger

CASE = ToolCallContext("shop/payments#7", "payments", "crash", "payments crash", 1_000, 62_000)


def server_of(ledger: Path) -> McpServer:
    backend = LedgerToolBackend(lambda: ledger)
    return McpServer(
        tools(backend, lambda: 0), lambda: resources(backend), lambda uri: read(backend, uri)
    )


def ask(server: McpServer, method: str, **params: object) -> dict:
    message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    return msgspec.json.decode(server.answer(msgspec.json.encode(message)))


@given(st.one_of(st.binary(max_size=200), st.from_regex(r'\{"id":.{0,30}\}').map(str.encode)))
def test_any_bytes_get_one_answer_or_none(data: bytes) -> None:
    answer = server_of(Path("/nowhere")).answer(data)

    assert not answer or msgspec.json.decode(answer)["error"]["code"] == -32700


def test_a_client_of_any_revision_is_greeted() -> None:
    server = server_of(Path("/nowhere"))

    for wanted, spoken in (("2024-11-05", "2024-11-05"), ("2099-01-01", "2025-11-25")):
        result = ask(server, "initialize", protocolVersion=wanted)["result"]
        assert result["protocolVersion"] == spoken
    assert server.answer(b'{"jsonrpc":"2.0","method":"notifications/initialized"}') == b""


@pytest.mark.parametrize(("tool", "more"), [("incidents", {}), ("runbooks", {"words": "slow"})])
def test_a_service_that_is_not_there_is_no_healthy_one(
    tmp_path: Path, tool: str, more: dict[str, str]
) -> None:
    server = server_of(write_ledger(fixed_crash(), tmp_path))

    result = ask(server, "tools/call", name=tool, arguments={"service": "biling", **more})["result"]

    assert result["isError"]
    assert "biling: no such service; the services are: " in result["content"][0]["text"]


def test_nothing_that_is_offered_changes_anything(tmp_path: Path) -> None:
    ledger = write_ledger(fixed_crash(), tmp_path)
    before = ledger.read_bytes()
    server = server_of(ledger)
    offered = ask(server, "tools/list")["result"]["tools"]

    for tool in offered:
        arguments = {"words": "payments"} if tool["name"] == "runbooks" else {}
        ask(server, "tools/call", name=tool["name"], arguments=arguments)

    assert len(offered) == 7
    assert all(tool["inputSchema"]["type"] == "object" for tool in offered)
    assert ledger.read_bytes() == before


def test_errors_are_reported_with_the_fix(tmp_path: Path) -> None:
    server = server_of(write_ledger(fixed_crash(), tmp_path))

    def text(name: str, **arguments: object) -> str:
        result = ask(server, "tools/call", name=name, arguments=arguments)["result"]
        assert result["isError"]
        return result["content"][0]["text"]

    assert "the newest are: shop/checkout#1" in text("incident", incident="99")
    assert "Expected `int`" in text("incidents", most="many")
    assert "no engine is running" in text("fleet")
    assert "unknown tool" in ask(server, "tools/call", name="x")["error"]["message"]
    assert ask(server, "resources/read", uri="file:///etc/passwd")["error"]["code"] == -32002


def test_a_plan_that_waits_is_a_command_for_a_person(tmp_path: Path) -> None:
    harness = ClusterHarness(rules=Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")

    lines = suggested_commands(past.postmortem("shop/checkout#1"))

    assert past.all()[0].status == "awaiting approval"
    assert "approve or reject “restart payments" in lines[1]
    assert lines[1].endswith("main.py console, then press a or r")
    past.close()


def test_the_fleet_status_includes_open_incidents(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    ledger = write_ledger(harness, tmp_path)
    state_history = StateHistory(ledger.with_name(STATE_HISTORY_FILE_NAME))
    clock = SystemClock()
    rows = [
        ServiceRow("orders", Health.OK, "1.0.0", 7, 12.0, 0.0, 31.0),
        ServiceRow("payments", Health.BROKEN, "", 0, 0.0, 0.0, 0.0, "exited: signal 9"),
    ]
    state = ScreenState(at_ms=clock.unix_ms(), services={it.name: it for it in rows})
    state_history.see(state, clock.unix_ms() * 1_000_000)
    state_history.close()

    lines = LedgerToolBackend(lambda: ledger).fleet().splitlines()

    assert lines[0].startswith("open: shop/checkout#1")
    assert lines[1:] == [
        "payments: broken, exited: signal 9",
        "orders: ok, release 1.0.0, 12.0 requests/s, error rate 0.0%, p95 31 ms",
    ]


# --- external servers -----------------------------------------------------------------------------


def test_arguments_are_those_of_the_settings_with_typed_values_of_ours() -> None:
    written = tomllib.loads(
        """query = '{app="{service}"}'
        from = "{since_ms}"
        range = { start = "{since}", end = "{until}" }
        limit = 5"""
    )

    assert arguments_for(CASE, written) == {
        "query": '{app="payments"}',
        "from": 1_000,
        "range": {"start": "1970-01-01T00:00:01Z", "end": "1970-01-01T00:01:02Z"},
        "limit": 5,
    }


def test_an_unknown_placeholder_is_rejected_when_the_settings_are_read() -> None:
    with pytest.raises(
        msgspec.ValidationError, match=r"query: unknown placeholder \{pod\}; use one of"
    ):
        msgspec.convert(
            {"command": ["x"], "tools": {"query": {"a": "{pod}"}}}, ExternalMcpServerConfig
        )


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({}, "requires the argument 'service'"),
        ({"service": 5}, "'service' must be of type string"),
        ({"service": "a", "limit": 5}, "has no argument 'limit'"),
    ],
)
def test_a_tool_is_not_called_with_what_it_does_not_take(arguments: dict, expected: str) -> None:
    schema = {
        "properties": {"service": {"type": "string"}},
        "required": ["service"],
        "additionalProperties": False,
    }

    with pytest.raises(Malformed, match=expected):
        validate_arguments(arguments, schema)
    validate_arguments({"service": "a"}, schema)


def test_an_answer_is_bounded_and_reports_what_it_left_out() -> None:
    texts = [{"type": "text", "text": "x" * 400 + "\x1b[2J\n" * 500}, {"type": "image"}]

    answer = parse_tool_result("a", "b", {"content": texts})

    assert len(answer.lines) <= MAX_LINES
    assert sum(map(len, answer.lines)) <= MAX_CHARACTERS
    assert "\x1b" not in answer.fenced
    assert answer.left_out.endswith("lines and 1 non-text parts")


@pytest.mark.parametrize(
    ("program", "why"),
    [
        ("import time; time.sleep(60)", "no response within 1 s"),
        ("print('hello, world')", "not a JSON-RPC message"),
        ("", "the server closed the connection during a request"),
        (
            "exit('LOGS_TOKEN is not set')",
            "during a request; its last error line: LOGS_TOKEN is not",
        ),
    ],
)
async def test_an_invalid_server_gives_an_error_answer(program: str, why: str) -> None:
    timeout_s = 1 if "sleep" in program else 30
    server = ExternalMcpServerConfig(
        {"a": {}, "b": {}}, (sys.executable, "-c", program), timeout_s=timeout_s
    )
    nowhere = ExternalMcpServerConfig({"c": {}}, ("/nowhere/at-all",))

    first, second, third = await call_configured_tools({"x": server, "y": nowhere}, CASE)

    assert why in first.why_not
    assert first.why_not == second.why_not
    assert third.why_not == "/nowhere/at-all: cannot be started: No such file or directory"
    assert not [it for it in asyncio.all_tasks() if it is not asyncio.current_task()]


async def test_a_token_is_sent_to_its_server_and_not_to_redirect_targets(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("LOGS_TOKEN", "open-sesame")
    seen = []

    async def answer(request: web.Request) -> web.Response:
        seen.append((request.path, request.headers.get("Authorization")))
        message = msgspec.json.decode(await request.read())
        if request.path == "/elsewhere":
            raise web.HTTPTemporaryRedirect("/stolen")
        if "id" not in message:
            return web.Response(status=202)
        results = {
            "initialize": {"protocolVersion": "2025-06-18"},
            "tools/list": {"tools": [{"name": "a", "inputSchema": {}}]},
            "tools/call": {"content": [{"type": "text", "text": "well"}]},
        }
        response = {"jsonrpc": "2.0", "id": message["id"], "result": results[message["method"]]}
        return web.json_response(response)

    app = web.Application()
    app.router.add_post("/{name}", answer)
    async with TestServer(app) as server:
        here, there = (
            ExternalMcpServerConfig(
                {"a": {}}, url=str(server.make_url(path)), token_variable="LOGS_TOKEN"
            )
            for path in ("/mcp", "/elsewhere")
        )
        first, second = await call_configured_tools({"here": here, "there": there}, CASE)

    assert first.lines == ("well",)
    assert "returned 307" in second.why_not
    assert {path for path, _ in seen} == {"/mcp", "/elsewhere"}
    assert {token for _, token in seen} == {"Bearer open-sesame"}


def test_a_server_is_a_command_or_a_url() -> None:
    for table in ({}, {"command": ["x"], "url": "http://x/mcp"}):
        with pytest.raises(
            msgspec.ValidationError, match="set either command or url, but not both"
        ):
            msgspec.convert({"tools": {"a": {}}, **table}, ExternalMcpServerConfig)


# --- the command, calling another instance of our server ------------------------------------------


def test_the_command_asks_the_servers_of_the_settings(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    ledger = str(write_ledger(fixed_crash(), tmp_path))
    settings = tmp_path / "prod.toml"
    command = [sys.executable, str(SHOP.parents[2] / "main.py"), "serve", "mcp", "--ledger", ledger]
    settings.write_text(
        f"""fleet = "{SHOP}"
        [mcp.other]
        command = {command}
        tools.incidents = {{ service = "{{service}}" }}
        """
    )
    options = ("--config", str(settings), "--ledger", ledger)

    assert main(["admin", "mcp", "ask", "1", *options]) == 0
    assert "> shop/checkout#1  2026-" in capsys.readouterr().out
    assert main(["admin", "mcp", "tools", *options]) == 0
    output = capsys.readouterr().out
    assert "✓ incidents: used" in output
    assert "○ fleet: not used: it is not listed in the settings" in output
    assert main(["doctor", "--config", str(settings)]) in (0, 1)
    assert "offers incidents" in capsys.readouterr().out
    assert main(["admin", "mcp", "ask", "99", *options]) == 1
    assert "99: no such incident; the newest are: shop/checkout#1" in capsys.readouterr().err


@pytest.mark.parametrize("nothing", ["null", "[]", "{}"])
def test_absent_parameters_are_accepted_in_any_notation(nothing: str) -> None:
    line = f'{{"jsonrpc":"2.0","id":1,"method":"ping","params":{nothing},"error":null}}'

    assert messages.read(line.encode()) == messages.request(1, "ping", {})
