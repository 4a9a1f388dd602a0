"""The investigation tools through the official MCP client, with a real Prometheus and kubectl."""

import asyncio
import json
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest
from mcp import Client, StdioServerParameters
from mcp.client.stdio import stdio_client

from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.reports.assistant.mcp_tools.investigation import TOOLS
from tests.fleet.kubernetes_double import Cluster, serving
from tests.fleet.test_ingest_endpoints import _free_port, _prometheus
from tests.unit.incidents.mcp_tools.live_shop import live_tools
from tests.unit.incidents.mcp_tools.recorded_shop import MARKER, OPEN_MS, write_recording
from tests.unit.incidents.mcp_tools.test_live import SETTINGS
from tests.unit.incidents.mcp_tools.test_recorded import LIVE_ONLY, REQUIRED

pytestmark = pytest.mark.fleet
MAIN = Path(__file__).resolve().parents[2] / "main.py"
KUBERNETES_SETTINGS = """
name = "shop"
[[service]]
name = "orders"
resource = { type = "kubernetes", context = "test", namespace = "shop", deployment = "orders" }
"""


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    return write_recording(tmp_path / "data")


@asynccontextmanager
async def assistant(paths: DataPaths, *flags: str) -> AsyncGenerator[Client]:
    command = StdioServerParameters(
        command=sys.executable,
        args=[str(MAIN), "serve", "mcp", "--data-dir", str(paths.root), *flags],
        env={"XDG_CACHE_HOME": str(paths.root / "cache")},
    )
    async with Client(stdio_client(command)) as client:
        yield client


async def text(client: Client, tool: str, /, **arguments: object) -> str:
    return (await client.call_tool(tool, arguments)).content[0].text


async def test_an_assistant_can_call_every_tool_on_a_recording(paths: DataPaths) -> None:
    then = datetime.fromtimestamp(OPEN_MS / 1_000, UTC).isoformat()
    async with assistant(paths, "--as-of", then) as client:
        tools = (await client.list_tools()).tools
        found = {
            it.name: await client.call_tool(it.name, REQUIRED.get(it.name, {})) for it in tools
        }

    assert all(it.annotations.read_only_hint for it in tools)
    assert {name for name, it in found.items() if it.is_error} == LIVE_ONLY
    assert "Open incident shop/checkout#1" in found["overview"].content[0].text
    assert not any(MARKER in found[it.name].model_dump_json() for it in TOOLS if it.name in found)
    assert "--log-lines" in found["log_patterns"].content[0].text
    listed = found["incidents"]
    assert listed.content[0].text.startswith(f"[{listed.structured_content['result_id']}]")


async def test_log_lines_need_the_flag_and_the_reports_do_not(paths: DataPaths) -> None:
    reports = ("ask", "incident", "incidents", "evidence", "what_to_type")
    async with assistant(paths) as plain, assistant(paths, "--log-lines") as with_logs:
        without, with_flag = [
            {name: await text(it, name) for name in (*reports, "log_patterns")}
            for it in (plain, with_logs)
        ]
        offered = [{it.name for it in (await one.list_tools()).tools} for one in (plain, with_logs)]
        assert (await plain.list_resources()).resources

    assert offered[1] - offered[0] == {"logs"}
    assert MARKER in with_flag["log_patterns"]
    assert "--log-lines" not in with_flag["log_patterns"]
    assert MARKER not in without["log_patterns"]
    assert "--log-lines" in without["log_patterns"]
    assert without["ask"].splitlines()[1].startswith("Understood: ")
    assert f"“{MARKER} refused" in with_flag["incident"]
    assert without["incident"] == with_flag["incident"].replace(f"“{MARKER} refused", "“<text>")


async def test_only_an_assistant_with_a_key_is_offered_proposals(paths: DataPaths) -> None:
    key = paths.client_key("assistant")
    Ed25519Signer.load_or_create(key)
    async with assistant(paths) as plain, assistant(paths, "--propose-key", str(key)) as keyed:
        without, with_key = [(await it.list_tools()).tools for it in (plain, keyed)]

    assert all(it.annotations.read_only_hint for it in without)
    assert [it.name for it in with_key if not it.annotations.read_only_hint] == ["propose_action"]


@pytest.mark.programs("prometheus")
async def test_an_assistant_queries_prometheus_and_learns_of_its_mistakes(
    paths: DataPaths, tmp_path: Path
) -> None:
    async with (
        _prometheus(tmp_path, _free_port(), _free_port()) as url,
        live_tools(paths),
        assistant(paths) as client,
        asyncio.timeout(60),
    ):
        paths.settings.write_text(SETTINGS.format(url=url))
        while "matches no series" in (found := await text(client, "promql", query="up")):  # noqa: ASYNC110
            await asyncio.sleep(0.5)

        assert 'service="orders"}: -, -, ' in found
        assert found.endswith(" 0")
        assert "parse error" in await text(client, "promql", query="sum(up")
        names = 'count by (__name__) ({__name__=~".*scrape.*"})'
        assert "scrape_duration_seconds{}" in await text(client, "promql", query=names)


@pytest.mark.programs("kubectl")
async def test_an_assistant_reads_kubernetes_without_configuration_values(
    paths: DataPaths, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, value = Cluster(), "walnut"
    cluster.put("configmaps", "settings", data={"MODE": value})
    container = {
        "name": "app",
        "command": ["server", "-p", value, f"--mode={value}"],
        "env": [{"name": "MODE", "value": value}],
        "readinessProbe": {"httpGet": {"port": 81, "httpHeaders": [{"name": "K", "value": value}]}},
    }
    ended = {"terminated": {"reason": "OOMKilled", "exitCode": 137, "message": MARKER}}
    status = {"containerStatuses": [{"name": "app", "restartCount": 4, "lastState": ended}]}
    cluster.put("pods", "orders-1", spec={"containers": [container]}, status=status)
    about = {"kind": "Pod", "name": "orders-1"}
    cluster.put("events", "e", type="Warning", reason="BackOff", involvedObject=about, message="m")
    paths.settings.write_text(KUBERNETES_SETTINGS)
    with serving(cluster) as address:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "double", "cluster": {"server": address}}],
            "users": [{"name": "nobody", "user": {}}],
            "contexts": [{"name": "test", "context": {"cluster": "double", "user": "nobody"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "kubecache"))
        async with live_tools(paths) as with_logs, assistant(paths) as client:
            pods = await text(client, "kubernetes", kind="pods")
            pod = await text(client, "kubernetes", kind="pods", name="orders-1")
            settings = await text(client, "kubernetes", kind="configmaps", name="settings")
            events = await text(client, "kubernetes", kind="events", name="orders")
            other = await text(client, "kubernetes", kind="pods", namespace="kube-system")
            whole = await with_logs.call("kubernetes", {"kind": "pods", "name": "orders-1"})

    assert "4 restarts; app last terminated: OOMKilled, exit code 137" in pods
    assert "command: server -p <hidden> --mode=<hidden>" in pod
    assert "port: 81" in pod
    assert "MODE: <hidden>" in settings
    assert "Warning BackOff Pod/orders-1" in events
    assert "set namespace to a monitored one: shop" in other
    assert value not in pods + pod + settings + whole.text
    assert MARKER in whole.text
    assert MARKER not in pod
    assert all(it.startswith("GET") for it in cluster.requests)
