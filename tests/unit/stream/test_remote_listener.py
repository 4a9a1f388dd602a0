"""An operator can set the remote listen address while the engine runs. Clients pin the certificate."""

import asyncio
import resource
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from engine.core.net.certificates import (
    fingerprint_of,
    make_certificate,
    own_certificate,
    read_pem,
)
from engine.core.net.token import read_token
from engine.core.paths import DataPaths
from engine.stream.hub import open_hub
from engine.stream.link import ConnectionTarget
from engine.stream.remote_listener import read_remote_listener_status, request_remote_listener
from engine.stream.wire import CommandReply, SignedCommand
from tests.incident_states import calm
from tests.unit.stream.recording_client import RecordingClient
from tests.until import until

pytestmark = pytest.mark.usefixtures("fast_time")


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


async def test_the_listener_opens_moves_and_closes_while_the_engine_runs(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "run").make()
    async with open_hub(paths, epoch=1, on_command=_takes_all) as hub:
        hub.publish(calm())
        await until(paths.stream_remote_address.exists)
        assert read_remote_listener_status(paths).url == ""

        request_remote_listener(paths, "127.0.0.2:0")
        await until(lambda: read_remote_listener_status(paths).url)
        remote_listener = read_remote_listener_status(paths)
        pem = read_pem(own_certificate(paths.secrets)[0])
        assert remote_listener.url.startswith("wss://127.0.0.2:")
        assert remote_listener.fingerprint == fingerprint_of(pem)
        token = read_token(paths.stream_token)
        async with RecordingClient(
            lambda: ConnectionTarget(remote_listener.url, token, pinned=pem)
        ) as client:
            await until(lambda: client.state)

        request_remote_listener(paths, hub.address.removeprefix("ws://"))
        await until(lambda: "in use" in read_remote_listener_status(paths).why)
        assert read_remote_listener_status(paths).url == hub.tls_address == ""

        request_remote_listener(paths, "127.0.0.2:0")
        await until(lambda: read_remote_listener_status(paths).url)
        paths.stream_listen.unlink()
        await until(lambda: not read_remote_listener_status(paths).url)
        assert hub.tls_address == ""


async def test_nothing_is_sent_to_a_server_with_a_different_certificate(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "run").make()
    other = read_pem(make_certificate(tmp_path)[0])
    async with open_hub(paths, epoch=1, on_command=_takes_all) as hub:
        request_remote_listener(paths, "127.0.0.2:0")
        await until(lambda: read_remote_listener_status(paths).url)
        url, token = read_remote_listener_status(paths).url, read_token(paths.stream_token)
        async with RecordingClient(lambda: ConnectionTarget(url, token, pinned=other)) as client:
            await until(lambda: client.reasons)
        assert (
            "certificate is not trusted: it differs from the one that you acc" in client.reasons[0]
        )
        assert "invite you again" in client.reasons[0]
        async with RecordingClient(lambda: ConnectionTarget(url, token)) as client:
            await until(lambda: client.reasons)
        assert (
            "self-signed certificate; to trust it, get an invitation from the engine"
            in client.reasons[0]
        )
        assert hub.counters.unauthorised == 0


async def test_unauthenticated_remote_connections_leave_room_for_local_clients(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    monkeypatch.setattr("engine.stream.admission.SPARE_DESCRIPTORS", hard - 3)
    paths = DataPaths(tmp_path / "run").make()
    async with open_hub(paths, epoch=1, on_command=_takes_all) as hub, AsyncExitStack() as stack:
        hub.publish(calm())
        request_remote_listener(paths, "127.0.0.2:0")
        await until(lambda: read_remote_listener_status(paths).url)
        port = int(read_remote_listener_status(paths).url.rpartition(":")[2])
        for _ in range(3):
            _, writer = await asyncio.open_connection("127.0.0.2", port)
            stack.callback(writer.close)
        await until(lambda: hub.counters.refused == 2)

        token = read_token(paths.stream_token)
        async with RecordingClient(lambda: ConnectionTarget(hub.address, token)) as client:
            await until(lambda: client.state)


def test_the_engines_own_certificate_is_reused(tmp_path: Path) -> None:
    first = [path.read_bytes() for path in own_certificate(tmp_path)]

    assert [path.read_bytes() for path in own_certificate(tmp_path)] == first
    assert (tmp_path / "stream.key").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("text", ["", "engine", "engine:port", "10.0.0.5:99999999"])
async def test_an_invalid_address_is_reported_and_nothing_breaks(tmp_path: Path, text: str) -> None:
    paths = DataPaths(tmp_path / "run").make()
    paths.stream_listen.write_text(text)
    async with open_hub(paths, epoch=1, on_command=_takes_all):
        await until(paths.stream_remote_address.exists)
        assert read_remote_listener_status(paths).url == ""
        assert bool(read_remote_listener_status(paths).why) == bool(text)
