"""A flooded log takes a bounded amount of parsing, and still shows its errors."""

from unittest.mock import patch

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader
from engine.observe.telemetry.followed_logs import FollowedLog, FollowedLogs
from engine.observe.telemetry.log_sampling import LogSampler
from engine.observe.telemetry.logs import Tail
from engine.observe.telemetry.source_register import SourceRegister

ERROR = b"OSError: [Errno 28] No space left on device"


def test_a_flood_is_parsed_in_part_and_the_rest_is_reported_as_dropped(tmp_path):
    path, register = tmp_path / "import.log", SourceRegister()
    logs = FollowedLogs([FollowedLog("import", "import", LogFormat.PLAIN, Tail(path))], register)
    assert not list(logs.poll(0))
    rows = b"one row was written\n" * 6_000

    with patch.object(LogReader, "read", autospec=True, side_effect=LogReader.read) as parse:
        for second in range(1, 5):
            with path.open("ab") as file:
                file.write(rows + ERROR + b"\n" + rows)
            (batch,) = logs.poll(1_000 * second)
            assert [it.severity for it in batch.records].count("error") == 1

    assert parse.call_count == 2_500 + 3 * 500
    assert register.add("log import").left_out == 4 * 12_001 - parse.call_count


@pytest.mark.parametrize("line", [b"row %d was written", b"ERROR row %d failed"])
def test_a_stack_trace_in_a_repetitive_flood_stays_whole(line):
    trace = [b"Traceback (most recent call last):", b'  File "a.py", line 3, in run', ERROR]
    flood = [line % it for it in range(5_000)]

    assert LogSampler().sample(flood + trace + flood, 0)[-3:] == trace


def test_an_error_is_chosen_among_lines_that_all_differ():
    flood = [f"imported {chr(0x4E00 + it)}".encode() for it in range(5_000)]

    assert ERROR in LogSampler().sample([*flood, ERROR, *flood], 0)


def test_long_lines_count_by_their_size():
    assert len(LogSampler().sample([b"x" * 60_000] * 200, 0)) < 100


@pytest.mark.parametrize(("writers", "rate"), [(1, 500), (200, 2_000)])
def test_a_log_within_the_rate_loses_nothing(writers, rate):
    sampler, lines = LogSampler(writers), [b"done", ERROR] * rate

    assert all(sampler.sample(lines, second) == lines for second in range(0, 20, 2))
