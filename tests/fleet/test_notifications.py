"""With real processes, a failure leads to a page and a Slack reply that is recorded in the log."""

import asyncio
import os
import signal
import subprocess
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from itertools import pairwise
from pathlib import Path

import pytest

from engine.consensus.ledger.sqlite import open_ledger
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import lock_holder_pid
from engine.core.process.scheduler import IDLE_TICK_S
from engine.core.process.socket_file import call_socket
from engine.core.process.supervisor import read_states
from engine.observe.platforms.status_protocol import FOLLOW_REQUEST
from engine.outputs.notify.self_monitoring import DEAD_MAN_MS, NO_ENGINE
from tests.fleet.commands import command, environment
from tests.receivers.office import Office, open_office
from tests.until import until

# Not marked `world`: its only service is a file, and its swarm is mostly idle.
pytestmark = [pytest.mark.fleet, pytest.mark.slow]

BASELINE_S = 15
"""Healthy time before the failure."""
SETTINGS = """
name = "tickets"
[checks]
host = false  # A parallel test may fill a disk, which would cause another notification.
[[service]]
name = "orders"
kind = "http"
release = "1"
[resources.orders]
type = "command"
status = ["{program}"]
restart = ["{program}", "restart"]
"""
STATUS = """#!/bin/sh
# Nothing restarts it: it runs while its file is there.
[ -e {folder}/orders.pid ] && echo "pid 4711"
"""


class Service:
    """A service that runs until it is stopped and can only be started manually."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / "orders.pid"
        self.program = directory / "orders.sh"
        self.program.write_text(STATUS.format(folder=directory))
        self.program.chmod(0o700)
        self.start()

    def start(self) -> None:
        self._file.touch()

    def stop(self) -> None:
        self._file.unlink()


@asynccontextmanager
async def an_engine(directory: Path, service: Service, office: Office) -> AsyncGenerator[DataPaths]:
    settings, paths = directory / "tickets.toml", DataPaths(directory / "run")
    notify_settings = office.settings('slack = "#incidents"', 'page = "pagerduty"')
    settings.write_text(SETTINGS.format(program=service.program) + notify_settings)
    words = command("serve", "engine", "--config", str(settings), "--data-dir", str(paths.root))
    with (directory / "engine.said").open("wb") as log_file:
        engine = await asyncio.create_subprocess_exec(
            *words,
            stdin=subprocess.PIPE,
            stdout=log_file,
            stderr=log_file,
            env=environment(directory),
        )
        try:
            yield paths
        finally:
            if engine.returncode is None:
                engine.terminate()
            await engine.wait()


async def ask(directory: Path, *words: str) -> tuple[int, str]:
    process = await asyncio.create_subprocess_exec(
        *command(*words),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=environment(directory),
    )
    output, _ = await process.communicate()
    return process.returncode or 0, output.decode()


def in_the_log(paths: DataPaths, text: bytes) -> bool:
    store = open_ledger(paths.engine_ledger)
    try:
        return any(text in part for entry in store.read_all() for part in entry.batch)
    finally:
        store.close()


async def test_a_failure_is_paged_acknowledged_and_resolved(tmp_path: Path) -> None:
    run, service = str(tmp_path / "run"), Service(tmp_path)
    async with (
        open_office(tmp_path) as office,
        an_engine(tmp_path, service, office) as paths,
    ):
        await until(lambda: "teller" in read_states(paths.processes), 60)
        await until(lambda: office.slack.sockets, 60)
        await until(lambda: paths.stream_address.exists(), 60)
        await asyncio.sleep(BASELINE_S)
        code, output = await ask(tmp_path, "notify", "authorize", "--data-dir", run)
        assert code == 0, output
        code, output = await ask(tmp_path, "serve", "notifier", "--data-dir", run)
        assert (code, "is running. Stop it first" in output) == (1, True), output

        service.stop()
        await until(lambda: office.pagerduty.alerts, 90)
        assert len(office.slack.roots) == 1
        assert "orders" in office.pagerduty.events[0]["payload"]["summary"]
        await until(lambda: in_the_log(paths, b"called"), 30)

        # After the notifier restarts, nobody is paged twice and replies are received again.
        os.kill(read_states(paths.processes)["teller"].pid, signal.SIGKILL)
        await until(lambda: len(office.slack.sockets) > 1, 60)
        (message,) = office.slack.roots
        name = message["metadata"]["event_payload"]["name"]
        await office.slack.click("e1", "acknowledge", name, "ana")
        await until(lambda: "Acknowledged by ana" in office.slack.roots[0]["text"], 30)
        await until(lambda: in_the_log(paths, b"ana"), 30)

        service.start()
        await until(lambda: "Resolved" in office.slack.roots[0]["text"], 90)
        await until(lambda: office.pagerduty.alerts[0]["status"] == "resolved", 60)
        assert (len(office.pagerduty.alerts), len(office.slack.roots)) == (1, 1)


async def test_a_killed_engine_is_reported_and_the_next_one_takes_over(
    tmp_path: Path,
) -> None:
    service = Service(tmp_path)
    async with open_office(tmp_path) as office:
        async with an_engine(tmp_path, service, office) as paths:
            await until(lambda: office.slack.sockets, 60)
            await until(lambda: paths.stream_address.exists(), 60)
            await asyncio.sleep(BASELINE_S)
            before = read_states(paths.processes)["teller"].pid
            os.kill(lock_holder_pid(paths.engine), signal.SIGKILL)
            await until(lambda: office.pagerduty.alerts, 60)
            assert NO_ENGINE in office.pagerduty.events[0]["payload"]["summary"]

        async with an_engine(tmp_path, service, office) as paths:
            await until(lambda: office.pagerduty.alerts[0]["status"] == "resolved", 90)
            after = read_states(paths.processes)["teller"].pid
            assert after not in (0, before)
            assert not Path(f"/proc/{before}").exists()
        assert not Path(f"/proc/{after}").exists()
        assert len(office.pagerduty.alerts) == 1


async def until_idle(paths: DataPaths) -> None:
    """Wait until the actuator sends the status at its idle rate, which it does only if all agents are idle."""
    reader, writer = await call_socket(paths.status_socket)
    writer.write(FOLLOW_REQUEST)
    times = deque([0.0], maxlen=4)
    while len(times) < 4 or any(b - a < 0.75 * IDLE_TICK_S for a, b in pairwise(times)):
        if (
            not await reader.readline()
        ):  # The actuator has reopened the socket, or we asked too late.
            writer.close()
            return await until_idle(paths)
        times.append(asyncio.get_running_loop().time())
    writer.close()
    return None


@pytest.mark.timeout(400)
async def test_an_idle_instance_sends_nothing_and_then_pages_for_a_failure(tmp_path: Path) -> None:
    service = Service(tmp_path)
    async with open_office(tmp_path) as office, an_engine(tmp_path, service, office) as paths:
        await until(lambda: office.slack.sockets and paths.status_socket.exists(), 120)
        await until_idle(paths)
        await asyncio.sleep(2 * DEAD_MAN_MS / 1_000)
        assert not office.slack.roots

        service.stop()

        await until(lambda: office.pagerduty.alerts, 90)
        assert "orders" in office.pagerduty.events[0]["payload"]["summary"]
