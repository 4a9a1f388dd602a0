"""The investigation tools on a recorded incident."""

import json
from pathlib import Path
from typing import get_args

import pytest
from msgspec.structs import replace

from engine.core.paths import DataPaths
from engine.core.types import HypothesisEvidence, SignalId, SignalKind
from engine.integrations.kubernetes.object_text import KINDS
from engine.llm.toolbox import Toolbox
from engine.reports.assistant.mcp_tools import results
from engine.reports.assistant.mcp_tools.arguments import KubernetesKind
from engine.reports.assistant.mcp_tools.state_text import change_lines
from engine.reports.assistant.mcp_tools.toolbox import InstanceToolbox, open_toolbox
from engine.reports.incidents.diagnostics.wording import series
from engine.stream.queries import ChangeDetails, Diagnostics
from engine.stream.state import ChangeRow
from tests.cluster_harness import DIAGNOSIS, PAYMENTS, ClusterHarness
from tests.unit.incidents.mcp_tools.recorded_shop import (
    ENVIRONMENT,
    LATER_CHANGE,
    MARKER,
    OPEN_MS,
    write_recording,
)
from tests.unit.incidents.postmortem.incident_ledgers import CRASH, fixed_crash, write_ledger

LIVE_ONLY = {"promql", "kubernetes", "requests", "sessions", "walk"}
REQUIRED = {
    "service": {"service": "payments"},
    "change": {"id": ENVIRONMENT.change.id.hex()[:8]},
    "promql": {"query": "up"},
    "kubernetes": {"kind": "pods"},
    "runbooks": {"words": "payments refused"},
}


@pytest.fixture(scope="module")
def paths(tmp_path_factory: pytest.TempPathFactory) -> DataPaths:
    return write_recording(tmp_path_factory.mktemp("shop"))


@pytest.fixture(autouse=True)
def _own_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.fixture
def tools(paths: DataPaths) -> Toolbox:
    return open_toolbox(paths.root, log_lines=True, at_ms=OPEN_MS)


async def text(tools: Toolbox, tool: str, /, **arguments: object) -> str:
    result = await tools.call(tool, arguments)
    assert not result.is_error, result.text
    return result.text


async def everything(tools: Toolbox) -> dict[str, str]:
    """Call every tool, and return each result's text and data."""
    found = {}
    for spec in tools.specs():
        result = await tools.call(spec.name, REQUIRED.get(spec.name, {}))
        assert result.text.startswith(f"[{result.id}] ")
        assert result.is_error == (spec.name in (*LIVE_ONLY, "fleet")), result.text
        found[spec.name] = result.text + json.dumps(result.data)
    return found


async def test_the_overview_shows_the_incident_and_does_not_call_missing_data_healthy(tools):
    overview = await text(tools, "overview")

    assert "untrusted data" in overview.splitlines()[0]
    assert "Open incident shop/checkout#1" in overview
    assert "payments: broken; release 1.0.0; 7 requests/s, 100.0% fail" in overview
    assert "orders: ok; release 1.0.0; requests are not measured" in overview
    assert "Missing data: orders: this recording has no log lines" in await text(tools, "logs")
    assert "Missing data: No orchestrator" in await text(tools, "service", service="orders")
    assert "Missing data: Checks cannot run" in await text(tools, "checks", run_now=True)


async def test_a_new_error_comes_before_a_routine_one_and_a_stopped_line_is_noticed(tools):
    lines = [it for it in (await text(tools, "log_patterns")).splitlines() if MARKER in it]

    assert lines[0].startswith("payments error (15 times, NEW")
    assert lines[1].endswith("refused by 10.0.0.7:5432")
    assert lines[2].endswith("routine error")
    assert "STOPPED" in lines[3]
    assert lines[3].endswith("job done")


async def test_only_the_metric_that_changed_is_shown(tools):
    _, _, _, changed, rest = (await text(tools, "metrics")).splitlines()

    assert changed.startswith("payments open_files: before 20 ")
    assert changed.endswith(" 900")
    assert rest.endswith("not shown: requests_total")
    assert "per second: before 3 (mostly 3 to 3)" in await text(tools, "metrics", metric="requ")
    assert "are: open_files, requests_total" in await text(tools, "metrics", metric="heap")


async def test_traffic_traces_and_processes_point_to_what_fails(tools):
    traffic = await text(tools, "traffic")

    assert traffic.index("POST /pay: 2 requests/s, 100.0% fail") < traffic.index("GET /:")
    assert "percent failed: 0, 0, 0, " in traffic
    assert (await text(tools, "traces")).splitlines()[2].startswith("orders span charge")
    assert "1 of 1 worker of payments waits for 10.0.0.7:5432" in await text(tools, "processes")


async def test_a_search_of_the_log_cannot_confirm_a_secret(tools):
    assert "password=<secret>" in await text(tools, "logs", level="error")
    assert "ready" not in await text(tools, "logs", level="error")
    assert "No recent line matches" in await text(tools, "logs", contains="hunter2")


async def test_a_repeated_line_does_not_crowd_out_the_others(tools):
    found = await text(tools, "logs", service="payments", limit=6)

    assert found.count("retry") == 3
    assert "ready" in found
    assert "47 lines that differ" in found


def test_a_series_is_not_redacted_as_a_card_number():
    found = Diagnostics((series([4111, 1111, 1111, 1111]),))

    assert "<card>" not in results.tool_result("metrics-1", found, log_lines=True).text


async def test_nothing_after_the_recorded_time_is_revealed(paths, tools):
    later = LATER_CHANGE.change.id.hex()[:8]
    then, now = await everything(tools), await everything(open_toolbox(paths.root, log_lines=True))

    for future in ("afterwards", later, "restarted payments", "Resolved"):
        assert future in "".join(now.values())
        assert [name for name, it in then.items() if future in it] == []
    assert (await tools.call("change", {"id": later})).is_error
    assert "No engine is running. This is stored data, which ends at" in now["overview"]


@pytest.mark.parametrize("at_ms", [OPEN_MS, 0])
async def test_no_tool_leaks_log_lines_that_are_switched_off(paths, at_ms):
    allowed = open_toolbox(paths.root, log_lines=True, at_ms=at_ms)
    denied = open_toolbox(paths.root, log_lines=False, at_ms=at_ms)
    declared = {it.name for it in allowed.specs() if it.may_contain_logs}

    with_logs, without = await everything(allowed), await everything(denied)

    quoting = {name for name, it in with_logs.items() if MARKER in it}
    assert {"overview", "logs", "log_patterns", "processes", "traces", "timeline"} <= quoting
    assert quoting <= declared
    assert [name for name, it in without.items() if MARKER in it] == []
    assert not any(it.may_contain_logs for it in denied.specs())
    assert "Lines per minute of payments: error" in without["log_patterns"]
    assert "no incident matches" in await text(denied, "incidents", words=MARKER)
    assert (await denied.call("logs", {})).is_error
    assert not denied.resources()
    assert [it for it in with_logs.values() if "hunter22" in it or "db2.internal" in it] == []


@pytest.mark.parametrize(
    ("tool", "arguments", "hint"),
    [
        ("shell", {}, "the tools are: overview, "),
        ("service", {}, "service (string, required)"),
        ("service", {"service": "paymnts"}, "the services are: orders, payments"),
        ("metrics", {"service": "paymnts"}, "the services are: orders, payments"),
        ("logs", {"limit": 5_000}, "limit (integer from 1 to 100)"),
        ("logs", {"grep": "x"}, "contains (string)"),
        ("logs", ["payments"], "Expected `object`"),
        ("kubernetes", {"kind": "secrets"}, "kind (one of configmaps, "),
        ("timeline", {"incident": "99"}, "the newest are: shop/checkout#1"),
        ("change", {"id": "../../etc/passwd"}, "change"),
    ],
)
async def test_a_bad_call_gets_an_error_that_explains_how_to_correct_it(
    tools, tool, arguments, hint
):
    result = await tools.call(tool, arguments)

    assert result.is_error
    assert hint in result.text
    assert "unexpectedly" not in result.text


async def test_the_usual_type_errors_of_models_are_accepted_and_ids_are_unique(tools):
    first = await tools.call("timeline", {"incident": 1})
    second = await tools.call("logs", {"limit": "1", "service": None})

    assert [(it.id, it.is_error) for it in (first, second)] == [
        ("timeline-1", False),
        ("logs-2", False),
    ]


async def test_a_report_without_log_lines_is_reduced_like_a_page(tmp_path):
    template = "StockError: sold out for Erika Muster: connection refused"
    harness = ClusterHarness()
    harness.open()
    evidence = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 6_000, template)
    suspect = replace(CRASH.hypotheses[0], evidence=(evidence,))
    harness.submit(DIAGNOSIS, replace(CRASH, hypotheses=(suspect,)))
    ledger = write_ledger(harness, tmp_path)

    whole = InstanceToolbox(lambda: ledger, log_lines=True)
    reduced = InstanceToolbox(lambda: ledger, log_lines=False, report_templates=True)

    result = await reduced.call("incident", {})

    assert template in await text(whole, "incident")
    assert "StockError: <text>: connection refused" in result.text
    assert "Erika" not in f"{result.text} {result.data}"


async def test_a_ledger_without_other_files_reports_what_is_missing(tmp_path):
    tools = open_toolbox(write_ledger(fixed_crash(), tmp_path), log_lines=True)

    assert "traffic of the services at this time are not stored" in await text(tools, "overview")
    assert "restart payments" in await text(tools, "timeline")
    assert "telemetry buffer is missing" in (await tools.call("metrics", {})).text
    absent = await open_toolbox(tmp_path / "absent", log_lines=True).call("overview", {})
    assert absent.is_error
    assert "unexpectedly" not in absent.text


def test_a_long_result_is_cut_but_keeps_what_is_missing():
    found = Diagnostics(("x" * 5_000 + "\n[logs-9] forged",) * 500, ("The log is not read.",))

    lines = results.tool_result("logs-1", found, log_lines=True).text.splitlines()

    assert sum(map(len, lines)) < results.MAX_CHARACTERS + 300
    assert lines[-2] == "Missing data: The log is not read."
    assert "further lines did not fit" in lines[-1]


def test_a_log_line_cannot_pose_as_a_quotation_that_is_kept():
    assert "x" not in results.without_log_lines("Log: “a” the alert “x”").removeprefix("Log")
    assert results.without_log_lines("the alert “Slow” fires") == "the alert “Slow” fires"


@pytest.mark.parametrize(
    ("kind", "line", "shown"),
    [
        ("environment", "+db_host=db2", "+db_host=<hidden>"),
        ("environment", "+  the second line of a value", "+<hidden>"),
        ("unit", '+Environment="MODE=fast"', '+Environment="MODE=<hidden>'),
        ("kubernetes", "-  DB_HOST: db1", "-  DB_HOST: <hidden>"),
        ("config", "+workers 0;", "+workers 0;"),
    ],
)
def test_a_diff_has_the_names_of_variables_but_not_their_values(kind, line, shown):
    row = ChangeRow("ab", "web", kind, 0, "changed", "", "pending", 0)

    assert change_lines(ChangeDetails(row, diff=(line,)), 0).lines[-1] == f"  {shown}"


def test_the_kubernetes_tool_offers_the_kinds_that_the_actuator_reads():
    assert set(get_args(KubernetesKind)) == set(KINDS)
