"""The server binaries in our wheels start on this machine, as the user who will run them."""

import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.command import examine
from engine.core.process import server_binaries

REPOSITORY = Path(__file__).resolve().parents[2]
pytestmark = pytest.mark.fleet


def test_doctor_finds_nothing_missing() -> None:
    missing = [finding for finding in examine() if finding.status is DoctorStatus.MISSING]

    assert missing == []


def test_doctor_exits_0_when_nothing_is_missing() -> None:
    answer = subprocess.run(
        [sys.executable, "main.py", "doctor", "--plain"],
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
        check=False,
    )

    assert (answer.returncode, answer.stderr) == (0, "")
    assert "PostgreSQL" in answer.stdout


def test_newest_postgres_is_chosen() -> None:
    directory = server_binaries.postgres_bin_directory()

    assert directory is not None
    version = subprocess.run(
        [directory / "initdb", "--version"], capture_output=True, text=True, check=True
    )
    assert "PostgreSQL) 18." in version.stdout
