"""``main.py access accept`` gives the invitee a valid key, or one line with the reason."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest

from engine.cli import CommandError
from engine.cli.access import accept_invitation
from engine.cli.access.accept_invitation import accept, forget
from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, decode
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.core.types import (
    AuthorId,
    Digest,
    KeyRevoked,
    OperatorInvited,
    OperatorRole,
    Signed,
    Submission,
)
from engine.server.agent.agent_replacement import AgentReplacementManager
from engine.server.operators.operator_commands import OperatorCommandRouter
from engine.stream.hub import open_hub
from engine.stream.invitation import OperatorInvitation
from engine.stream.remote import RemoteEngine
from engine.stream.remote_listener import read_remote_listener_status, request_remote_listener
from engine.stream.saved_engines import SavedEngine, SavedEngines
from engine.stream.wire import CommandReply, SignedCommand
from tests.cluster_harness import OPERATOR, VERIFIER, ClusterHarness
from tests.memory_bus import MemoryBus
from tests.until import until

ANA = AuthorId("ana")
SEED = b"test/once".ljust(32, b".")
"""Seed of the key that the test cluster uses for ``once``."""


class Inviting:
    """A fake engine that commits each submission at once and starts an epoch for it."""

    def __init__(self, directory: Path) -> None:
        self.harness = ClusterHarness()
        once = self.harness.key_of(ANA, "once")
        self.harness.submit(
            OPERATOR, OperatorInvited(self.harness.command(), ANA, *once, OperatorRole.RESPOND, 9)
        )
        self.harness.begin_epoch()
        self.paths = DataPaths(directory / "run").make()
        self.received: list[str] = []
        self._number = 100
        replay, clock, bus = Replay(self.harness.state_machine), SystemClock(), MemoryBus()
        nobody = Supervisor(clock, lambda _: None)
        self._channel = OperatorCommandRouter(self.paths, replay, VERIFIER, bus, clock, None, None)
        self._channel.grant = AgentReplacementManager(
            self.paths, replay, VERIFIER, nobody, clock, lambda *_: ""
        ).answer

    async def take(self, command: SignedCommand) -> CommandReply:
        self.received.append(command.about)
        reply = await self._channel.take(command)
        if reply.accepted and not command.about:
            submission = decode(decode(command.payload, Signed).payload, Submission)
            self._number += 1
            self.harness.state_machine.apply(self._number, submission, command.payload)
            self.harness.begin_epoch()
        return reply

    @asynccontextmanager
    async def open(self) -> AsyncGenerator[OperatorInvitation]:
        """Accept remote connections, and yield the invitation."""
        genesis = lambda: self.harness.state_machine.genesis  # noqa: E731 -- as the engine hands it in
        async with open_hub(self.paths, epoch=1, on_command=self.take, epoch_config=genesis):
            request_remote_listener(self.paths, "127.0.0.2:0")
            await until(lambda: read_remote_listener_status(self.paths).url)
            remote_listener, cluster = (
                read_remote_listener_status(self.paths),
                self.harness.genesis.cluster,
            )
            until_ms = SystemClock().unix_ms() + 60_000
            at = remote_listener.url.removeprefix("wss://")
            yield OperatorInvitation(
                ANA, at, cluster, "shop", SEED, until_ms, remote_listener.fingerprint
            )
        self._channel.close()


@pytest.fixture
def inviting(tmp_path: Path) -> Inviting:
    return Inviting(tmp_path)


@pytest.fixture
def engines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SavedEngines:
    """Return the saved engines on Ana's machine."""
    engines = SavedEngines(tmp_path / "engines")
    monkeypatch.setattr(accept_invitation, "SavedEngines", lambda: engines)
    monkeypatch.setattr(accept_invitation, "POLL_INTERVAL_S", 0.05)
    return engines


async def test_accepting_an_invitation_creates_a_valid_personal_key(
    inviting: Inviting, engines: SavedEngines, capsys: pytest.CaptureFixture[str]
) -> None:
    async with inviting.open() as invitation:
        await accept(invitation.word, None)

        known = engines.read("shop")
        operators = inviting.harness.state_machine.genesis.operators
        assert (known.person, known.url) == (ANA, invitation.url)
        assert operators[ANA] == engines.signer("shop").public_key
        assert "you are registered as the operator ana" in capsys.readouterr().out

        own = operators[ANA]
        for again in (invitation, msgspec.structs.replace(invitation, until_ms=1)):
            await accept(again.word, None)
            assert "you are already registered as the operator ana" in capsys.readouterr().out
        assert operators[ANA] == engines.signer("shop").public_key == own

        inviting.harness.submit(OPERATOR, KeyRevoked(inviting.harness.command(), ANA))
        inviting.harness.begin_epoch()
        with pytest.raises(
            CommandError, match="already used, or is revoked, damaged or expired; ask"
        ):
            await accept(invitation.word, None)

    forget("shop")
    assert engines.names() == []
    with pytest.raises(CommandError, match="no saved engine is named 'shop'"):
        forget("shop")


async def test_a_tunnel_to_ones_own_machine_needs_no_certificate(
    inviting: Inviting, engines: SavedEngines
) -> None:
    async with inviting.open() as invitation:
        inner = inviting.paths.stream_address.read_text().strip().removeprefix("ws://")
        by_tunnel = msgspec.structs.replace(invitation, address=inner, fingerprint=b"")

        await accept(by_tunnel.word, "prod")

        assert engines.read("prod").url == f"ws://{inner}"
        operators = inviting.harness.state_machine.genesis.operators
        assert operators[ANA] == engines.signer("prod").public_key


async def test_an_invalid_invitation_leaves_no_files_and_submits_nothing(
    inviting: Inviting, engines: SavedEngines
) -> None:
    async def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    web = await asyncio.start_server(answer, "127.0.0.1", 0)
    async with web, inviting.open() as invitation:
        plain = f"127.0.0.1:{web.sockets[0].getsockname()[1]}"
        for change, why in (
            (
                {"until_ms": 1},
                "has expired; ask an admin for a new invitation: main.py access invite",
            ),
            ({"fingerprint": b"x" * 32}, "certificate does not match the invitation"),
            ({"address": "127.0.0.2:1"}, "the engine was refused. Check that the engine"),
            ({"address": plain}, "is not an engine. Check that the engine is running at that"),
            ({"seed": b"x" * 32}, "already used, or is revoked, damaged or expired"),
            ({"cluster": Digest(b"x" * 32)}, "is damaged, or is not for the engine at 127"),
        ):
            with pytest.raises(CommandError, match=why):
                await accept(msgspec.structs.replace(invitation, **change).word, None)
        other = SavedEngine("wss://10.0.0.5:1", ANA, Digest(b"o" * 32))
        engines.begin("shop", other)
        engines.remember("shop", other)
        with pytest.raises(Malformed, match="another engine is already saved as shop"):
            await accept(invitation.word, None)

    assert inviting.received == []
    assert engines.names() == ["shop"]
    assert sorted(it.name for it in engines.directory.iterdir()) == ["shop.json", "shop.key"]


@pytest.mark.parametrize("begun", [True, False])
async def test_an_accept_interrupted_after_the_key_was_committed_can_be_repeated(
    inviting: Inviting, engines: SavedEngines, monkeypatch: pytest.MonkeyPatch, *, begun: bool
) -> None:
    """This works whether or not the key's epoch has started in the meantime."""
    submit, begin = RemoteEngine.send_command, inviting.harness.begin_epoch

    async def interrupted(remote: RemoteEngine, make: Callable[[], SignedCommand]) -> CommandReply:
        await submit(remote, make)
        raise asyncio.CancelledError

    async with inviting.open() as invitation:
        with monkeypatch.context() as patch:
            patch.setattr(RemoteEngine, "send_command", interrupted)
            if not begun:
                patch.setattr(inviting.harness, "begin_epoch", lambda: None)
            with pytest.raises(asyncio.CancelledError):
                await accept(invitation.word, None)
        assert engines.names() == []
        if not begun:
            asyncio.get_running_loop().call_later(0.2, begin)

        await accept(invitation.word, None)

        own = engines.signer("shop").public_key
        assert inviting.harness.state_machine.genesis.operators[ANA] == own
    assert sorted(it.name for it in engines.directory.iterdir()) == ["shop.json", "shop.key"]
