"""A program of a real supervisord is restarted only while the exhausted process runs."""

import asyncio
import subprocess
import sys
from contextlib import closing

from engine.consensus.cluster.catalogues import RESTART_EXHAUSTED
from engine.consensus.cluster.generic_actions import exhausted_restart
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.types import OutcomeKind
from engine.integrations.supervisord.binding import Supervisord
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.restart_exhausted import (
    MAX_RESTARTS_PER_HOUR,
    RestartExhaustedHandler,
)
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.unit.remediation.actions.test_start_service import CACHE, CONFIG


async def test_only_the_named_process_is_restarted_and_only_within_the_limit(tmp_path_factory):
    directory = tmp_path_factory.mktemp("exhausted")
    (directory / "main.ini").write_text(CONFIG.format(directory))
    argv = (
        sys.executable,
        "-W",
        "ignore",
        "-m",
        "supervisor.supervisord",
        "-c",
        directory / "main.ini",
    )
    process = await asyncio.create_subprocess_exec(*argv, stdout=subprocess.DEVNULL)
    bindings, clock = {CACHE: Supervisord(str(directory / "s.sock"), CACHE)}, SystemClock()
    try:
        with closing(ExecutorStore(directory / "store.sqlite")) as store:
            reader = ServiceStateReader(bindings, store, clock)
            limit = ActionLog(directory / "limit", clock)
            handler = RestartExhaustedHandler(bindings, reader, limit)
            executor = GuardedExecutor({RESTART_EXHAUSTED: handler}, reader, store)
            async with asyncio.timeout(60):
                while not ((old := await reader.poll(CACHE)) and old.alive):  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
            action = exhausted_restart(CACHE, "worker-pool", "", old.process_instance)
            assert await handler.verify(action) == "the old process still runs"

            done = await executor.perform(ActionKey(b"1" * 32, 0), action)
            assert done.outcome is OutcomeKind.DONE
            assert done.process_instance not in (None, old.process_instance)

            outdated = await executor.perform(ActionKey(b"2" * 32, 0), action)
            assert outdated.outcome is OutcomeKind.NOT_DONE
            assert outdated.reason == "the exhausted process no longer runs"

            for _ in range(MAX_RESTARTS_PER_HOUR - 1):
                limit.record(CACHE)
            again = exhausted_restart(CACHE, "worker-pool", "", done.process_instance)
            limited = await executor.perform(ActionKey(b"3" * 32, 0), again)
            assert limited.outcome is OutcomeKind.NOT_DONE
            assert "within an hour" in limited.reason
            assert (await reader.poll(CACHE)).process_instance == done.process_instance
    finally:
        process.terminate()
        await process.wait()
