"""Telling a health check whose command is missing from one that reports a failure."""

import pytest

from engine.integrations.docker.state import HealthResult


@pytest.mark.parametrize(
    ("output", "could_not_run"),
    [
        ("/bin/sh: 1: curl: not found\n", True),
        ("sh: wget: not found\n", True),
        ("/bin/bash: line 1: curl: command not found\n", True),
        ('{"error": "table users: not found"}', False),
        ("check failed: bucket uploads: not found\n", False),
    ],
)
def test_only_the_shell_can_report_a_missing_command(output: str, could_not_run: bool) -> None:
    assert HealthResult(exit_code=1, output=output).could_not_run is could_not_run
