"""An engine's real listeners and state machine, with a ledger that a timer advances in place of agents."""

import asyncio
import shlex
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli.access import accept_invitation
from engine.cli.common import submit
from engine.cli.node import add as node_add
from engine.cli.node import join_client
from engine.cli.node.join_client import JoinClient, JoinCredential, services_in_file
from engine.consensus.bus.remote import RemoteBusConfig, write_remote_bus
from engine.consensus.bus.server import own_server
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, Operation, Submission
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.agent.agent_replacement import AgentReplacementManager
from engine.server.nodes.enrolment import Enrolment, awaited_key
from engine.server.nodes.join_token_text import is_token, read_token
from engine.server.nodes.membership import NodeCredentials
from engine.server.operators.first_operator import FirstOperator
from engine.server.operators.operator_commands import OperatorCommandRouter
from engine.stream import commands
from engine.stream.hub import open_hub
from engine.stream.invitation import read_invitation
from engine.stream.remote_listener import read_remote_listener_status, request_remote_listener
from engine.stream.saved_engines import SavedEngine
from main import make_parser
from tests.cluster_harness import OPERATOR, VERIFIER, ClusterHarness
from tests.memory_bus import MemoryBus
from tests.until import until

TICK_S = 0.02
TICKS_PER_EPOCH = 10


class Instance:
    """An engine whose commands take effect a few ticks after an epoch's first, as with real agents."""

    def __init__(
        self, directory: Path, monkeypatch: pytest.MonkeyPatch, catalogue: Catalogue = NEWEST
    ) -> None:
        self.directory, self.harness = directory, ClusterHarness()
        self.paths = DataPaths(directory / "run").make()
        self.harness.genesis = replace(self.harness.genesis, catalogue=catalogue.digest)
        key = Ed25519Signer.load_or_create(self.paths.operator_key)
        self.harness.genesis.operators[OPERATOR] = key.public_key
        self.state_machine = self.harness.state_machine = self.harness.new_state_machine()
        genesis_file.write(self.harness.genesis, self.paths.genesis)
        write_remote_bus(self.paths, RemoteBusConfig((own_server(self.paths, "127.0.0.2:8701"),)))
        # Without agents nobody signs the proof of an epoch.
        monkeypatch.setattr(
            commands, "read_epoch_configs", lambda *_: self.state_machine.epoch_configs
        )
        for module in (accept_invitation, node_add, submit):
            monkeypatch.setattr(module, "POLL_INTERVAL_S", TICK_S)
        for module in (join_client, submit):
            monkeypatch.setattr(module, "RESUBMIT_AFTER_S", 0.3)
        monkeypatch.setattr(join_client, "RETRY_S", 0.1)
        self.replay, clock = Replay(self.state_machine), SystemClock()
        self.channel = OperatorCommandRouter(
            self.paths, self.replay, VERIFIER, MemoryBus(), clock, None, None
        )
        monkeypatch.setattr(self.channel, "bring_in", self._commit_submission)
        nobody = Supervisor(clock, lambda _: None)
        self._answers = AgentReplacementManager(
            self.paths, self.replay, VERIFIER, nobody, clock, self._commit_submission
        )
        self.channel.grant = self._answers.answer
        self.channel.join = Enrolment(self.paths, self.replay, VERIFIER, clock).answer
        self.named_operators: dict[AuthorId, bytes] = {}
        self._first = FirstOperator(
            self.paths, self.state_machine, self.named_operators, clock, self._commit_submission
        )
        self.channel.enrol_first = self._first.answer
        self._address = "127.0.0.2:0"

    def _commit_submission(self, submission: Submission, payload: bytes) -> str:
        self._answers.followed(self.state_machine.apply(1, submission, payload))
        return ""

    def submit(self, author: AuthorId, operation: Operation) -> None:
        """Apply an operation directly, without a CLI command."""
        self._commit_submission(*self.harness.sign(author, operation))

    async def _end_epochs(self) -> None:
        while True:
            await asyncio.sleep(TICK_S)
            if self.state_machine.changes.boundary is not None:
                await asyncio.sleep(TICKS_PER_EPOCH * TICK_S)
                self.harness.begin_epoch()

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Listen, at the same address each time."""
        async with (
            open_hub(
                self.paths,
                epoch=1,
                on_command=self.channel.take,
                epoch_config=lambda: self.state_machine.genesis,
                awaited=lambda it: (
                    awaited_key(self.paths, it, SystemClock().unix_ms()) or self._first.key_of(it)
                ),
            ),
            serve_freeze_socket(self.paths.swarm_socket, self._answers.answer),
        ):
            request_remote_listener(self.paths, self._address)
            await until(lambda: read_remote_listener_status(self.paths).url)
            self._address = read_remote_listener_status(self.paths).url.removeprefix("wss://")
            ending = asyncio.create_task(self._end_epochs())
            try:
                yield
            finally:
                ending.cancel()

    async def command(self, line: str) -> None:
        """Run a command of the operator on the engine's host."""
        words = [*shlex.split(line), "--data-dir", str(self.paths.root)]
        args = make_parser().parse_args(words)
        await asyncio.to_thread(args.run, args)

    async def join(self, word: str, name: str, *services: str, host: str = "") -> NodeCredentials:
        """Join as the node ``name`` with ``services``, from the directory of ``host``."""
        invitation = read_token(word) if is_token(word) else read_invitation(word)
        credential = JoinCredential(invitation, is_token(word))
        certificate = await asyncio.to_thread(credential.certificate, 30)
        credentials = NodeCredentials(DataPaths(self.directory / (host or name)))
        credentials.begin(
            SavedEngine(invitation.url, AuthorId(name), invitation.cluster, certificate)
        )
        if not credentials.paths.settings.exists():
            tables = (f'[[service]]\nname = "{it}"\n' for it in services)
            credentials.paths.settings.write_text("\n".join([f'name = "{name}"\n', *tables]))
        found = services_in_file(credentials.paths.settings, name)
        await JoinClient(credentials, credential, 30).until_joined(found)
        return credentials

    def nodes_by_service(self) -> dict[str, str]:
        """Return the node of each service that is not on the engine's host."""
        return {it.name: it.node for it in self.state_machine.manifest.service if it.node}
