"""What the manual of the last release shows still exists.

``released_manual.toml`` has the names. Remove one only with an upgrade step in the changelog.
"""

import dataclasses
import json
import re
import shlex
import subprocess
import sys
import tomllib
import typing
from pathlib import Path

import pytest
from msgspec import inspect as types

import incident_commander
from engine.cli.change.undo import NOT_UNDONE
from engine.cli.change.verify import EXIT_CODES as VERDICT_EXIT_CODES
from engine.cli.fleet.diff import DIFFERENT, INCOMPLETE, SAME
from engine.cli.incident.action import NOT_DONE
from engine.cli.incident.investigate import NO_REPORT
from engine.consensus.cluster.policy import EscalationConfig
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.observe.checks.printing import InspectionStatus
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.checks.synthetic.heartbeats import JobState, after_ping, ping_path
from engine.observe.telemetry.adapters.api_request import ApiRequest
from engine.observe.telemetry.adapters.raw_request import PATHS
from engine.observe.walk.model import StepResult
from engine.outputs.notify.channel import Notification
from engine.outputs.notify.channels.handover import handover_channels
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import EscalationAlarm, NotificationStage, StatedCause
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.message import NotificationMessage
from engine.reports.backtest.report import as_json
from engine.reports.incidents.change_verification import Verification
from engine.reports.incidents.views.status_report import FleetStatus
from engine.server.changes.change_api import ChangeApi
from engine.stream.changes import ShownChange, WhatChanged
from engine.stream.extension_columns import changed_extension_columns
from engine.stream.findings import ShownFinding
from engine.stream.queries import Diagnostics, LogPage, Query
from engine.stream.sections import COLUMNS, Section
from engine.stream.state import FinishedDrill, Health, NodeRole, ScreenState
from engine.stream.wire import (
    ABOUT_NODE_QUERY,
    ABOUT_NODE_REQUEST,
    ABOUT_QUERY,
    ABOUT_REQUEST,
    BINARY,
    JSON,
    ClientMessage,
    Lane,
    ServerMessage,
    StateSnapshot,
    encode_message,
)
from infra.cli.subcommands import EXIT_AWAITING_APPROVAL
from lab.cli.scorecard import EXIT_CODES as GATE_EXIT_CODES
from lab.evaluation.ground_truth import GroundTruth
from lab.evaluation.replay import EvaluationResultLine
from tests.hygiene import settings_reference
from tests.hygiene.test_documented_commands import objections
from tests.incident_states import calm
from tests.inspections.cases import stored
from tests.unit.incidents.backtest.test_report import a_report
from tests.unit.stream.test_access import TOKEN, _get, _hub

ROOT = Path(__file__).resolve().parents[2]
LEDGER = str(ROOT / "assets/incidents/kill-payments/ledger.sqlite")
RELEASED = tomllib.loads(Path(__file__).with_name("released_manual.toml").read_text())


def settings_in(page):
    """Return the keys that a settings reference lists, by the file and the heading above them."""
    found, file, heading = {}, "", ""
    for line in page.splitlines():
        if line.startswith("## "):
            file = heading = line.removeprefix("## ")
        elif line.startswith("### "):
            heading = f"{file}: {line.removeprefix('### ').replace('`', '')}"
        elif key := re.match(r"[|-] `(\w+)`", line):
            found.setdefault(heading, []).append(key[1])
    return found


def struct_in(kind):
    """Return the struct that a type is or contains, or None."""
    while not isinstance(kind, types.StructType):
        match kind:
            case types.DictType(value_type=inner) | types.CollectionType(item_type=inner):
                kind = inner
            case types.UnionType(types=(inner, types.NoneType())):
                kind = inner
            case _:
                return None
    return kind


def row_of(part):
    """Return the type of the rows in one part of the stream's state, or None."""
    (kind,) = (it.type for it in types.type_info(ScreenState).fields if it.encode_name == part)
    return struct_in(kind)


def keys_of_struct(struct, depth=3):
    """Return the dotted keys that a struct can have in JSON."""
    keys = set()
    for field in struct.fields if struct and depth else ():
        keys.add(field.encode_name)
        for key in keys_of_struct(struct_in(field.type), depth - 1):
            keys.add(f"{field.encode_name}.{key}")
    return keys


def keys_of_json(value):
    """Return the dotted keys in decoded JSON."""
    keys = set()
    if isinstance(value, list):
        for item in value:
            keys |= keys_of_json(item)
    elif isinstance(value, dict):
        for name, item in value.items():
            keys |= {name, *(f"{name}.{key}" for key in keys_of_json(item))}
    return keys


def missing(released, current):
    return [name for name in released if name not in current]


def missing_keys(subject, text):
    """Return the released keys of a subject that a JSON text lacks."""
    return missing(RELEASED["json"][subject], keys_of_json(json.loads(text)))


@pytest.fixture
def program(tmp_path):
    """Return a function that runs the program for a user who has no instance."""

    def run(*words, given=""):
        return subprocess.run(
            [sys.executable, ROOT / "main.py", *words],
            env={"HOME": str(tmp_path)},
            input=given,
            capture_output=True,
            text=True,
            check=False,
        )

    return run


# --- commands and settings ------------------------------------------------------------------------


def test_each_command_line_is_accepted():
    found = {it: list(objections(shlex.split(it))) for it in RELEASED["commands"]}

    assert {line: why for line, why in found.items() if why} == {}


def test_each_setting_exists():
    # test_settings_reference.py proves that the page follows the types.
    current = settings_in(settings_reference.PAGE.read_text())

    assert [
        (heading, key)
        for heading, keys in RELEASED["settings"].items()
        for key in keys
        if key not in current.get(heading, ())
    ] == []


def test_each_check_keeps_its_id():
    assert missing(RELEASED["checks"], CHECKS) == []


def test_each_cause_of_a_walk_keeps_its_id():
    assert missing(RELEASED["walk_causes"], WALK_CAUSES) == []


def test_a_postmortem_template_can_use_each_variable(program, tmp_path):
    template = tmp_path / "template.md"
    template.write_text(" ".join(f"${name}" for name in RELEASED["template_variables"]))

    done = program(
        "incident", "export", "--format", "html", "--template", template, "--ledger", LEDGER
    )

    assert done.returncode == 0, done.stderr


def test_the_mcp_server_lists_each_tool(program):
    client = {"protocolVersion": "2024-11-05", "capabilities": {}, "clientInfo": {"name": "test"}}
    requests = (
        {"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": client},
        {"jsonrpc": "2.0", "id": 2, "method": "tools/list"},
    )
    lines = "".join(f"{json.dumps(request)}\n" for request in requests)

    done = program("serve", "mcp", "--log-lines", "--ledger", LEDGER, given=lines)

    responses = {it["id"]: it["result"] for it in map(json.loads, done.stdout.splitlines())}
    assert missing(RELEASED["mcp_tools"], {tool["name"] for tool in responses[2]["tools"]}) == []


# --- exit codes -----------------------------------------------------------------------------------
# Those of `demo` and of `freeze` on a node are in test_tour.py and test_node_commands.py.


def test_the_outcomes_keep_their_exit_codes():
    assert RELEASED["exit_codes"] == {
        "inspect": {status.name.lower(): status.value for status in InspectionStatus},
        "status": {status.name.lower(): status.value for status in FleetStatus},
        "change verify": VERDICT_EXIT_CODES,
        "change undo": {"not_undone": NOT_UNDONE},
        "deploy apply": {"awaiting_approval": EXIT_AWAITING_APPROVAL},
        "fleet diff": {"same": SAME, "different": DIFFERENT, "incomplete": INCOMPLETE},
        "incident act": {"not_done": NOT_DONE},
        "incident investigate": {"no_report": NO_REPORT},
        "lab scorecard": GATE_EXIT_CODES,
    }


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (("inspect", "--no-such-option"), 2),
        (("fleet", "diff", "shop"), 2),
        (("incident", "runbook", "xylophone", "--ledger", LEDGER), 1),
        (("ask", "xylophone", "--ledger", LEDGER), 0),
    ],
    ids=["unknown option", "nothing to compare", "no runbook", "question not understood"],
)
def test_a_command_without_a_result_keeps_its_exit_code(program, words, code):
    done = program(*words)

    assert done.returncode == code, done.stderr
    assert "internal error" not in done.stderr


def test_doctor_exits_with_1_if_something_is_missing(program, tmp_path):
    done = program("doctor", "--plain", "--data-dir", tmp_path)

    assert re.search(r"(?m)^missing +engine", done.stdout)
    assert done.returncode == 1


# --- routes ---------------------------------------------------------------------------------------


def test_the_ingest_endpoint_has_each_route():
    assert missing(RELEASED["routes"]["ingest"], PATHS) == []


@pytest.mark.parametrize("route", RELEASED["routes"]["changes"])
async def test_each_route_for_changes_asks_for_a_token(route, tmp_path):
    paths = DataPaths(tmp_path)
    paths.make()
    paths.stream_token.write_text(TOKEN)
    paths.stream_token.chmod(0o600)
    method, path = route.split()
    api = ChangeApi(paths, None, SystemClock(), None)

    response = await api.answer(ApiRequest(method, path, {}, "", b'{"name": "shop"}'))

    assert response.status == 401


@pytest.mark.parametrize("ending", RELEASED["routes"]["heartbeat"])
def test_a_heartbeat_accepts_each_ending_of_its_url(ending):
    assert re.fullmatch(r"/ping/\w+", ping_path("secret", "backup"))
    assert after_ping(JobState(counted_from_ms=0), ending, 1_000) is not None


async def test_the_port_of_the_stream_serves_its_health_and_prometheus_metrics():
    # The manual names none of the metrics.
    async with _hub().serving() as hub:
        hub.publish(calm())
        health, _ = await _get(hub, "/healthz")
        status, page = await _get(hub, "/metrics", f"Authorization: Bearer {TOKEN}")

    assert (health, status) == (200, 200)
    assert re.search(r"(?m)^# TYPE (\w+) counter\n\1 \d+$", page)


# --- the stream -----------------------------------------------------------------------------------


@pytest.mark.parametrize(("part", "columns"), RELEASED["stream"].items())
def test_the_columns_of_the_stream_keep_their_order(part, columns):
    row = row_of(part)
    in_json = [field.encode_name for field in row.fields] if row else []

    assert in_json[: len(columns)] == columns
    assert list(COLUMNS.get(part, ())) == columns


@pytest.mark.parametrize(("part", "columns"), RELEASED["extension_columns"].items())
def test_each_extension_column_is_sent_by_its_name(part, columns):
    kind = row_of(part).cls
    changed_row = kind(**dict.fromkeys(kind.__struct_fields__, "changed"))
    in_binary = dict(changed_extension_columns(None, changed_row))
    in_json = {*kind.__struct_encode_fields__, "mended_by"}

    assert missing(columns, in_binary) == []
    assert missing(columns, in_json) == []


def test_the_sections_keep_their_numbers():
    current = {section.name.lower(): section.value for section in Section}

    assert RELEASED["section_numbers"].items() <= current.items()


@pytest.mark.parametrize(
    ("table", "union"), [("messages", ClientMessage | ServerMessage), ("queries", Query)]
)
def test_each_message_and_query_keeps_its_fields(table, union):
    current = {struct.tag: keys_of_struct(struct) for struct in types.type_info(union).types}

    for tag, fields in RELEASED[table].items():
        assert missing(fields, current[tag]) == [], tag


def test_a_service_in_json_names_its_orchestrator():
    message = json.loads(encode_message(StateSnapshot(1, 1, calm())))
    services = list(message["state"]["services"].values())

    assert missing_keys("stream state", json.dumps({"services": services})) == []


# --- JSON -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("subject", "struct"),
    [
        ("finding", ShownFinding),
        ("what_changed", WhatChanged),
        ("change", ShownChange),
        ("change verdict", Verification),
        ("finished drill", FinishedDrill),
        ("log query", LogPage),
        ("diagnostic query", Diagnostics),
        ("lab evaluate", EvaluationResultLine),
        ("ground truth", GroundTruth),
    ],
)
def test_each_json_object_keeps_its_keys(subject, struct):
    assert missing(RELEASED["json"][subject], keys_of_struct(types.type_info(struct))) == []


@pytest.mark.parametrize(
    ("subject", "options"), [("incident list", ("--json", "-")), ("incident show", ("1", "--json"))]
)
def test_an_incident_keeps_its_keys(program, subject, options):
    done = program(*subject.split(), *options, "--ledger", LEDGER)

    assert missing_keys(subject, done.stdout) == []


def test_the_inspection_of_an_outage_keeps_its_keys_and_exits_with_2(program, tmp_path):
    recording = tmp_path / "recording.json"
    recording.write_bytes(stored("vps")["new-include"])

    done = program("inspect", "--replay", recording, "--json")

    assert missing_keys("inspect", done.stdout) == []
    assert done.returncode == 2


def test_the_status_without_an_engine_keeps_its_keys_and_exits_with_3(program):
    done = program("status", "--json")

    assert missing_keys("status", done.stdout) == []
    assert done.returncode == 3


def test_a_backtest_keeps_its_keys():
    assert missing_keys("backtest", as_json(a_report("payments"))) == []


def notification(action=DeliveryAction.OPEN, **fields):
    message = NotificationMessage("id", "shop", NotificationStage.PEOPLE, "Down", **fields)
    return Notification(action, message, "id")


def test_a_webhook_keeps_its_keys():
    body = body_of(notification(cause=StatedCause("payments", "crash", "crash")), 1)

    assert missing_keys("webhook", body) == []


@pytest.mark.parametrize(
    ("event", "action", "fields"),
    [
        ("incident.opened", DeliveryAction.OPEN, {}),
        ("incident.changed", DeliveryAction.CHANGE, {}),
        ("incident.closed", DeliveryAction.CLOSE, {}),
        ("warning.opened", DeliveryAction.OPEN, {"warnings": ("a finding",)}),
        ("warning.closed", DeliveryAction.CLOSE, {"warnings": ("a finding",)}),
        ("fleet.changed", DeliveryAction.OPEN, {"is_notice": True}),
    ],
)
def test_a_webhook_keeps_its_type(event, action, fields):
    assert notification(action, **fields).event == event


async def test_a_handover_keeps_its_keys(tmp_path):
    received = tmp_path / "received.json"
    config = EscalationConfig(command=("tee", str(received)))
    (channel,) = handover_channels(config, SystemClock()).values()

    await channel.send(notification(alarm=EscalationAlarm("id", "asks", "why")))

    assert missing_keys("handover", received.read_text()) == []


def test_each_enumerated_value_exists():
    current = {
        "health": {*Health},
        "node role": {*NodeRole},
        "lane": {*Lane},
        "step result": {*StepResult},
        "webhook stage": {*NotificationStage},
        "handover kind": typing.get_args(typing.get_type_hints(EscalationAlarm)["kind"]),
        "subprotocol": {BINARY, JSON},
        "command about": {ABOUT_REQUEST, ABOUT_QUERY, ABOUT_NODE_REQUEST, ABOUT_NODE_QUERY},
    }

    for subject, values in RELEASED["values"].items():
        assert missing(values, current[subject]) == [], subject


# --- Python ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(("name", "fields"), RELEASED["python"].items())
def test_each_name_of_the_python_api_exists_with_its_fields(name, fields):
    value = getattr(incident_commander, name)
    current = dataclasses.fields(value) if dataclasses.is_dataclass(value) else ()

    assert set(fields) <= {it.name for it in current}
