"""The stream's JSON has `managed_by`, and its binary format the stored name."""

import json

from msgspec.structs import replace

from engine.stream.binary import EMPTY, encode_changes
from engine.stream.state import Health, ScreenState, ServiceRow
from engine.stream.state_delta import diff
from engine.stream.wire import Delta, StateSnapshot, decode_from_server, encode_message

ROW = ServiceRow("db", Health.OK, "v1", 7, 1.0, 0.0, 2.0, managed_by="systemd")
STATE = ScreenState(at_ms=1, services={"db": ROW})


def test_snapshots_and_deltas_name_the_orchestrator_once() -> None:
    for part, message in (
        ("state", StateSnapshot(1, 1, STATE)),
        ("changes", Delta(1, 1, 2, diff(EMPTY, STATE))),
    ):
        encoded = encode_message(message)

        row = json.loads(encoded)[part]["services"]["db"]
        assert row["managed_by"] == "systemd"
        assert "mended_by" not in row
        assert decode_from_server(encoded) == message


def test_a_delta_without_changed_services_has_no_table_of_them() -> None:
    delta = Delta(1, 1, 2, diff(STATE, replace(STATE, at_ms=2)))

    assert "services" not in json.loads(encode_message(delta))["changes"]


def test_the_binary_format_has_only_the_former_key() -> None:
    encoded = encode_changes(EMPTY, STATE)

    assert b"mended_by" in encoded
    assert b"managed_by" not in encoded
