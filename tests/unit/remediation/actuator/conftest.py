"""Fixture for an actuator with its own journal."""

from pathlib import Path

import pytest

from tests.unit.remediation.actuator.fake_orchestrator import Machine


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    """Return an actuator with its test cluster and simulated shop."""
    return Machine(tmp_path / "journal.sqlite")
