"""A stopped program of a real supervisord is started only for the stop that the plan names."""

import asyncio
import subprocess
import sys
from contextlib import closing

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import OutcomeKind, ServiceName, StartService
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.supervisord.client import call_supervisord
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.start_service import StartServiceHandler
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader

CACHE = ServiceName("cache")
CONFIG = """
[supervisord]
nodaemon=true
logfile={0}/log
pidfile={0}/pid
childlogdir={0}
[unix_http_server]
file={0}/s.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[program:cache]
command=/bin/sleep 600
startsecs=0
"""


async def test_only_the_named_stop_is_ended(tmp_path_factory):
    directory = tmp_path_factory.mktemp("start")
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
            handler = StartServiceHandler(bindings, reader, ActionLog(directory / "limit", clock))
            executor = GuardedExecutor({StartService: handler}, reader, store)
            async with asyncio.timeout(60):
                while not ((status := await reader.poll(CACHE)) and status.alive):  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
            await call_supervisord(bindings[CACHE], "stopProcess", CACHE, True, timeout_s=30)
            life = (await reader.poll(CACHE)).life
            assert life.state is ProcessLifecycleState.STOPPED

            reports = [
                await executor.perform(ActionKey(bytes([at]) * 32, 0), StartService(CACHE, stop_ms))
                for at, stop_ms in enumerate((life.since_ms - 60_000, life.since_ms, life.since_ms))
            ]

            assert [(it.outcome, it.reason) for it in reports] == [
                (OutcomeKind.NOT_DONE, "the service was stopped again since the plan was made"),
                (OutcomeKind.DONE, ""),
                (OutcomeKind.NOT_DONE, "the service is no longer stopped"),
            ]
            assert (await reader.poll(CACHE)).process_instance == reports[1].process_instance
    finally:
        process.terminate()
        await process.wait()
