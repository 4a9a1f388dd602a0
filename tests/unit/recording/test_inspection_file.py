"""A file that is no usable recording gets one clear error, and an inspection leaves it alone."""

import json
import lzma
import os
import stat

import msgspec
import pytest

import main
from engine.agents.recording import inspection_file
from engine.agents.recording.inspection_file import (
    InspectionRecording,
    read_inspection,
    write_inspection,
)
from engine.cli import CommandError
from engine.cli.inspect import command as inspect
from engine.core.codec import Malformed
from engine.observe.host.readings import Instant
from engine.observe.host.recording import HostRecording, StoredAnswer

RECORDING = InspectionRecording(
    release="1",
    request={},
    time_zone="<UTC>0:00",
    outline=[],
    host=HostRecording(
        Instant(1, 1), [StoredAnswer("", "file.bytes", ["/x"], 0, {"bytes": "\udcff"})]
    ),
)
CONTENT = json.dumps(msgspec.to_builtins(RECORDING)).encode()


def run(*words):
    return inspect.run(main.make_parser().parse_args(["inspect", *map(str, words)]))


def test_a_recording_is_private_and_opens_whole(tmp_path):
    write_inspection(path := tmp_path / "case.json.xz", RECORDING)

    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert read_inspection(path) == RECORDING


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
@pytest.mark.parametrize(("caller", "owner"), [("", 0), ("1000", 0), ("33", 33)])
def test_a_directorys_owner_gets_the_recording_only_if_that_user_has_called_sudo(
    tmp_path, monkeypatch, caller, owner
):
    monkeypatch.setenv("SUDO_UID", caller)
    os.chown(tmp_path, 33, 33)

    write_inspection(path := tmp_path / "case.json.xz", RECORDING)

    assert path.stat().st_uid == owner


def test_a_recording_that_was_unpacked_and_saved_by_an_editor_opens(tmp_path):
    (path := tmp_path / "case.json").write_bytes(b"\xef\xbb\xbf" + CONTENT + b"\r\n")

    assert read_inspection(path) == RECORDING


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "is no recording"),
        (b"\x89PNG\xff", "is no recording"),
        (b"[" * 100_000, "is damaged"),
        (CONTENT[:-9], "is damaged"),
        (lzma.compress(CONTENT)[:-20], "is damaged"),
        (b'{"inspection_format": 1}', "is damaged"),
        (b'{"inspection_format": 1, "\\ud800": 1}', "is damaged"),
        (b"[" + b"[]," * 200_001, "lists and objects"),
        (b'{"inspection_format": 2}', "Use a newer release"),
        (b'{"recording_format": 1}', "Use `lab replay`"),
        (lzma.compress(bytes(2 << 20), preset=0), "exceeds the limit of 1 MiB"),
        (bytes(2 << 20), "exceeds the limit of 1 MiB"),
        (CONTENT.replace(b'"request": {}', b'"request": {"config": 1}'), "settings cannot be used"),
    ],
    ids=lambda it: it if isinstance(it, str) else len(it),
)
def test_an_unusable_file_is_refused_with_its_cause(tmp_path, monkeypatch, content, message):
    monkeypatch.setattr(inspection_file, "MAX_BYTES", 1 << 20)
    monkeypatch.setattr(inspection_file, "MAX_CONTAINERS", 200_000)
    (path := tmp_path / "case").write_bytes(content)

    with pytest.raises(CommandError, match=message) as refused:
        run("--replay", path)

    assert refused.value.exit_code == inspect.COULD_NOT_RUN


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(Malformed, match="missing: No such file"):
        read_inspection(tmp_path / "missing")


def test_recording_does_not_replace_another_file(tmp_path):
    (path := tmp_path / "notes.txt").write_text("mine")

    with pytest.raises(CommandError, match="exists and is no recording"):
        run("--record", path)

    assert path.read_text() == "mine"


def test_a_replay_refuses_settings_that_it_would_ignore(tmp_path):
    with pytest.raises(CommandError, match="uses the recorded settings"):
        run("--replay", tmp_path / "case", "--ignore", "host.clock")
