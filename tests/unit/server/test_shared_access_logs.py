"""The actuator follows containers through Docker's socket and the journal once, and taps access lines."""

import asyncio
import json
import os
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from engine.config.loader import EngineSettings
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.integrations.docker.binding import Compose
from engine.integrations.systemd.binding import Systemd
from engine.remediation.resources.bindings import Binding
from engine.server.telemetry import shared_log
from engine.server.telemetry.log_socket import serve_log_socket
from engine.server.telemetry.log_sources import LogSources
from tests.until import until

GOOD = '10.0.0.1 - - [26/Dec/2026:15:06:40 +0000] "GET / HTTP/1.1" 200 2'
BAD = GOOD.replace(" 200 ", " 502 ")


def install(directory: Path, monkeypatch: pytest.MonkeyPatch, name: str, script: str) -> Path:
    """Put a tool on the PATH, and return the file in which it records its calls."""
    (directory / name).write_text(f'#!/bin/sh\necho "$@" >> "$0.calls"\n{script}\n')
    (directory / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{directory}:{os.environ['PATH']}")
    return directory / f"{name}.calls"


@asynccontextmanager
async def followed(
    directory: Path, binding: Binding
) -> AsyncGenerator[tuple[LogSources, list[LogSources]]]:
    """Yield the log sources of the actuator and of three agents."""
    paths, clock = DataPaths(directory), SystemClock()
    settings = EngineSettings("fleet.toml", resources={"web": binding})
    own = LogSources(settings, clock)
    agents = [LogSources(settings, clock, paths.log_socket) for _ in range(3)]
    async with serve_log_socket(paths, own.privileged_commands, own.openers, own.taps):
        running = [asyncio.create_task(it.commands[0].run()) for it in agents]
        yield own, agents
        for task in running:
            task.cancel()
        await asyncio.wait(running)


class DockerDaemon:
    """The three routes of Docker's API that the follower uses, for one running container."""

    def __init__(self) -> None:
        self.streams: dict[str, asyncio.StreamWriter] = {}
        self.queries: dict[str, dict[str, list[str]]] = {}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        url = urlsplit((await reader.readuntil(b"\r\n\r\n")).split()[1].decode())
        self.queries[url.path] = parse_qs(url.query)
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n")
        if url.path == "/containers/json":
            writer.write(b'[{"Id":"a","State":"running"},{"Id":"old","State":"exited"}]')
        else:
            self.streams[url.path] = writer
            await reader.read()
        writer.close()

    def announce(self, action: str, container: str, time_ns: int) -> None:
        event = {"Action": action, "Actor": {"ID": container}, "timeNano": time_ns}
        self.streams["/events"].write(json.dumps(event).encode() + b"\n")

    async def log(self, container: str, *lines: str) -> None:
        path = f"/containers/{container}/logs"
        await until(lambda: path in self.streams)
        frames = b"".join(
            b"\1\0\0\0" + (len(it) + 1).to_bytes(4) + f"{it}\n".encode() for it in lines
        )
        for at in range(0, len(frames), 5):
            self.streams[path].write(frames[at : at + 5])
            await asyncio.sleep(0)


async def test_containers_are_followed_without_a_process_for_each(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # The path of a socket is limited to about 100 bytes.
    calls = install(tmp_path, monkeypatch, "docker", "echo unix://docker.sock")
    docker, seen = DockerDaemon(), list[bytes]()
    async with (
        await asyncio.start_unix_server(docker.serve, "docker.sock"),
        followed(tmp_path, Compose("shop", "web")) as (own, agents),
    ):

        async def receives(line: bytes) -> None:
            await until(lambda: seen.extend(agents[0].commands[0].poll()) or line in seen)

        await docker.log("a", *[GOOD] * 50, BAD)
        await receives(BAD.encode())
        docker.announce("start", "b", 1)
        await docker.log("b", "new replica")
        await receives(b"new replica")
        docker.streams.pop("/containers/a/logs").close()
        docker.announce("die", "a", 7_000_000_005)
        docker.announce("start", "a", 8_000_000_000)
        await docker.log("a", "restarted")
        await receives(b"restarted")

    assert docker.queries["/containers/a/logs"]["since"] == ["7.000000005"]
    assert "/containers/old/logs" not in docker.queries
    assert [it.status for it in own.access_streams[0].drain()[0]] == [200] * 50 + [502]
    assert seen.count(GOOD.encode()) < 25
    assert len(calls.read_text().splitlines()) == 1


async def test_a_tap_gets_quick_lines_together_and_before_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(shared_log, "TAP_INTERVAL_S", 3_600)
    monkeypatch.setattr(shared_log, "FIRST_CLIENT_WAIT_S", 0)
    chunks, seen = [b"line\n"] * 50, list[int | str]()

    class Log:
        async def read(self, _limit: int) -> bytes:
            if not chunks:
                raise OSError("closed")
            return chunks.pop()

        def feed(self, lines: list[bytes]) -> list[bytes]:
            seen.append(len(lines))
            return lines

        def set_error(self, error: str) -> None:
            seen.append(error)

    log = shared_log.SharedLog(lambda _: ["log"], lambda _: nullcontext(Log()), Log())
    following = asyncio.create_task(log.follow_for_tap())
    await until(lambda: "closed" in seen)
    following.cancel()
    await asyncio.wait([following])
    assert seen[:4] == ["", 1, 49, "closed"]


async def test_all_agents_share_one_journalctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    entries = (
        json.dumps({"MESSAGE": it, "_SYSTEMD_UNIT": "web.service"}, separators=(",", ":"))
        for it in (GOOD, BAD)
    )
    (tmp_path / "journal").write_text("\n".join(entries) + "\n")
    script = f"while sleep 0.1; do cat {tmp_path}/journal; done"
    calls = install(tmp_path, monkeypatch, "journalctl", script)
    async with followed(tmp_path, Systemd(unit="web")) as (own, agents):
        for agent in agents:
            await until(lambda log=agent.logs[0]: any(b" 502 " in it for it in log.lines.poll()))

    assert {it.status for it in own.access_streams[0].drain()[0]} == {200, 502}
    assert len(calls.read_text().splitlines()) == 1
