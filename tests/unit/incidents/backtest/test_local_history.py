import asyncio
import gzip
import json
import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.local_history import read_container_events, read_journal, read_log
from engine.reports.backtest.log_counts import LogLineCounter, is_rotated_file, parse_line_time_s

NOW_S = 1_796_119_200
"""2026-12-01 10:00 UTC."""
NAMES = ServiceNames(("orders", "payments"))


def stamp(at_s):
    return datetime.fromtimestamp(at_s, UTC).isoformat()


@pytest.mark.parametrize(
    ("name", "is_one"),
    [
        ("app.log.1", True),
        ("app.log.2.gz", True),
        ("app-20261201.log", True),
        ("app.log-2026-12-01.xz", True),
        ("app.log", False),
        ("apple.log", False),
        ("app-errors.log", False),
    ],
)
def test_rotated_files_are_recognised_by_their_numbers(name, is_one):
    assert is_rotated_file(name, "app.log") is is_one


@pytest.mark.parametrize(
    "line",
    [
        "2026-12-01T10:00:00.5Z ERROR x",
        "2026-12-01 11:00:00,123 +0100 x",
        '10.0.0.1 - bob [01/Dec/2026:11:00:00 +0100] "GET / HTTP/1.1" 200',
    ],
)
def test_a_line_gives_the_time_it_was_written(line):
    assert parse_line_time_s(line, NOW_S) == NOW_S


def test_a_line_of_december_in_a_file_of_january_is_of_the_year_before():
    january_s = NOW_S + 40 * 86_400
    at_s = parse_line_time_s("Dec  1 10:00:00 host orders[1]: x", january_s)
    assert at_s is not None
    assert abs(at_s - NOW_S) < 86_400


def test_a_log_is_read_with_its_compressed_rotations_and_reports_its_start(tmp_path):
    log = tmp_path / "orders.log"
    log.write_text(f"{stamp(NOW_S - 60)} INFO served\n" * 3)
    with gzip.open(tmp_path / "orders.log.1.gz", "wt") as file:
        file.write(f"{stamp(NOW_S - 7_200)} ERROR order 12 failed: connection refused\n" * 2)
    (tmp_path / "orders.log.2.gz").write_bytes(b"no archive")
    tally = LogLineCounter(NOW_S - 86_400, NOW_S)

    reached = read_log(log, "orders", NOW_S - 86_400, tally)

    assert reached.from_s == NOW_S - 7_200
    assert "orders.log.2.gz cannot be read" in reached.note
    error_line, calm = tally.lines()
    assert (error_line.times, error_line.record.severity, calm.times) == (2, "error", 3)
    assert "connection refused" in error_line.record.body


@pytest.fixture
def tools(tmp_path, monkeypatch):
    """Return a function that writes a fake tool with the given output."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def write(name: str, script: str) -> None:
        path = Path(tmp_path / name)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    return write


def test_the_journal_is_read_for_units_that_are_called_like_services(tools):
    journal_entry = {
        "__REALTIME_TIMESTAMP": f"{NOW_S}000000",
        "PRIORITY": "3",
        "MESSAGE": "disk is full",
    }
    tools(
        "journalctl",
        f"""case "$*" in
*--field*) printf 'orders.service\\nssh.service\\n' ;;
*--unit=orders.service*) echo '{json.dumps(journal_entry)}' ;;
*) exit 1 ;;
esac""",
    )
    tally = LogLineCounter(NOW_S - 60, NOW_S + 60)
    assert read_journal(NAMES, NOW_S - 60, NOW_S + 60, tally).from_s == NOW_S
    (line,) = tally.lines()
    assert (line.record.service, line.record.severity) == ("orders", "error")


def test_docker_events_show_starts_and_deaths(tools):
    events = [
        {"time": NOW_S + index, "Action": action, "Actor": {"Attributes": attributes}}
        for index, (action, attributes) in enumerate(
            [
                ("die", {"com.docker.compose.service": "orders", "exitCode": "137"}),
                ("die", {"name": "shop-payments-1", "exitCode": "0"}),
                ("start", {"com.docker.compose.service": "orders"}),
                ("start", {"name": "stranger"}),
            ]
        )
    ]
    tools("docker", "cat <<'END'\n" + "\n".join(map(json.dumps, events)) + "\nEND")
    found, note = asyncio.run(read_container_events("docker", NAMES, NOW_S, NOW_S + 9))
    assert note == ""
    assert found.first_s == NOW_S
    assert [it.service for it in found.starts] == ["orders"]
    assert [it.body for it in found.failures] == ["the container ended with exit code 137"]


def test_kubernetes_warnings_are_read_and_a_refusal_is_reported(tools):
    event = {
        "involvedObject": {"kind": "Pod", "name": "orders-7d9f6c5b8-x2x4z"},
        "type": "Warning",
        "reason": "BackOff",
        "message": "restarting failed container",
        "lastTimestamp": "2026-12-01T10:00:00Z",
    }
    tools("kubectl", f"echo '{json.dumps({'items': [event]})}'")
    found, _ = asyncio.run(read_container_events("kubernetes", NAMES, NOW_S, NOW_S))
    assert [(it.t, it.service) for it in found.failures] == [(NOW_S, "orders")]
    tools("kubectl", "exit 1")
    assert (
        "kubectl failed" in asyncio.run(read_container_events("kubernetes", NAMES, NOW_S, NOW_S))[1]
    )
