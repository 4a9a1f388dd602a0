"""End to end on AWS: an alarm opens an incident, the swarm decides, and a task is replaced.

Only the cloud is emulated. The emulator evaluates the alarm on the task's metrics, SNS delivers it
to five agents' queues, the task logs a cause, ECS replaces the process, the alarm clears, and
the ledger's copy in DynamoDB verifies.
"""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
import pytest_asyncio

from chaos.drill.observation import LedgerTail
from engine.consensus.state_machine import IncidentStatus
from engine.core.paths import DataPaths
from engine.core.types import OutcomeKind
from infra.localaws import LocalAws, RunningEmulator
from lab.aws_emulator.task_processes import task_pids
from lab.bench.aws.alarm import delay_s, monitored_s, prepare_engine
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]

REPOSITORY = Path(__file__).resolve().parents[2]


@pytest_asyncio.fixture
async def aws(tmp_path: Path) -> AsyncGenerator[RunningEmulator]:
    async with LocalAws(tmp_path / "aws") as running:
        yield running


async def test_an_alarm_is_remediated_on_aws_and_the_ledger_copy_verifies(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    queue, config = prepare_engine(aws, tmp_path)
    paths = DataPaths(tmp_path / "run")
    engine = await asyncio.create_subprocess_exec(
        sys.executable, "main.py", "--traceback", "serve", "engine", "--config", str(config), "--data-dir", str(paths.root),
        cwd=REPOSITORY, env={**os.environ, **aws.environment()}, stdin=asyncio.subprocess.PIPE,
    )  # fmt: skip
    try:
        watch = LedgerTail(paths)
        await until(lambda: len(task_pids(aws)) == 1, 30)
        [sick] = task_pids(aws)
        await until(lambda: monitored_s(paths) > 15, 60)  # A new service is not evaluated yet.
        os.kill(sick, signal.SIGUSR2)

        def is_fixed() -> bool:
            watch.poll()
            return watch.state_machine is not None and watch.state_machine.closed > 0

        await until(is_fixed, 90)
        assert watch.state_machine is not None
        [incident] = watch.state_machine.incidents.values()
        assert incident.status is IncidentStatus.RECOVERED
        assert incident.attempt.outcomes == {0: OutcomeKind.DONE}
        [healthy_pid] = task_pids(aws)
        assert healthy_pid != sick
        # The benchmark checks the 2 s target. This limit is loose so that a busy machine passes.
        assert delay_s(aws, queue, paths) < 15.0
        await _copy_verifies(aws, paths)
        kinesis = aws.client("kinesis")
        shard = kinesis.describe_stream(StreamName="events")["StreamDescription"]["Shards"][0]
        at = kinesis.get_shard_iterator(
            StreamName="events", ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
        )["ShardIterator"]
        records = kinesis.get_records(ShardIterator=at)["Records"]
        assert any(b'"what":"acted"' in record["Data"] for record in records)
    finally:
        assert engine.stdin is not None
        engine.stdin.close()
        await asyncio.wait_for(engine.wait(), 30)


async def _copy_verifies(aws: RunningEmulator, paths: DataPaths) -> None:
    """Check that the command accepts the copy once its last entry is sealed."""
    environment = {**os.environ, **aws.environment()}
    answer = b""

    async def verified() -> bool:
        nonlocal answer
        process = await asyncio.create_subprocess_exec(
            sys.executable, str(REPOSITORY / "main.py"), "admin", "verify", "--trust", str(paths.genesis),
            "dynamodb:ledger", cwd=paths.root, env=environment, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        answer, _ = await process.communicate()
        return process.returncode == 0

    for _ in range(10):
        if await verified():
            break
    assert b"a quorum sealed its end" in answer
    assert b"1 incidents, 1 certificates" in answer
