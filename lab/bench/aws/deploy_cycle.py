"""Benchmark of a full deployment cycle on a fresh emulator, for ``lab bench deploy``.

Each step runs the real command in a separate process. Steps are timed by the wall clock, and phases
by the deployment journals.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from infra.deploy.journal import DeployProgress, DeployRunStore
from infra.deploy.report import HealthReport
from infra.deploy.run import DeployCheckVerdict, DeployHealthChecked, DeployPhase, DeployRunState
from infra.deploy.source import REPOSITORY
from lab.bench.aws import BenchmarkStepError
from lab.bench.figure import Figure

CYCLE_TARGET_S = 120.0
ROLLBACK_TARGET_S = 30.0
STEP_TIMEOUT_S = 600.0


class DeployCycleResult(msgspec.Struct, frozen=True):
    """Results of one deployment cycle."""

    steps_s: dict[str, float]
    """Wall-clock seconds of each command."""
    cpu_s: float
    """CPU seconds of all commands, excluding the emulator."""
    load: float
    """The machine's one-minute load average."""
    deployed: HealthReport
    """Health report after the good build was deployed."""
    returned: HealthReport
    """Health report after the bad update was rolled back."""
    bad: DeployRunState
    """The deployment run of the bad update."""
    rollback_s: float
    """Seconds from the failed health check to the end of the checks after the rollback."""


def run_deploy_cycle(root: Path, on_progress: Callable[[str], None]) -> DeployCycleResult:
    """Run and time a full deployment cycle on the AWS emulator.

    The cycle deploys a good build, deploys a bad update that is rolled back, and destroys the
    deployment. Health checks run after both deployments. Progress messages go to the given
    callback.

    Raises:
        BenchmarkStepError: A step had an unexpected result.
    """
    shelf = DeployRunStore(root, "local")
    steps: dict[str, float] = {}
    before_s = sum(os.times()[2:4])

    def step(name: str, code: int, *arguments: str) -> None:
        began_s = time.monotonic()
        _command(root, code, *arguments)
        steps[name] = round(time.monotonic() - began_s, 2)
        on_progress(f"{name:<32} {steps[name]:>7.2f} s")

    try:
        step("bootstrap, deploy, eight checks", 0, "apply", "local")
        step("eight checks by hand", 0, "health", "local", "--json", str(root / "good.json"))
        step("bad update, rolled back", 1, "apply", "local", "--rehearse-bad-update")
        bad = next(shelf.runs())[1]
        rollback_s = _rollback_s(shelf)
        step("eight checks after it", 0, "health", "local", "--json", str(root / "back.json"))
    finally:
        step("destroy", 0, "destroy", "local")
    if bad.phase is not DeployPhase.ROLLED_BACK:
        raise BenchmarkStepError(f"the bad update ended in phase {bad.phase.value}: {bad.reason}")
    return DeployCycleResult(
        steps_s=steps,
        cpu_s=round(sum(os.times()[2:4]) - before_s, 1),
        load=round(os.getloadavg()[0], 1),
        deployed=msgspec.json.decode((root / "good.json").read_bytes(), type=HealthReport),
        returned=msgspec.json.decode((root / "back.json").read_bytes(), type=HealthReport),
        bad=bad,
        rollback_s=round(rollback_s, 2),
    )


def deploy_cycle_figures(on_progress: Callable[[str], None]) -> list[Figure]:
    """Run the deployment cycle and return its measurements with their targets.

    Raises:
        BenchmarkStepError: The cycle did not finish.
    """
    with tempfile.TemporaryDirectory(prefix="deploy-bench-") as name:
        loop = run_deploy_cycle(Path(name), on_progress)
    whole_s = round(sum(loop.steps_s.values()), 2)
    unproven = sum(
        finding.verdict is DeployCheckVerdict.CONTROL_PLANE_ONLY
        for finding in loop.deployed.findings
    )
    ok_count = sum(finding.verdict is DeployCheckVerdict.OK for finding in loop.deployed.findings)
    return [
        Figure(
            "full deployment cycle",
            whole_s,
            "s",
            CYCLE_TARGET_S,
            "lower",
            whole_s <= CYCLE_TARGET_S,
            {**loop.steps_s, "processor s": loop.cpu_s, "load": loop.load},
        ),
        Figure(
            "rollback after the failed check",
            loop.rollback_s,
            "s",
            ROLLBACK_TARGET_S,
            "lower",
            loop.rollback_s <= ROLLBACK_TARGET_S,
            {"load": loop.load},
        ),
        Figure(
            "checks that are ok or control-plane-only",
            ok_count + unproven,
            f"of {len(loop.deployed.findings)}",
            len(loop.deployed.findings),
            "higher",
            ok_count + unproven == len(loop.deployed.findings) > 0,
            {"ok": ok_count, "control-plane-only": unproven},
        ),
    ]


def _command(root: Path, code: int, *arguments: str) -> None:
    argv = [sys.executable, str(REPOSITORY / "main.py"), "deploy", *arguments]
    try:
        done = subprocess.run(
            [*argv, "--state", str(root), "--no-install"],
            capture_output=True,
            text=True,
            timeout=STEP_TIMEOUT_S,
            stdin=subprocess.DEVNULL,
        )
    except subprocess.TimeoutExpired:
        raise BenchmarkStepError(
            f"{' '.join(arguments)} took longer than {STEP_TIMEOUT_S:.0f} s"
        ) from None
    if done.returncode != code:
        end = "\n".join((done.stdout + done.stderr).splitlines()[-25:])
        raise BenchmarkStepError(
            f"{' '.join(arguments)} exited with code {done.returncode}, not {code}:\n{end}"
        )


def _rollback_s(shelf: DeployRunStore) -> float:
    """Return how many seconds the rollback of the latest deployment took.

    This is the time from the failed health checks to the health checks after the rollback.
    """
    directory = shelf.newest()
    lines = directory.lines() if directory is not None else []
    checked = [
        line.at_ms
        for line in lines
        if not isinstance(line.what, DeployProgress) and isinstance(line.what, DeployHealthChecked)
    ]
    if len(checked) != 2:
        raise BenchmarkStepError(
            f"the bad update ran the health checks {len(checked)} times instead of twice"
        )
    return (checked[1] - checked[0]) / 1000
