"""Logs read through a command: journald units are separated, and a container's log resumes after an exit."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from engine.config.loader import EngineSettings, LogFile
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.integrations.docker.logs import docker_logs
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.logs import follow, kubectl_logs
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.logs import journalctl
from engine.observe.telemetry import log_commands
from engine.observe.telemetry.actuator_logs import log_of_actuator
from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.followed_logs import FollowedLog, FollowedLogs
from engine.observe.telemetry.log_commands import CommandLog
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.source_register import SourceRegister
from engine.server.telemetry import shared_log
from engine.server.telemetry.log_socket import serve_log_socket
from engine.server.telemetry.log_sources import LogSources
from tests.until import until

JOURNAL = """#!/bin/sh
echo "$@" >> {asked}
echo '{{"MESSAGE":"disk is full, says \\\\"UNIT\\\\":\\\\"pay.service\\\\"","PRIORITY":"3","_SYSTEMD_UNIT":"orders.service"}}'
echo '{{"MESSAGE":"Main process exited, code=killed, status=9/KILL","PRIORITY":"5","_SYSTEMD_UNIT":"init.scope","UNIT":"pay.service"}}'
exec sleep 60
"""


async def test_one_journalctl_serves_all_units(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tool, arguments_file = tmp_path / "journalctl", tmp_path / "asked"
    tool.write_text(JOURNAL.format(asked=arguments_file))
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    logs = (LogFile("orders", unit="orders"), LogFile("payments", unit="pay.service"))
    sources = LogSources(EngineSettings("fleet.toml", log=logs), SystemClock())
    followed, seen = FollowedLogs(sources.logs, SourceRegister()), list[LogRecord]()

    def both_spoke() -> bool:
        for batch in followed.poll(1_000):
            seen.extend(it for it in batch.records if isinstance(it, LogRecord))
        return len(seen) == 2

    (command,) = sources.commands
    running = asyncio.create_task(command.run())
    await until(both_spoke)
    running.cancel()
    await asyncio.wait([running])

    assert {(it.service, it.severity) for it in seen} == {("orders", "error"), ("payments", "info")}
    (line,) = arguments_file.read_text().splitlines()
    assert line.endswith("--lines=0 --unit=orders.service --unit=pay.service")


def test_a_unit_with_a_log_file_is_followed_in_the_journal_too() -> None:
    resources = {it: Systemd(unit=it) for it in ("front", "orders")}
    logs = (LogFile("front", path="/var/log/nginx/error.log"), LogFile("orders", unit="orders"))

    sources = LogSources(EngineSettings("fleet.toml", log=logs, resources=resources), SystemClock())

    assert sorted(it.name for it in sources.logs) == [
        "/var/log/nginx/error.log",
        "of front.service",
        "of orders.service",
    ]


async def test_a_command_that_exits_reports_why_and_resumes_from_there(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(log_commands, "RESTART_DELAYS_S", (0.0,))
    begun: list[int] = []

    def argv(since_s: int) -> list[str]:
        begun.append(since_s)
        return [sys.executable, "-c", "print('Error: No such container: orders')"]

    log = CommandLog(argv, SystemClock())
    running = asyncio.create_task(log.run())
    await until(lambda: len([it for it in begun if it]) > 1)
    running.cancel()
    await asyncio.wait([running])

    assert begun[0] == 0
    assert b"Error: No such container: orders" in log.poll()


async def test_a_missing_tool_is_named() -> None:
    log = CommandLog(lambda _: ["/nowhere/docker"], SystemClock())
    running = asyncio.create_task(log.run())
    await until(lambda: bool(log.problem))
    running.cancel()
    await asyncio.wait([running])

    assert log.problem == (
        "/nowhere/docker exited: cannot be started: No such file or directory; check that it is installed"
    )


def test_each_tool_is_invoked_as_its_manual_specifies() -> None:
    assert journalctl(["a.service"])(5)[-2:] == ("--since=@5", "--unit=a.service")
    assert docker_logs("orders")(0) == ("docker", "logs", "--follow", "--tail=0", "orders")
    assert docker_logs("compose", "--project-name=shop", "orders")(9)[:3] == (
        *("docker", "compose", "--project-name=shop"),
    )
    assert "--since-time=1970-01-01T00:00:05Z" in kubectl_logs("orders", "shop")(5)


async def test_the_actuator_forwards_a_containers_log_to_processes_without_access(
    tmp_path: Path,
) -> None:
    paths, clock = DataPaths(tmp_path), SystemClock()
    script = "print(f'asked from {int(since_s > 0)}', flush=True); import time; time.sleep(60)"

    def argv(since_s: int) -> list[str]:
        return [sys.executable, "-c", script.replace("since_s", str(since_s))]

    known, unknown = (
        CommandLog(lambda _: ["docker"], clock, log_of_actuator(paths.log_socket, name))
        for name in ("of container cart", "/etc/shadow")
    )
    running = [asyncio.create_task(log.run()) for log in (known, unknown)]
    await until(lambda: "the actuator is not responding" in known.problem)

    async with serve_log_socket(paths, {"of container cart": argv}):
        lines: list[bytes] = []
        await until(lambda: bool(lines.extend(known.poll()) or lines))
        assert lines == [b"asked from 1"]
        await until(lambda: "no output" in unknown.problem)
        assert unknown.poll() == []
    await until(lambda: bool(known.problem))

    for task in running:
        task.cancel()
    await asyncio.wait(running)
    assert not paths.log_socket.exists()


KUBECTL = """#!/bin/sh
echo begun >> {begun}
echo 'orders: disk is full'
echo 'Unable to connect to the server: dial tcp: lookup cluster: no such host' >&2
{then}
"""


@pytest.fixture
def begun(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return tmp_path / "begun"


def kubectl(begun: Path, then: str) -> None:
    tool = begun.parent / "kubectl"
    tool.write_text(KUBECTL.format(begun=begun, then=then))
    tool.chmod(0o755)


async def test_kubectls_own_messages_are_not_log_lines(begun: Path) -> None:
    kubectl(begun, "exit 1")
    log, lines = CommandLog(kubectl_logs("orders"), SystemClock()), list[bytes]()
    running = asyncio.create_task(log.run())
    await until(lambda: bool(log.problem))
    running.cancel()
    await asyncio.wait([running])
    lines = [line for line in log.poll() if line]

    assert lines == [b"orders: disk is full"]
    assert log.problem.startswith("kubectl exited: Unable to connect to the server")


async def test_all_readers_of_a_log_share_one_process(begun: Path) -> None:
    kubectl(begun, "while sleep 0.1; do echo again; done")
    paths, clock, name = DataPaths(begun.parent), SystemClock(), "of deployment orders"
    logs = [
        CommandLog(lambda _: ["kubectl"], clock, log_of_actuator(paths.log_socket, name))
        for _ in range(5)
    ]
    received: dict[int, list[bytes]] = {index: [] for index in range(5)}

    def all_received() -> bool:
        for index, it in enumerate(logs):
            received[index] += it.poll()
        return all(received.values())

    async with serve_log_socket(paths, {name: kubectl_logs("orders")}):
        running = [asyncio.create_task(it.run()) for it in logs]
        await until(all_received)
        for task in running:
            task.cancel()
        await asyncio.wait(running)
    assert begun.read_text().split() == ["begun"]


async def test_the_log_switches_to_another_process_instance_once_that_is_more_relevant(
    begun: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shared_log, "SOURCE_CHECK_INTERVAL_S", 0.05)
    kubectl(begun, 'echo "$@" >> "$0.asked"; exec sleep 60')
    paths, speaks = DataPaths(begun.parent), ["orders-well"]
    name, argv = follow(Kubernetes("", "shop", "orders"), lambda: speaks[0])
    arguments_file = begun.parent / "kubectl.asked"

    def read(pod: str) -> bool:
        return (
            arguments_file.exists()
            and f"logs pod/{pod} --all-containers=true" in arguments_file.read_text()
        )

    log = CommandLog(argv, SystemClock(), log_of_actuator(paths.log_socket, name))
    async with serve_log_socket(paths, {name: argv}):
        running = asyncio.create_task(log.run())
        await until(lambda: read("orders-well"))
        speaks[0] = "orders-ill"
        await until(lambda: read("orders-ill"))
        running.cancel()
        await asyncio.wait([running])


def test_a_log_that_is_readable_again_drops_its_earlier_error() -> None:
    log = CommandLog(lambda _: ["kubectl"], SystemClock())
    register = SourceRegister()
    followed = FollowedLogs([FollowedLog("of orders", "orders", LogFormat.PLAIN, log)], register)
    log.problem = "kubectl exited: the actuator is not responding"
    list(followed.poll(1_000))
    (before,) = register.states(1_000)
    log.problem = ""
    list(followed.poll(2_000))
    (after,) = register.states(2_000)

    assert (before.speaks, before.why) == (False, "kubectl exited: the actuator is not responding")
    assert (after.speaks, after.why) == (None, "no lines since monitoring began")
