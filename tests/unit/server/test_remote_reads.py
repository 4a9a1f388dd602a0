"""The engine runs read-only commands for remote operators, with their time zone and width."""

import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.operator_requests import (
    ClusterStatusRequest,
    OperatorRequest,
    ReadOnlyCommandRequest,
    sign_operator_request,
)
from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import CommandId
from engine.server.operators import remote_reads
from engine.server.operators.remote_reads import RemoteReadRunner
from tests.cluster_harness import OPERATOR, UNKNOWN_AUTHOR, VERIFIER, ClusterHarness, signer_of

PROGRAM = """
import os, sys, time
if "fail" in sys.argv: sys.exit("nothing\\nis there")
if "much" in sys.argv: print("x" * 2_000_000)
if "slow" in sys.argv: time.sleep(9)
print(*sys.argv[1:], os.environ["IC_COLUMNS"], time.strftime("%z"))
"""


@pytest.fixture
def readings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RemoteReadRunner:
    program = tmp_path / "program.py"
    program.write_text(PROGRAM)
    monkeypatch.setattr(remote_reads, "MAIN", program)
    clock, paths = SystemClock(), DataPaths(Path("run"))
    return RemoteReadRunner(paths, Replay(ClusterHarness().state_machine), VERIFIER, clock)


def _read_request(*words: str) -> ReadOnlyCommandRequest:
    now_ms = SystemClock().unix_ms()
    return ReadOnlyCommandRequest(
        ClusterHarness().genesis.cluster, OPERATOR, now_ms, words, 120, 88
    )


async def _run_request(readings: RemoteReadRunner, request: OperatorRequest) -> tuple[str, bool]:
    return await readings.answer(sign_operator_request(request, signer_of(OPERATOR)))


async def test_a_question_is_answered_by_the_command_itself(readings: RemoteReadRunner) -> None:
    assert await _run_request(readings, _read_request("ask", "why?")) == (
        "ask why? --data-dir run 88 +0200\n",
        False,
    )


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (("ask", "fail"), "nothing\nis there"),
        (("ask", "much"), "too long to send"),
        (("ask", "--ledger=x"), "only on the engine's host"),
        (("engine",), "only on the engine's host"),
        (("ask", "why\0"), "null byte"),
    ],
)
async def test_a_failed_read_reports_the_reason(
    readings: RemoteReadRunner, words: tuple[str, ...], why: str
) -> None:
    output, refused = await _run_request(readings, _read_request(*words))

    assert refused
    assert why in output
    assert sys.executable not in output


async def test_what_takes_too_long_reports_a_timeout(
    readings: RemoteReadRunner, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote_reads, "TIMEOUT_S", 1.0)

    output, refused = await _run_request(readings, _read_request("ask", "slow"))

    assert refused
    assert "did not respond within 1 s" in output
    assert sys.executable not in output


async def test_an_invalid_time_zone_is_rejected(readings: RemoteReadRunner) -> None:
    request = replace(_read_request("ask"), minutes_east=1 << 62)

    assert await _run_request(readings, request) == ("refused: invalid time zone", True)


async def test_nobody_else_and_nothing_else_is_answered(readings: RemoteReadRunner) -> None:
    request = _read_request("ask")
    reply = await readings.answer(sign_operator_request(request, signer_of(UNKNOWN_AUTHOR)))
    other = ClusterStatusRequest(request.cluster, OPERATOR, request.at_ms, CommandId(""))

    assert reply.words == "refused: the signature is invalid"
    assert await _run_request(readings, other) == (
        "refused: the request is not a read-only command",
        True,
    )
