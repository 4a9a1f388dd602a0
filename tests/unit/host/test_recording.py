"""A replay gives the recorded answers, and never asks the machine."""

import asyncio
import errno
import json
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from enum import Enum

import msgspec
import pytest

from engine.observe.host import clock, files, identity, processes
from engine.observe.host.readings import as_strand, reading
from engine.observe.host.recording import StoredAnswer
from tests.replayed import record, replay, replayed


class Colour(Enum):
    RED = "red"


class Row(msgspec.Struct):
    colour: Colour
    cells: tuple[object, ...]


class RefusedError(Exception):
    def __init__(self, reason, *, code):
        super().__init__(reason)
        self.code = code


ROW = Row(Colour.RED, (b"\xff\0", Decimal("1.5"), {1: {"a"}}, float("inf"), None))


@reading("example.row", classes=(RefusedError,))
async def row(name: str) -> list[Row]:
    if name == "locked":
        raise RefusedError("locked", code=7)
    return [ROW]


def test_a_replay_reads_a_file_that_no_longer_exists(tmp_path):
    (path := tmp_path / "site.conf").write_text("listen 80;")

    def observe():
        content = files.read_regular(path, 3, offset=-3)
        return content.data, content.status.st_mtime_ns, files.entries(tmp_path)

    seen, recording = record(observe)
    path.unlink()

    assert seen[0] == b"80;"
    assert replay(recording, observe) == (seen, [])


def test_the_readings_of_processes_and_accounts_are_replayed():
    def observe():
        pid = identity.own_pid()
        return (
            processes.arguments_of(pid),
            list(processes.process_tree(pid)),
            processes.open_files(pid),
            identity.account(0).pw_name,
            identity.uname().nodename,
            files.filesystem_status("/").f_bavail,
        )

    assert replayed(observe)[3] == "root"


def test_an_error_is_replayed_with_its_class_and_details(tmp_path):
    def observe():
        with pytest.raises(FileNotFoundError) as missing:
            files.status(tmp_path / "missing")
        with pytest.raises(RefusedError) as refused:
            asyncio.run(row("locked"))
        return missing.value.errno, str(missing.value), refused.value.code

    assert replayed(observe)[::2] == (errno.ENOENT, 7)


def test_a_coroutine_is_replayed_with_the_types_of_its_result():
    assert replayed(lambda: asyncio.run(row("open"))) == [ROW]


def test_each_strand_gets_its_own_answers_whichever_runs_first(tmp_path):
    path = tmp_path / "counter"

    def observe(order, writes):
        found = {}
        for name in order:
            if writes:
                writes(name)
            with ThreadPoolExecutor() as pool:
                found[name] = pool.submit(as_strand(name, files.read_text), path).result()
        return found

    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT)
    _, recording = record(lambda: observe("ab", lambda it: os.write(descriptor, it.encode())))
    os.close(descriptor)

    assert replay(recording, lambda: observe("ba", None)) == ({"a": "a", "b": "ab"}, [])


def test_the_clocks_of_a_replay_are_those_of_the_recording():
    def observe():
        before_ns = clock.monotonic_ns()
        clock.sleep(0.01)
        return clock.time_ns(), clock.monotonic_ns() - before_ns

    assert replayed(observe)[1] >= 10_000_000


def test_a_question_that_was_not_recorded_is_an_error_and_a_gap():
    _, recording = record(lambda: None)

    assert replay(recording, lambda: files.exists("/")) == (
        False,
        ['no answer to file.status ["/", true]'],
    )


@pytest.mark.parametrize(
    "access",
    [
        lambda directory: (directory / "new").write_text("x"),
        lambda directory: list(directory.iterdir()),
        lambda directory: subprocess.run(["touch", directory / "new"], check=True),
        lambda _: socket.getaddrinfo("127.0.0.1", 9),
    ],
)
def test_a_replay_refuses_an_access_that_is_no_reading(tmp_path, access):
    _, recording = record(lambda: None)

    with pytest.raises(PermissionError, match="A replay does not touch"):
        replay(recording, lambda: access(tmp_path))

    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("value", "error"),
    [
        ({"class": ["Popen", {"args": "true"}]}, None),
        ({"unknown": 1}, None),
        (None, {"classes": ["SystemExit", "exec"], "arguments": ["1"], "attributes": {}}),
    ],
)
def test_a_recording_cannot_name_a_class_that_the_reading_does_not_declare(value, error):
    _, recording = record(lambda: None)
    subject = json.loads('["/", true]')
    recording.answers.append(StoredAnswer("", "file.status", subject, 0, value, error))

    found, gaps = replay(recording, lambda: files.exists("/"))

    assert not found
    assert "is invalid" in gaps[0]


def test_a_thread_that_outlives_a_replay_still_does_not_touch_the_machine(tmp_path):
    _, recording = record(lambda: None)
    late, _ = replay(recording, lambda: as_strand("late", (tmp_path / "new").touch))

    with pytest.raises(PermissionError, match="A replay does not touch"):
        late()
