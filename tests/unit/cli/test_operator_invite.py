"""The checks that ``main.py access invite`` makes before it exposes the engine."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.access import command as operator
from engine.cli.common.engine_selection import select_engine
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import fetch_config_status
from engine.consensus.cluster.catalogues import SECOND
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.codec import encode
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.stream import local_instances, remote
from engine.stream.saved_engines import SavedEngines
from main import make_parser
from tests.unit.cli.test_policy_command import FakeInstance


def test_without_an_instance_or_a_key_the_error_explains_how_to_get_one(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(local_instances, "live_instances", list)
    monkeypatch.setattr(remote, "live_instances", list)
    monkeypatch.setattr(remote, "SavedEngines", lambda: SavedEngines(tmp_path))

    with pytest.raises(CommandError, match=r"engine --config FILE, .* main.py access invite NAME"):
        select_engine(make_parser().parse_args(["freeze"]))


async def test_an_older_instance_must_be_upgraded_first_and_stays_closed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fetch_status(client: OperatorClient) -> ClusterConfigStatus:
        return replace(await fetch_config_status(client), catalogue=encode(SECOND))

    run = FakeInstance(tmp_path)
    monkeypatch.setattr(operator, "fetch_config_status", fetch_status)
    args = make_parser().parse_args(["access", "invite", "ana", "--listen", "127.0.0.2:0"])
    async with serve_freeze_socket(run.paths.swarm_socket, run.replacements.answer):
        with pytest.raises(
            CommandError, match=r"older ledger format.* First run: main.py admin upgrade"
        ):
            await operator._invite(run.paths, args)
    assert not run.paths.stream_listen.exists()


async def test_the_command_for_the_other_machine_uses_the_installed_program_name(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run = FakeInstance(tmp_path, FakeInstance.begin)
    args = make_parser().parse_args(["access", "invite", "ana", "--address", "ws://127.0.0.1:8700"])
    async with serve_freeze_socket(run.paths.swarm_socket, run.replacements.answer):
        await operator._invite(run.paths, args)

    output = capsys.readouterr().out
    assert re.search(r"before \d\d:\d\d \S+:\n\n  incident-commander access accept ana@127", output)
    assert "ADDRESS" not in output
