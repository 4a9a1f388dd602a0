"""Stream access control (clients, scopes and expiry), and the plain HTTP endpoints beside the stream."""

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.typing import Origin, Subprotocol

from engine.core.codec import Malformed
from engine.core.net.access import AccessScope, Grant, ListenConfig, check, presented_token, sign
from engine.core.net.certificates import make_certificate
from engine.stream.hub import Hub
from engine.stream.link import ConnectionTarget
from engine.stream.wire import (
    JSON,
    CommandReply,
    Hello,
    SignedCommand,
    StartStream,
    decode_from_server,
    encode_message,
)
from tests.incident_states import calm
from tests.unit.stream.recording_client import TOKEN, RecordingClient
from tests.until import until

pytestmark = pytest.mark.usefixtures("fast_time")


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


def _hub(listen: ListenConfig | None = None) -> Hub:
    return Hub(token=TOKEN, epoch=1, on_command=_takes_all, listen=listen)


@asynccontextmanager
async def _started(hub: Hub, token: str) -> AsyncGenerator[tuple[ClientConnection, Hello]]:
    async with connect(
        hub.address,
        additional_headers={"Authorization": f"Bearer {token}"},
        subprotocols=[Subprotocol(JSON)],
        proxy=None,
    ) as connection:
        hello = decode_from_server(await connection.recv())
        assert isinstance(hello, Hello)
        await connection.send(encode_message(StartStream()), text=True)
        await connection.recv()
        yield connection, hello


async def _get(hub: Hub, path: str, *headers: str) -> tuple[int, str]:
    reader, writer = await asyncio.open_connection("127.0.0.1", int(hub.address.rsplit(":")[-1]))
    lines = [f"GET {path} HTTP/1.1", f"Host: {hub.address.removeprefix('ws://')}", *headers]
    writer.write(("\r\n".join(lines) + "\r\n\r\n").encode())
    answer = (await reader.read()).decode()
    writer.close()
    await writer.wait_closed()
    return int(answer.split()[1]), answer.partition("\r\n\r\n")[2]


# --- tokens --------------------------------------------------------------------------------------


def test_a_signed_token_grants_its_scope_until_it_expires() -> None:
    grant = Grant(AccessScope.VIEWER, "wall display", 5_000)
    token = sign(TOKEN, grant)

    assert check(TOKEN, token, 4_999) == grant
    assert check(TOKEN, token, 5_000) is None
    assert check("u" * 43, token, 0) is None
    assert check(TOKEN, TOKEN, 0) == Grant(AccessScope.ADMIN)


@given(st.text(max_size=80) | st.binary(max_size=60).map(lambda data: f"v1.{data.hex()}.aa"))
def test_arbitrary_text_is_not_a_valid_token(shown: str) -> None:
    assert check(TOKEN, shown, 0) is None


@given(st.integers(0, 200), st.characters(codec="ascii"))
def test_a_token_with_a_changed_character_is_invalid(position: int, letter: str) -> None:
    token = sign(TOKEN, Grant(AccessScope.VIEWER))
    position %= len(token)  # This includes the last character of each part, which has unused bits.
    changed = token[:position] + letter + token[position + 1 :]

    assert changed == token or check(TOKEN, changed, 0) is None


@pytest.mark.parametrize("offered", [["bearer.é"], ["bearer.AA", "bearer.AA"], ["bearer.*"]])
def test_a_handshake_presents_one_token_or_none(offered: list[str]) -> None:
    assert presented_token([], offered) is None
    assert presented_token(["Bearer a", "Bearer b"], []) is None
    assert presented_token(["Bearer a"], ["bearer.YQ"]) is None


async def test_a_viewer_token_is_read_only() -> None:
    async with _hub().serving() as hub:
        token = sign(TOKEN, Grant(AccessScope.VIEWER))
        async with _started(hub, token) as (connection, hello):
            await connection.send(encode_message(SignedCommand("c-1", b"x")), text=True)
            reply = decode_from_server(await connection.recv())

    assert hello.scope == "viewer"
    assert reply == CommandReply("c-1", False, "this token is read-only")


async def test_a_connection_closes_when_its_token_expires() -> None:
    async with _hub().serving() as hub:
        soon = Grant(AccessScope.OPERATOR, "", int(time.time() * 1000) + 1500)
        async with _started(hub, sign(TOKEN, soon)) as (connection, _):
            with suppress(ConnectionClosed):
                async for _ in connection:  # Read until the connection closes.
                    pass

    assert connection.close_code == 4401


# --- names, origins, addresses -------------------------------------------------------------------


async def _from_page(hub: Hub, origin: str) -> None:
    async with connect(
        hub.address,
        origin=Origin(origin),
        additional_headers={"Authorization": f"Bearer {TOKEN}"},
        subprotocols=[Subprotocol(JSON)],
        proxy=None,
    ) as connection:
        assert isinstance(decode_from_server(await connection.recv()), Hello)


async def test_only_pages_from_an_allowed_origin_may_connect() -> None:
    async with _hub(ListenConfig(origins=("https://board.example",))).serving() as hub:
        await _from_page(hub, "https://board.example")
        with pytest.raises(InvalidStatus) as caught:
            await _from_page(hub, "https://evil.example")

        assert caught.value.response.status_code == 403


@pytest.mark.parametrize("host", ["0.0.0.0", "192.0.2.1", "::", "board.example"])
def test_plaintext_is_served_only_on_loopback(host: str) -> None:
    with pytest.raises(Malformed, match="TLS is required"):
        ListenConfig(host).check()


@pytest.mark.parametrize(
    ("host", "known"),
    [
        ("127.0.0.1:80", True),
        ("localhost", True),
        ("[::1]:9", True),
        ("board.example:443", True),
        ("evil.example:443", False),
        ("", False),
        ("127.0.0.1.evil.example:1", False),
    ],
)
def test_only_known_host_names_are_served(host: str, known: bool) -> None:
    assert ListenConfig(names=("board.example",)).answers_to(host) is known


async def test_the_stream_is_the_same_over_tls(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    async with _hub(ListenConfig(certificate=certificate, key=key)).serving() as hub:
        trusted = ConnectionTarget(hub.tls_address, TOKEN, certificate)
        async with RecordingClient(lambda: trusted) as client:
            for at_ms in range(1, 4):
                state = calm(at_ms * 5_000)
                hub.publish(state)
                await until(lambda state=state: client.state == state)  # type: ignore[misc]
        async with RecordingClient(
            lambda: ConnectionTarget(hub.tls_address, TOKEN)
        ) as untrusting_client:
            await until(lambda: untrusting_client.reasons)

    assert "not trusted" in untrusting_client.reasons[0]


# --- plain HTTP endpoints -------------------------------------------------------------------------


async def test_the_health_check_is_public_and_metrics_need_a_token() -> None:
    async with _hub().serving() as hub:
        hub.publish(calm())

        status, body = await _get(hub, "/healthz")
        assert (status, body[:2]) == (200, "ok")
        assert (await _get(hub, "/metrics"))[0] == 401
        status, page = await _get(hub, "/metrics", f"Authorization: Bearer {TOKEN}")
        assert status == 200
        assert "# TYPE controlroom_stream_sent_total counter\n" in page
        assert "controlroom_stream_unauthorised_total 1\n" in page
        assert (await _get(hub, "/other", f"Authorization: Bearer {TOKEN}"))[0] == 404


async def test_an_engine_that_publishes_nothing_is_unhealthy(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("engine.stream.admission.STALE_S", 0.0)
    async with _hub().serving() as hub:
        assert (await _get(hub, "/healthz"))[0] == 503
