"""First use: ``connect`` discovers unconfigured services and monitors them."""

import asyncio
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import submit_and_wait
from engine.config.loader import read_settings
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier
from engine.core.types import CommandId, PlanApproved
from engine.reports.incidents.replay import read_bootstrap_files, read_stamped
from tests.fleet.commands import by_hand, command, environment
from tests.fleet.connected_fleet import PASSWORD, ConnectedFleet

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow]


@pytest.fixture
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ConnectedFleet]:
    fleet = ConnectedFleet(tmp_path_factory.mktemp("connect"))
    try:
        fleet.start()
        yield fleet
    finally:
        fleet.stop()


def _output_files(directory: Path) -> Iterator[Path]:
    """Yield all files except the configuration of the services and their supervisor."""
    given = {"supervisord.conf"}
    return (it for it in directory.rglob("*") if it.is_file() and it.name not in given)


def test_connect_discovers_monitors_and_fixes_services_and_leaks_no_password(
    fleet: ConnectedFleet,
) -> None:
    file, log_path = fleet.directory / "mine.toml", fleet.directory / "said"
    # Limit discovery to this supervisord.
    discovery_args = ["--only", "supervisord", "--supervisord", str(fleet.socket)]
    with log_path.open("wb") as output:
        connect = subprocess.Popen(
            command("connect", str(file), "--yes", "--mode", "auto", *discovery_args),
            env=environment(fleet.directory / "state"),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    try:
        by_hand(lambda: "data directory " in log_path.read_text(), 30, "it does not start watching")
        settings, manifest, rules = read_settings(file)
        assert [it.name for it in manifest.service] == ["order-service", "pricing", "stock"]
        assert {(it.caller, it.callee) for it in manifest.call} == {
            ("order-service", "pricing"),
            ("pricing", "stock"),
            ("stock", "order-service"),
        }
        assert settings.resources.keys() == {"order-service", "pricing", "stock"}
        assert settings.health.keys() == {"order-service", "pricing"}
        assert rules.in_words() == "low auto, medium auto, high auto"

        before = fleet.pids()
        # The agents must see the service alive before it is killed.
        paths = DataPaths(fleet.directory / "state/incident-commander/mine")
        by_hand(paths.engine_ledger.exists, 30, "no ledger")
        by_hand(lambda: _is_ready(fleet), 30, log_path.read_text())
        os.kill(before["OrderService"], signal.SIGKILL)
        # The mode is automatic, but an untried fix needs approval the first time.
        by_hand(lambda: _awaiting_approval(paths), 60, log_path.read_text())
        assert "OrderService" not in fleet.pids()
        _approve(paths)
        by_hand(
            lambda: fleet.pids().get("OrderService", 0) not in {0, before["OrderService"]},
            40,
            log_path.read_text(),
        )
    finally:
        connect.send_signal(signal.SIGTERM)
        assert connect.wait(30) == 0
    for path in _output_files(fleet.directory):
        assert PASSWORD.encode() not in path.read_bytes(), path


def test_repeating_auto_mode_keeps_a_policy_that_was_applied_since(fleet: ConnectedFleet) -> None:
    file, log_path, careful = (fleet.directory / it for it in ("mine.toml", "said", "careful.toml"))
    words = ["connect", str(file), "--yes", "--mode", "auto", "--only", "supervisord"]
    words += ["--supervisord", str(fleet.socket)]
    with log_path.open("wb") as output:
        connect = subprocess.Popen(
            command(*words),
            env=environment(fleet.directory / "state"),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    try:
        by_hand(lambda: _is_ready(fleet), 60, log_path.read_text())
        careful.write_text('[automation]\nlow = "ask"\n[limits]\nattempts = 2\n')
        assert "active from epoch" in _command_output(fleet, "policy", "set", str(careful))
        ordered = "low ask, medium ask, high ask"

        again = _command_output(fleet, *words)

        assert f"active policy: {ordered}\nan operator applied this policy later" in again
        policy = _command_output(fleet, "policy", "show")
        assert ordered in policy
        assert "attempts 2" in policy
    finally:
        connect.send_signal(signal.SIGTERM)
        assert connect.wait(30) == 0


def _command_output(fleet: ConnectedFleet, *words: str) -> str:
    """Run a command that must succeed, and return its output."""
    environs = environment(fleet.directory / "state")
    done = subprocess.run(
        command(*words), env=environs, capture_output=True, text=True, check=False, timeout=150
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def _awaiting_approval(paths: DataPaths) -> IncidentLifecycleState | None:
    """Return the incident whose plan awaits approval."""
    genesis, entries = read_stamped(paths.engine_ledger)
    rules, manifest, _ = read_bootstrap_files(paths.engine_ledger, genesis)
    replay = Replay(IncidentStateMachine(genesis, rules, manifest, Ed25519Verifier()))
    for entry, _, _ in entries:
        replay.apply(entry)
    waits = IncidentStatus.AWAITING_APPROVAL
    return next((it for it in replay.state_machine.open_incidents if it.status is waits), None)


def _approve(paths: DataPaths) -> None:
    """Approve the plan, as the key ``a`` does in the console."""
    incident = _awaiting_approval(paths)
    plan = incident.attempt.live.plan

    def make_operation(command: CommandId) -> PlanApproved:
        digest = plan_digest(plan)
        return PlanApproved(command, incident.key, incident.version, digest, plan.not_after_ms)

    asyncio.run(submit_and_wait(OperatorClient(paths), make_operation, 20))


def _is_ready(fleet: ConnectedFleet) -> bool:
    """Check whether all agents are reporting their observations."""
    result = subprocess.run(
        command("policy", "show"),
        env=environment(fleet.directory / "state"),
        capture_output=True,
        text=True,
        check=False,
    )
    return result.returncode == 0 and "active      " in result.stdout
