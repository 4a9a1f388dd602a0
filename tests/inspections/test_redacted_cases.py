"""Today's redaction of a recording changes none of its conclusions."""

import json

import msgspec
import pytest

from engine.agents.recording.host_redaction import HostRedactor
from engine.observe.host.recording import HostRecording
from tests.inspections.cases import HERE, replay_all, stored


@pytest.mark.parametrize(
    ("fleet", "name"),
    [("apps", "two-faults"), ("aws", "rds-rotated-password"), ("compose", "wrong-env")],
)
def test_a_redacted_recording_replays_the_same(fleet, name):
    expected = (HERE / fleet / f"{name}.txt").read_text().splitlines()
    document = json.loads(stored(fleet)[name])
    host = HostRedactor(expected).recording(msgspec.convert(document["host"], HostRecording))

    content = json.dumps(document | {"host": msgspec.to_builtins(host)}).encode()
    result = replay_all({name: content})[name]

    assert (sorted(result["outline"]), result["gaps"]) == (sorted(expected), [])
