"""The whole deployment cycle: deploy, check, bad update, rollback and destroy.

This test checks the outcomes. ``main.py lab bench deploy`` measures the times.
"""

import contextlib
import tempfile
from pathlib import Path

import pytest

from infra.deploy.journal import DeployRunStore
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict, DeployPhase
from infra.localaws import find_local_aws
from lab.bench.aws.deploy_cycle import run_deploy_cycle

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(900)]

CHECKS = [
    "dynamodb",
    "kinesis",
    "opensearch",
    "lambda",
    "http",
    "websocket",
    "agents",
    "performance",
    "monitoring",
    "paging",
    "settings",
]
PROVES_NOTHING = {"opensearch"}
"""Inconclusive checks: the emulator's collection has no search engine."""


def verdicts(findings: tuple[DeployCheckResult, ...]) -> dict[str, DeployCheckVerdict]:
    return {finding.name: finding.verdict for finding in findings}


def processes_in(directory: Path) -> list[str]:
    """Return the command lines that mention a file in ``directory``."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            found.append(file.read_bytes().replace(b"\0", b" ").decode(errors="replace"))
    return [command for command in found if f"{directory}/" in command]


def test_a_bad_update_is_rolled_back_and_the_previous_build_is_healthy_again() -> None:
    with tempfile.TemporaryDirectory(prefix="deploy-") as name:
        root = Path(name)
        loop = run_deploy_cycle(root, print)

        for report in (loop.deployed, loop.returned):
            found = verdicts(report.findings)
            assert list(found) == CHECKS
            for check, verdict in found.items():
                expected = (
                    {DeployCheckVerdict.CONTROL_PLANE_ONLY}
                    if check in PROVES_NOTHING
                    else {DeployCheckVerdict.OK}
                )
                # A busy machine may need a retry, which is reported and harmless.
                assert verdict in expected | {DeployCheckVerdict.DEGRADED}, (check, report)
            assert report.drifted == ()
        assert loop.returned.build == loop.deployed.build
        assert loop.bad.phase is DeployPhase.ROLLED_BACK
        assert "http: HTTP 503" in loop.bad.reason
        shelf = DeployRunStore(root, "local")
        assert find_local_aws(shelf.emulator) is None, "destroy ends the emulator"
        assert processes_in(root) == [], "and all that it ran"
        assert next(shelf.runs())[1].phase is DeployPhase.DESTROYED
        assert shelf.good() == 0
