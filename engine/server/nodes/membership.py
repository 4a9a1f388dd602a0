"""A node's stored membership in a swarm: its identity, the cluster configuration and bus access."""

import secrets
import shutil
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from engine.consensus.bus.nats import BusCredential
from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import RemoteBusConfig, RemoteBusServer
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.ledger.epoch_file import append_epoch_proofs
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.toml_files import toml_text
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Signer
from engine.core.types import AuthorId
from engine.remediation.actuator.socket_reply import refusal_reason
from engine.server.external_monitor.standby_settings import StandbySettings
from engine.server.nodes.join_protocol import (
    ABOUT,
    AgentProgress,
    HostedAgent,
    NodeInventory,
    NodeRequest,
    NodeResponse,
    StandbyReport,
    signed_request,
)
from engine.server.nodes.names import resolve_name_conflicts
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import SavedEngine
from engine.stream.wire import SignedCommand

BUS_NEEDS_PERMISSION = f"the bus server starts once an operator allows it on the engine's host: {COMMAND} node bus {{}}"
MAX_BYTES = 64 << 10
MAX_RESPONSE_BYTES = 4 << 20


class NodeCredentials:
    """The keys and configuration files in a node's data directory, and the requests that update them."""

    def __init__(self, paths: DataPaths) -> None:
        """Use the data directory ``paths``, which need not exist yet."""
        self.paths = paths
        self._known = paths.node_membership

    def is_there(self) -> bool:
        """Check whether this machine has joined the swarm or has started to."""
        return self._known.exists()

    def begin(self, known: SavedEngine) -> None:
        """Start joining a swarm: save the engine's connection details and create the node's keys."""
        genesis, root = self.paths.genesis, self.paths.root
        if genesis.exists() and (former := genesis_file.read(genesis).cluster) != known.cluster:
            # ``leave`` keeps the old swarm's journal, and a new swarm may have the same name.
            root.rename(root.with_name(f"{root.name}.{former.hex()[:8]}.{secrets.token_hex(2)}"))
        self.paths.make()
        replace_file(self._known, msgspec.json.encode(known), mode=PRIVATE)
        Ed25519Signer.load_or_create(self._key)
        BusKey(self._bus_key(known))

    def renew_key(self) -> None:
        """Generate a new signing key for this node, because the swarm has revoked the old one."""
        self._key.unlink(missing_ok=True)
        Ed25519Signer.load_or_create(self._key)

    @property
    def has_joined(self) -> bool:
        """Whether this node has finished joining and has received the cluster's configuration files."""
        return self.is_there() and self.paths.genesis.exists()

    def find_engine(self, address: str) -> None:
        """Store a new ``address`` for the engine. The engine must still present the same certificate."""
        scheme, _, _ = self.known.url.partition("://")
        known = msgspec.structs.replace(self.known, url=f"{scheme}://{address}")
        replace_file(self._known, msgspec.json.encode(known), mode=PRIVATE)

    def forget(self) -> None:
        """Delete the node's keys, its record of the engine and any secrets of the standby notifier."""
        known = self.known
        shutil.rmtree(self.standby_directory, ignore_errors=True)
        for file in (self._key, self._bus_key(known), self._known):
            file.unlink(missing_ok=True)

    @property
    def known(self) -> SavedEngine:
        """The engine's address and certificate, and this node's name.

        Raises:
            Malformed: This machine has not joined a swarm.
        """
        try:
            data = read_bounded_bytes(self._known, MAX_BYTES, "join again")
            return msgspec.json.decode(data, type=SavedEngine)
        except (OSError, msgspec.DecodeError) as error:
            raise Malformed(
                f"{self._known}: this machine is not a node of a swarm: {error}"
            ) from None

    @property
    def signer(self) -> Ed25519Signer:
        """This node's signing key.

        Raises:
            KeyFileError: The key file cannot be used.
        """
        return Ed25519Signer.load(self._key)

    @property
    def _key(self) -> Path:
        return self.paths.actuator / "key"

    def _bus_key(self, known: SavedEngine) -> Path:
        return self.paths.bus_credential(known.person).with_suffix(".key")

    @property
    def standby_directory(self) -> Path:
        """The private directory of the standby notifier. It exists only on the standby's node."""
        return self.paths.actuator / "standby"

    @property
    def serves(self) -> str:
        """The ``HOST:PORT`` of this node's bus server, or "" if it has none."""
        try:
            return self._serves.read_text(encoding="utf-8").strip()
        except OSError:
            return ""

    def serve(self, address: str) -> None:
        """Store ``address`` as the address of this node's bus server. An empty address means no server."""
        replace_file(self._serves, address + "\n")

    @property
    def _serves(self) -> Path:
        return self.paths.bus / "serves"

    async def ask(
        self,
        found: NodeInventory,
        now_ms: int,
        once: Signer | None = None,
        *,
        known_epoch: int = -1,
        hosted: tuple[HostedAgent, ...] = (),
        server: RemoteBusServer | None = None,
        is_external_monitor: bool = False,
        token: AuthorId | None = None,
    ) -> NodeResponse:
        """Send a signed request to the engine and return its response.

        Args:
            found: The services on this node.
            now_ms: The current time in Unix milliseconds.
            once: The one-time key, used until this node's own key is in effect.
            known_epoch: The newest epoch whose configuration this node has.
            hosted: The agents that run on this node.
            server: This node's bus server.
            is_external_monitor: Whether this node is an external monitor.
            token: The name of the join token, if ``once`` is a token's key.

        Raises:
            NotFound: The engine does not respond, or does not know the key.
            Malformed: The engine rejects the request.
        """
        known, own = self.known, self.signer
        remote = RemoteEngine(
            msgspec.structs.replace(known, person=token or known.person), once or own
        )
        bus_key = BusKey(self._bus_key(known)).public

        def make() -> SignedCommand:
            epoch = remote.epoch or 0
            claim = sign_key_claim(known.person, known.cluster, epoch, own)
            request = NodeRequest(
                *(known.cluster, known.person, now_ms, epoch),
                *(own.public_key, claim, bus_key, found.packed()),
                *(known_epoch, hosted, server, is_external_monitor),
            )
            return SignedCommand(
                secrets.token_hex(8), signed_request(request, once or own), about=ABOUT
            )

        reply = await remote.send_command(make)
        if not reply.accepted:
            raise Malformed(refusal_reason(reply.reason))
        try:
            return msgspec.json.decode(reply.reason, type=NodeResponse)
        except msgspec.DecodeError as error:
            raise Malformed(f"{known.url}: invalid response from the engine: {error}") from None

    async def report(self, progress: AgentProgress) -> None:
        """Send the engine a report on the startup progress of one of this node's agents.

        An engine of an older release rejects the report, which does no harm.

        Raises:
            NotFound: The engine does not respond, or does not know the key.
        """
        signed = signed_request(progress, self.signer)
        command = SignedCommand(secrets.token_hex(8), signed, about=ABOUT)
        await RemoteEngine(self.known, self.signer).send_command(lambda: command)

    async def report_standby(self, report: StandbyReport) -> StandbySettings:
        """Send the standby notifier's report to the engine, and return its current settings.

        Raises:
            EngineUnavailable: The engine does not respond, or does not know the key.
            Malformed: This node is not the standby, or the response is invalid.
        """
        signed = signed_request(report, self.signer)
        command = SignedCommand(secrets.token_hex(8), signed, about=ABOUT)
        reply = await RemoteEngine(self.known, self.signer).send_command(lambda: command)
        if not reply.accepted:
            raise Malformed(refusal_reason(reply.reason))
        try:
            return msgspec.json.decode(reply.reason, type=StandbySettings)
        except msgspec.DecodeError:
            raise Malformed("the engine sent invalid settings; upgrade this node") from None

    def take(self, welcome: NodeResponse) -> None:
        """Save the cluster configuration from the engine's response in the node's data directory.

        Raises:
            Malformed: The configuration is for a different cluster than the invitation.
        """
        known, paths = self.known, self.paths
        if not paths.genesis.exists():
            scratch = paths.root / "genesis.new"
            replace_file(scratch, welcome.genesis)
            try:
                if genesis_file.read(scratch).cluster != known.cluster:
                    raise Malformed(
                        f"{known.url}: the engine sent the configuration of another cluster"
                    )
                replace_file(paths.policy, welcome.policy)
                replace_file(paths.manifest, welcome.fleet)
                scratch.replace(paths.genesis)
            finally:
                scratch.unlink(missing_ok=True)
        if welcome.epoch_configs:
            replace_file(paths.epoch_configs, welcome.epoch_configs)
        elif welcome.next_epoch_configs:
            append_epoch_proofs(paths.epoch_configs, welcome.next_epoch_configs.encode())
        self.write_bus_config(known.person, welcome.far)
        kept = NodeResponse(
            taken=welcome.taken,
            epoch=welcome.epoch,
            far=welcome.far,
            hosts=welcome.hosts,
            word=welcome.word,
            standby=welcome.standby,
        )
        replace_file(self._welcome, msgspec.json.encode(kept), mode=PRIVATE)

    def follow_names(self, welcome: NodeResponse) -> bool:
        """Rename services in this node's settings so that they do not clash with those on other nodes.

        The engine's response lists the names in use. Return whether any service was renamed.
        """
        file = self.paths.settings
        if not file.exists():
            return False
        before = toml_text(file)
        text = resolve_name_conflicts(before, self.known.person, welcome.taken)
        if text != before:
            replace_file(file, text, mode=PRIVATE)
        return text != before

    @property
    def last_welcome(self) -> NodeResponse:
        """The engine's last stored response. The node starts from it if the engine is unreachable."""
        try:
            data = read_bounded_bytes(self._welcome, MAX_RESPONSE_BYTES, "join again")
            return msgspec.json.decode(data, type=NodeResponse)
        except OSError, Malformed, msgspec.DecodeError:
            return NodeResponse()

    @property
    def _welcome(self) -> Path:
        return self.paths.bus / "welcome.json"

    def write_bus_config(self, user: str, far: RemoteBusConfig) -> None:
        """Write the message bus connection file for the given bus user: this node or one of its agents.

        The file lists the swarm's bus servers, with this node's own server first.
        """
        if not far.servers:
            return
        engine, *others = far.urls
        # Use the host name that already works for the engine, not the one that it advertises.
        host = urlsplit(self.known.url).netloc.rpartition(":")[0]
        urls = [f"wss://{host}:{engine.rpartition(':')[2]}", *others]
        urls.sort(key=lambda it: it != f"wss://{self.serves}")
        credential = BusCredential(",".join(urls), user, "", far.certificates)
        file, data = self.paths.bus_credential(user), msgspec.json.encode(credential)
        if not file.exists() or file.read_bytes() != data:
            replace_file(file, data, mode=PRIVATE)
