"""Authentication with a personal key: what the key grants, what it does not, and for how long."""

import asyncio
import json
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.cli.common.operator_client import OperatorClient
from engine.consensus.cluster.operator_requests import PolicyStatusRequest
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.net.access import AccessScope
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, KeyRevoked, OperatorInvited, OperatorRole
from engine.stream.hub import CommandHandler, Hub, open_hub
from engine.stream.key_auth import SIGNED_TOKEN_PREFIX, signed_token, verify_signed_token
from engine.stream.remote import NotAdmitted, RemoteEngine
from engine.stream.saved_engines import SavedEngine
from engine.stream.wire import ABOUT_QUERY, ABOUT_REQUEST, CommandReply, SignedCommand
from tests.cluster_harness import (
    OPERATOR,
    OTHER_OPERATOR,
    UNKNOWN_AUTHOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.incident_states import calm
from tests.unit.stream.recording_client import RecordingClient
from tests.until import until

pytestmark = pytest.mark.usefixtures("fast_time")
ANA = AuthorId("ana")
NOW_MS = 1_000_000


def _invited() -> ClusterHarness:
    """Return a cluster in which Ana has a one-time key."""
    harness = ClusterHarness()
    harness.submit(
        OPERATOR,
        OperatorInvited(harness.command(), ANA, *harness.key_of(ANA), OperatorRole.RESPOND, 9),
    )
    harness.begin_epoch()
    return harness


def _shown(harness: ClusterHarness, name: AuthorId, at_ms: int = NOW_MS) -> str:
    return signed_token(name, harness.genesis.cluster, signer_of(name), at_ms)


def test_operator_and_guest_keys_grant_their_own_scopes() -> None:
    harness = _invited()

    for name, scope in ((OPERATOR, AccessScope.OPERATOR), (ANA, AccessScope.GUEST)):
        grant = verify_signed_token(
            _shown(harness, name), harness.genesis, VERIFIER, NOW_MS + 59_000
        )
        assert (grant.name, grant.scope) == (name, scope)
        assert grant.public_key == signer_of(name).public_key


def test_a_wrong_key_time_or_cluster_grants_nothing() -> None:
    harness, elsewhere = _invited(), ClusterHarness(name="elsewhere")

    for shown, why in (
        (_shown(harness, UNKNOWN_AUTHOR), "does not count"),
        (signed_token(OPERATOR, harness.genesis.cluster, signer_of(ANA), NOW_MS), "does not count"),
        (_shown(harness, OPERATOR, NOW_MS - 61_000), "differ by 61 s"),
        (_shown(harness, OPERATOR, NOW_MS + 61_000), "differ by 61 s"),
        (_shown(elsewhere, OPERATOR), "another cluster"),
    ):
        with pytest.raises(Malformed, match=why):
            verify_signed_token(shown, harness.genesis, VERIFIER, NOW_MS)


@given(st.text(max_size=600))
def test_arbitrary_text_grants_nothing(text: str) -> None:
    with pytest.raises(Malformed):
        verify_signed_token(SIGNED_TOKEN_PREFIX + text, ClusterHarness().genesis, VERIFIER, NOW_MS)


# --- connections ----------------------------------------------------------------------------------


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


@asynccontextmanager
async def _engine(
    harness: ClusterHarness, directory: Path, on_command: CommandHandler = _takes_all
) -> AsyncGenerator[Hub]:
    paths = DataPaths(directory / "run").make()
    epoch_config = lambda: harness.state_machine.genesis  # noqa: E731 -- as the engine hands it in
    async with open_hub(paths, epoch=1, on_command=on_command, epoch_config=epoch_config) as hub:
        hub.publish(calm())
        yield hub


def _remote_engine(harness: ClusterHarness, hub: Hub, name: AuthorId) -> RemoteEngine:
    return RemoteEngine(SavedEngine(hub.address, name, harness.genesis.cluster), signer_of(name))


async def test_a_revoked_operator_is_disconnected_and_cannot_reconnect(tmp_path: Path) -> None:
    harness = ClusterHarness()
    async with _engine(harness, tmp_path) as hub:
        bob = _remote_engine(harness, hub, OTHER_OPERATOR)
        async with RecordingClient(bob.target) as client:
            await until(lambda: client.state)
            harness.submit(OPERATOR, KeyRevoked(harness.command(), OTHER_OPERATOR))
            assert (await bob.send_command(lambda: SignedCommand("still", b"x"))).accepted

            harness.begin_epoch()
            await until(lambda: len(client.reasons) > 1)
            assert client.reasons[0] == "your key is no longer valid"
            assert "your key is no longer valid" in client.reasons[1]
        with pytest.raises(NotAdmitted, match="your key is unknown or was revoked"):
            await bob.send_command(lambda: SignedCommand("late", b"x"))


async def test_a_one_time_key_sees_no_state_and_may_send_only_one_command(tmp_path: Path) -> None:
    harness = _invited()
    async with _engine(harness, tmp_path) as hub:
        ana = _remote_engine(harness, hub, ANA)
        async with RecordingClient(ana.target) as client:
            await until(lambda: client.reasons)
        assert client.state is None
        assert "can only be used to register your own key" in client.reasons[0]
        assert (await ana.send_command(lambda: SignedCommand("c-1", b"x"))).accepted
        assert ana.epoch == harness.genesis.epoch


async def test_a_remote_client_signs_for_the_epoch_that_it_is_shown(tmp_path: Path) -> None:
    harness = ClusterHarness()
    async with _engine(harness, tmp_path) as hub:
        remote = _remote_engine(harness, hub, OPERATOR)
        operator = remote.operator()
        with pytest.raises(ValueError, match="not sent its current epoch yet"):
            operator.freeze(1)
        link = remote.link(lambda _: None)
        following = asyncio.create_task(link.run())
        swarm = calm().swarm
        assert swarm is not None
        await until(lambda: remote.epoch is not None)
        assert operator.epoch == swarm.epoch
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)


async def test_an_abandoned_query_is_cancelled_but_a_command_is_not(
    tmp_path: Path,
) -> None:
    started, given_up, obeyed, may_finish = list[str](), list[str](), list[str](), asyncio.Event()

    async def slowly(command: SignedCommand) -> CommandReply:
        started.append(command.id)
        try:
            await may_finish.wait()
        except asyncio.CancelledError:
            given_up.append(command.id)
            raise
        obeyed.append(command.id)
        return CommandReply(command.id, True)

    harness = ClusterHarness()
    async with _engine(harness, tmp_path, slowly) as hub:
        bob = _remote_engine(harness, hub, OTHER_OPERATOR)
        for name, about in (("order", ""), ("question", ABOUT_QUERY)):
            request = bob.send_command(
                lambda name=name, about=about: SignedCommand(name, b"x", about=about)
            )
            waiting = asyncio.create_task(request)
            await until(lambda name=name: name in started)
            waiting.cancel()
            await asyncio.wait([waiting])
        await until(lambda: given_up)
        may_finish.set()
        await until(lambda: obeyed)

    assert (given_up, obeyed) == (["question"], ["order"])


async def test_terminal_escapes_from_a_remote_engine_are_removed(tmp_path: Path) -> None:
    text = "a\x1b[2Jb\r\nc\td\rover\x9b0m \\b"
    names = {"people": ["\x1b]0;x\x07", "C:\\boot \b\r\x7f\x85 é\n"]}

    async def answer(command: SignedCommand) -> CommandReply:
        return CommandReply(
            command.id, True, json.dumps(names) if command.about == ABOUT_REQUEST else text
        )

    harness = ClusterHarness()
    async with _engine(harness, tmp_path, answer) as hub:
        bob = _remote_engine(harness, hub, OTHER_OPERATOR)
        reply = await bob.send_command(lambda: SignedCommand("c-1", b"x", about=ABOUT_QUERY))
        client = OperatorClient(bob)
        response = await client.ask(PolicyStatusRequest(*client.request_header()))

    assert reply.reason == "a [2Jb\r\nc\td over 0m \\b"
    assert json.loads(response) == {"people": [" ]0;x ", "C:\\boot      é\n"]}


def test_the_login_proof_is_signed_afresh_for_each_connection() -> None:
    harness = ClusterHarness()
    known = SavedEngine("ws://127.0.0.1:1", OPERATOR, harness.genesis.cluster)
    remote = RemoteEngine(known, signer_of(OPERATOR), SystemClock())
    first = remote.target().token
    time.sleep(0.002)

    assert remote.target().token != first
