"""The soak test (``main.py lab soak``) on an ordinary fleet that ``main.py connect`` discovered.

``make test-full`` runs one harmless scenario and one fault for each detection method, all on one
fleet. ``make bench-night`` runs the whole soak test.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.fleet.commands import by_hand, command, environment
from tests.fleet.post_office import PostOffice
from tests.fleet.post_office.faults import FAULTS, JOB, check_fault

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.timeout(400),
]

AFTER_S = 5
"""Quiet time. A later false alarm fails the next scenario, which expects a different service."""
UNTIL_IT_IS_ENDED = """
works = "! test -e under-way"
[[scenario]]
name = "long"
begin = "touch under-way"
end = "rm under-way"
blame = "counter"
fixes = "people"
lasts_s = 90
"""


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PostOffice]:
    office = PostOffice(tmp_path_factory.mktemp("office"))
    written = (office.directory / "day.toml").read_text()
    (office.directory / "short.toml").write_text(f"after_s = {AFTER_S}\n{written}")
    try:
        office.start("--mode", "auto")
        yield office
    finally:
        office.stop()


@contextmanager
def day(
    office: PostOffice, file: str, *words: str
) -> Iterator[tuple[subprocess.Popen[bytes], Callable[[], str]]]:
    """Run the command with supervisorctl on ``PATH``. Yield the process and an output reader."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    output = office.directory / "day.said"
    with output.open("wb") as log_file:
        process = subprocess.Popen(
            command("lab", "soak", file, "--yes", "--data-dir", str(office.data_dir), *words),
            cwd=office.directory,
            env=environment(office.directory / "state") | {"PATH": path},
            stdin=subprocess.DEVNULL,
            stdout=log_file,
            stderr=log_file,
            start_new_session=True,
        )
    try:
        yield process, output.read_text
    finally:
        process.terminate()  # The command undoes the current fault.
        process.wait(60)


def test_a_soak_test_distinguishes_normal_activity_from_a_fault(office: PostOffice) -> None:
    with day(office, "short.toml", "--only", "rotate-logs", "kill-scale", "--json", "day.json") as (
        it,
        read_output,
    ):
        by_hand(lambda: it.poll() is not None, 240, read_output())

    found = json.loads((office.directory / "day.json").read_text())["scenes"]
    rotated, kill = sorted(found, key=lambda it: not it["quiet"])
    assert (rotated["answer"], rotated["done"]) == ("left in peace", []), read_output()
    assert (kill["answer"], kill["blamed"]) == ("mended", ["scale"]), read_output()
    assert kill["done"] == ["restarted scale"], read_output()
    assert (
        "1 fault, 1 quiet scenario: 0 false alarms, 0 needless actions, 0 missed" in read_output()
    )
    assert it.returncode == 0


def test_ctrl_c_ends_the_fault_under_way(office: PostOffice) -> None:
    """Runs before faults whose incidents stay open for a minute, as a soak test needs a calm start."""
    (office.directory / "long.toml").write_text(UNTIL_IT_IS_ENDED)
    in_progress_marker = office.directory / "under-way"
    with day(office, "long.toml", "--only", "long") as (it, read_output):
        by_hand(in_progress_marker.exists, 60, read_output())
        it.send_signal(signal.SIGINT)
        it.wait(60)

    assert not in_progress_marker.exists(), read_output()
    assert it.returncode == 128 + signal.SIGINT, read_output()
    assert "1 not run" in read_output()


def test_a_hanging_service_is_restarted(office: PostOffice) -> None:
    check_fault(office, FAULTS["hang"])


def test_failures_from_a_full_disk_are_escalated(office: PostOffice) -> None:
    check_fault(office, FAULTS["disk"])


def test_a_failed_job_is_escalated(office: PostOffice) -> None:
    check_fault(office, JOB)
    office.verify()


@pytest.mark.night
@pytest.mark.timeout(3_600)
def test_the_whole_soak_test_passes(office: PostOffice, capfd: pytest.CaptureFixture[str]) -> None:
    with day(office, "day.toml", "--json", "day.json") as (it, read_output):
        it.wait()

    with capfd.disabled():
        sys.stdout.write(read_output())
    assert it.returncode == 0
