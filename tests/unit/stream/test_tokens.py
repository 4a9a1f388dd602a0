"""``main.py access token``: access tokens, from issuing them to the connections that use them."""

import asyncio
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from websockets.asyncio.client import connect
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.typing import Subprotocol

from engine.core.codec import Malformed
from engine.core.net.access import AccessScope, Grant, check
from engine.core.net.token import load_or_create_token, read_token
from engine.core.paths import DataPaths
from engine.stream.hub import open_hub
from engine.stream.issued_tokens import IssuedTokens, read_revoked
from engine.stream.wire import (
    JSON,
    CommandReply,
    Hello,
    SignedCommand,
    StartStream,
    decode_from_server,
    encode_message,
)
from tests.in_process import run_main

pytestmark = pytest.mark.usefixtures("fast_time")


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path / "run").make()
    load_or_create_token(paths.stream_token)
    return paths


def _issued(paths: DataPaths) -> IssuedTokens:
    return IssuedTokens(paths.stream_token, paths.issued_tokens, paths.revoked_tokens)


def _token(paths: DataPaths, *words: str) -> subprocess.CompletedProcess[str]:
    return run_main("access", "token", "--data-dir", paths.root, *words)


async def _refuses_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, False, "nobody is here")


def test_a_token_is_issued_into_a_file_of_its_own_listed_and_revoked(paths: DataPaths) -> None:
    out = paths.root / "alice.token"
    done = _token(paths, "issue", "alice", "--scope", "operator", "--hours", "8", "--out", str(out))
    assert (done.returncode, done.stderr) == (0, "")
    token = read_token(out)
    grant = check(read_token(paths.stream_token), token, int(time.time() * 1000))

    assert grant is not None
    assert (grant.scope, grant.name) == (AccessScope.OPERATOR, "alice")
    assert 7.9 < (grant.expires_ms / 1000 - time.time()) / 3600 <= 8
    assert out.stat().st_mode & 0o777 == 0o600
    assert token not in done.stdout
    assert "valid    alice" in _token(paths, "list").stdout
    assert _token(paths, "revoke", "alice").returncode == 0
    assert "no tokens have been issued" in _token(paths, "list").stdout
    assert grant.id in read_revoked(paths.revoked_tokens)


@pytest.mark.parametrize(
    ("words", "code", "expected"),
    [
        (("issue", "../alice"), 1, "is not a valid token name"),
        (("issue", "alice", "--hours", "0"), 2, "is not a number of hours"),
        (("issue", "alice", "--hours", "nan"), 2, "is not a number of hours"),
        (("revoke", "bob"), 1, "no token named bob"),
        (("issue", "alice", "--out", "/nowhere/at/all"), 1, "No such file"),
    ],
)
def test_an_invalid_request_gets_a_one_line_error(
    paths: DataPaths, words: tuple[str, ...], code: int, expected: str
) -> None:
    done = _token(paths, *words)

    assert done.returncode == code
    assert expected in done.stderr
    assert done.stderr.count("\n") == 1
    assert _issued(paths).all() == []


def test_a_name_is_given_once_and_no_file_is_overwritten(paths: DataPaths) -> None:
    issued = _issued(paths)
    issued.issue(Grant(AccessScope.VIEWER, "wall"))

    with pytest.raises(Malformed, match="named wall already exists"):
        issued.issue(Grant(AccessScope.VIEWER, "wall"))
    with pytest.raises(Malformed, match="token already exists"):
        issued.issue(Grant(AccessScope.VIEWER, "other"), paths.stream_token)
    assert [grant.name for grant in issued.all()] == ["wall"]


def test_revoking_drops_expired_tokens_from_the_list(paths: DataPaths) -> None:
    issued = _issued(paths)
    for name, expires_ms in (("short", 1_000), ("long", 9_000)):
        issued.issue(Grant(AccessScope.VIEWER, name, expires_ms))
    ids = {grant.name: grant.id for grant in issued.all()}

    issued.revoke("short", 500)
    issued.revoke("long", 2_000)

    assert read_revoked(paths.revoked_tokens) == {ids["long"]: 9_000}


@given(st.binary(max_size=200))
def test_arbitrary_bytes_in_the_revocation_list_do_no_harm(
    tmp_path_factory: pytest.TempPathFactory, data: bytes
) -> None:
    path = tmp_path_factory.mktemp("revoked") / "revoked"
    path.write_bytes(data)

    assert all(until >= 0 for until in read_revoked(path).values())


async def test_a_new_attempt_with_a_revoked_token_does_not_stop_existing_connections_from_closing(
    paths: DataPaths,
) -> None:
    issued = _issued(paths)
    token = read_token(issued.issue(Grant(AccessScope.VIEWER, "wall")))
    async with open_hub(paths, epoch=1, on_command=_refuses_all) as hub:

        def connecting() -> connect:
            headers = {"Authorization": f"Bearer {token}"}
            speaks = [Subprotocol(JSON)]
            return connect(hub.address, additional_headers=headers, subprotocols=speaks, proxy=None)

        async with connecting() as wall:
            await wall.recv()
            issued.revoke("wall", 0)

            with pytest.raises(InvalidStatus):
                await connecting()

            async with asyncio.timeout(5):
                await wall.wait_closed()
            assert wall.close_code == 4401


async def test_a_revoked_token_is_rejected_and_its_connections_are_closed(paths: DataPaths) -> None:
    issued = _issued(paths)
    token = read_token(issued.issue(Grant(AccessScope.VIEWER, "wall")))
    other = read_token(issued.issue(Grant(AccessScope.VIEWER, "door")))
    async with open_hub(paths, epoch=1, on_command=_refuses_all) as hub:

        def connecting(shown: str) -> connect:
            return connect(
                hub.address,
                additional_headers={"Authorization": f"Bearer {shown}"},
                subprotocols=[Subprotocol(JSON)],
                proxy=None,
            )

        async with connecting(token) as wall, connecting(other) as door:
            for connection in (wall, door):
                assert isinstance(decode_from_server(await connection.recv()), Hello)
                await connection.send(encode_message(StartStream()), text=True)
                await connection.recv()
            issued.revoke("wall", 0)
            async with asyncio.timeout(5):
                with suppress(ConnectionClosed):
                    while True:
                        await wall.recv()
            assert (wall.close_code, wall.close_reason) == (4401, "the token was revoked")
            with pytest.raises(InvalidStatus) as caught:
                await connecting(token)
            assert caught.value.response.status_code == 401
            assert hub.clients == 1


async def test_a_command_only_connection_closes_when_its_token_expires(paths: DataPaths) -> None:
    ends_ms = int(time.time() * 1_000) + 400
    token = read_token(_issued(paths).issue(Grant(AccessScope.OPERATOR, "alice", ends_ms)))
    headers, speaks = {"Authorization": f"Bearer {token}"}, [Subprotocol(JSON)]
    async with (
        open_hub(paths, epoch=1, on_command=_refuses_all) as hub,
        connect(
            hub.address, additional_headers=headers, subprotocols=speaks, proxy=None
        ) as connection,
        asyncio.timeout(5),
    ):
        await connection.recv()
        await connection.send(encode_message(SignedCommand("c-1", b"x")), text=True)
        assert isinstance(decode_from_server(await connection.recv()), CommandReply)

        await connection.wait_closed()
        assert (connection.close_code, connection.close_reason) == (4401, "the token has expired")
