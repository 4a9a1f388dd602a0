"""The engine's side of joining: handles join requests and sends enrolled nodes their configuration.

Joins that need an operator go through files in the data directory. For each invited node,
``node add`` writes a one-time key and reads the node's newest request.
"""

import socket
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from engine.config.loader import settings_of
from engine.consensus.bus.nkey import validate_bus_key
from engine.consensus.bus.remote import RemoteBusConfig, RemoteBusServer, read_remote_bus
from engine.consensus.bus.server import is_local_host
from engine.consensus.clients import submission_in
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.join_tokens import name_key, names_in_use
from engine.consensus.ledger.epoch_file import encode_epoch_proofs, read_unverified_epoch_proofs
from engine.consensus.ledger.replay import Replay
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_bytes, read_bounded_text
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import (
    make_private_directory,
    remove_file,
)
from engine.core.paths import DataPaths
from engine.core.process.child_config import read_child_config
from engine.core.signing import Verifier
from engine.core.types import (
    AgentId,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    EnrolledRole,
    LedgerEntry,
    ServiceName,
)
from engine.observe.fleet.manifest import Manifest
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import LOOPBACK, NotifierProcessConfig, NotifyConfig
from engine.remediation.actuator.socket_reply import SocketReply, format_refusal
from engine.server.external_monitor.standby_settings import StandbySettings, standby_channels
from engine.server.nodes.bus_servers import BusServers
from engine.server.nodes.join_protocol import (
    FRESH_MS,
    AgentProgress,
    ExpectedNode,
    NodeRequest,
    NodeResponse,
    ProbeAddress,
    StandbyReport,
    decode_unverified_request,
    is_signed_by,
    progress_in,
    read_request,
    standby_report_in,
    token_refusal,
)
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.stream.invitation import address_of
from engine.stream.saved_engines import is_name
from engine.stream.wire import MAX_COMMAND_BYTES

MAX_EPOCHS_BYTES = 2 << 20
"""A larger file of epochs is sent to a node in parts, so that each fits in a message of 4 MiB."""
MAX_CONFIG_FILE_BYTES = 16 << 20
"""Maximum size of a configuration file sent to a node. The epoch configurations grow with each change."""
_FREEZE_FILE = "freeze"
_RETRY_HINT = "run the command again"


class Enrolment:
    """The engine's handler for nodes' requests to join the swarm or to fetch their configuration."""

    def __init__(self, paths: DataPaths, replay: Replay, verifier: Verifier, clock: Clock) -> None:
        """Answer requests from the cluster configuration in ``replay``, the state rebuilt from the ledger."""
        self._paths = paths
        self._replay = replay
        self._verifier = verifier
        self._clock = clock
        self._bus_servers = BusServers(paths)
        self._standby = StandbyRegistry(paths)

    def answer(self, raw: bytes) -> SocketReply:
        """Handle a node's signed request. Return a ``NodeResponse`` as JSON, or the reason for rejection."""
        try:
            if (report := standby_report_in(raw)) is not None:
                settings = msgspec.json.encode(self._answer_standby(raw, report))
                return SocketReply(settings.decode(), refused=False)
            progress = progress_in(raw)
            welcome = self._welcome(raw) if progress is None else self._note_progress(raw, progress)
        except (Malformed, OSError) as error:
            return SocketReply(format_refusal(str(error)), refused=True)
        return SocketReply(msgspec.json.encode(welcome).decode(), refused=False)

    def _welcome(self, raw: bytes) -> NodeResponse:
        genesis, now_ms = self._replay.state_machine.genesis, self._clock.unix_ms()
        name = decode_unverified_request(raw).name
        amendments = amendments_of(genesis)
        post = amendments.posts.get(name)
        key = post.public_key if post is not None else awaited_key(self._paths, name, now_ms)
        if not is_signed_by(raw, key, self._verifier):
            for token, it in amendments.join_tokens.items():
                if is_signed_by(raw, it.public_key, self._verifier):
                    request = read_request(
                        raw, it.public_key, genesis.cluster, self._verifier, now_ms
                    )
                    return self._welcome_by_token(request, token)
        request = read_request(raw, key, genesis.cluster, self._verifier, now_ms)
        if post is None:
            return self._welcome_invited(raw, request)
        self._keep_request(raw, request)
        taken = _nodes_by_service(self._replay.state_machine.manifest)
        if post.public_key != request.public_key:
            return NodeResponse(taken=taken, epoch=genesis.epoch)
        self._note(request, post.post)
        welcome = NodeResponse(
            enrolled=True,
            taken=taken,
            epoch=genesis.epoch,
            far=self._far(name),
            probe=self._probe_address(),
            hosts=hosted_at(self._paths, name),
            word=_newest_freeze_command(self._paths),
            awaited=bool(awaited_key(self._paths, name, now_ms)),
            bus_denied=request.server not in (None, server_at(self._paths, name)),
            bus_wanted=self._bus_servers.is_wanted(name),
            standby=self._standby.node(self._node_keys()),
        )
        if request.known >= genesis.epoch:
            return welcome
        paths = self._paths
        welcome = msgspec.structs.replace(
            welcome,
            genesis=_read_config_file(paths.genesis),
            policy=_read_config_file(paths.policy),
            fleet=_read_config_file(paths.manifest),
        )
        if (
            not paths.epoch_configs.exists()
            or paths.epoch_configs.stat().st_size <= MAX_EPOCHS_BYTES
        ):
            return msgspec.structs.replace(
                welcome, epoch_configs=_read_config_file(paths.epoch_configs)
            )
        proofs = read_unverified_epoch_proofs(paths.epoch_configs)
        missing = [it for it in proofs if it.epoch_config.epoch > request.known]
        part = encode_epoch_proofs(missing, MAX_EPOCHS_BYTES)
        return msgspec.structs.replace(welcome, next_epoch_configs=part.decode())

    def _welcome_invited(self, raw: bytes, request: NodeRequest) -> NodeResponse:
        """Answer a node that has a one-time invitation, and store its request for the ``node add`` command."""
        awaited = _awaited(self._paths, request.name)
        if (
            awaited
            and awaited.issuer
            and awaited.issuer not in self._replay.state_machine.changes.operators
        ):
            raise Malformed(
                f"this invitation is no longer valid: its issuer {awaited.issuer} was "
                "revoked. Ask an admin for a new one"
            )
        welcome = self._welcome_new(request)
        if not welcome.key_retired:
            self._keep_request(raw, request)
        return welcome

    def _welcome_by_token(self, request: NodeRequest, token: AuthorId) -> NodeResponse:
        """Answer a node that has a join token. Nothing that it sends is stored."""
        state_machine, name = self._replay.state_machine, request.name
        changes = state_machine.changes
        due = changes.due
        if name in due.posts and due.posts[name].public_key == request.public_key:
            return self._welcome_new(request)
        if token not in due.join_tokens or self._clock.unix_ms() >= due.join_tokens[token].until_ms:
            raise Malformed(token_refusal(token))
        if not changes.is_name_free(name):
            reinstalled = (
                f". If this host is {name} and has lost its keys, first run on the "
                f"engine's host: {COMMAND} node remove {name}"
            )
            raise Malformed(
                f"the name {name} is already in use. Choose another one with --name NAME"
                f"{reinstalled if due.nodes.get(name) and name in due.posts else ''}"
            )
        welcome = self._welcome_new(request)
        used = names_in_use(due.fleet_in(state_machine.bootstrap_policy.fleet))
        alike = {it.name: "" for it in request.what_runs().service if name_key(it.name) in used}
        return msgspec.structs.replace(welcome, taken=alike | welcome.taken)

    def _welcome_new(self, request: NodeRequest) -> NodeResponse:
        """Return the response to a joining node whose key has not taken effect yet.

        The response includes pending configuration changes, because other nodes may be joining too.
        """
        state_machine = self._replay.state_machine
        due = state_machine.changes.due
        post = due.posts.get(request.name)
        pending = post is not None and post.public_key == request.public_key
        if request.name not in amendments_of(state_machine.genesis).posts:
            self._bus_servers.forget(request.name)  # Left by a removed node.
        return NodeResponse(
            taken=_nodes_by_service(due.fleet_in(state_machine.bootstrap_policy.fleet)),
            epoch=state_machine.genesis.epoch,
            pending=pending,
            key_retired=not pending and request.public_key in state_machine.changes.used,
        )

    def _keep_request(self, raw: bytes, request: NodeRequest) -> None:
        if request.what_runs().service or request.is_external_monitor:
            make_private_directory(self._paths.awaited)
            replace_file(_request_path(self._paths, request.name), raw, mode=PRIVATE)

    def _note_progress(self, raw: bytes, progress: AgentProgress) -> NodeResponse:
        post = amendments_of(self._replay.state_machine.genesis).posts.get(progress.node)
        if post is None or not is_signed_by(raw, post.public_key, self._verifier):
            raise Malformed("this progress report is not signed by a node")
        if hosted_at(self._paths, progress.node).get(progress.agent) == progress.key_version:
            _write_if_changed(
                _progress(self._paths, progress.agent), msgspec.json.encode(progress).decode()
            )
        return NodeResponse()

    def _node_keys(self) -> dict[AuthorId, bytes]:
        posts = amendments_of(self._replay.state_machine.genesis).posts
        return {name: it.public_key for name, it in posts.items()}

    def _answer_standby(self, raw: bytes, report: StandbyReport) -> StandbySettings:
        """Store the standby's report, and return the settings and secrets of the running notifier.

        Raises:
            Malformed: The report is stale, or does not come from the standby's node.
        """
        keys, state_machine, now_ms = (
            self._node_keys(),
            self._replay.state_machine,
            self._clock.unix_ms(),
        )
        is_standby = (
            report.node == self._standby.node(keys) and report.cluster == state_machine.cluster
        )
        if not is_standby or not is_signed_by(raw, keys.get(report.node, b""), self._verifier):
            raise Malformed("this report is not signed by the standby's node")
        if abs(now_ms - report.at_ms) > FRESH_MS:
            raise Malformed("the node's clock and the engine's clock differ by more than a minute")
        host, site = socket.gethostname(), _site_on_this_host(self._probe_address())
        services = tuple(str(it.name) for it in state_machine.manifest.service if not it.node)
        self._standby.take(report, now_ms, host, site, services)
        notify = None
        if self._paths.notifier_config.exists():
            notify = read_child_config(self._paths.notifier_config, NotifierProcessConfig).notify
        notify = notify or NotifyConfig()
        channels = standby_channels(notify, Secrets(notify.secrets, {}))
        return StandbySettings(state_machine.manifest.name, host, services, site, channels)

    def _far(self, name: AuthorId) -> RemoteBusConfig:
        """Return the message bus settings for the named node.

        Only a node that runs a bus server gets the client list and the password.
        """
        far = read_remote_bus(self._paths)
        if server_at(self._paths, name) in far.servers:
            return far
        return msgspec.structs.replace(far, members={}, password="")

    def _probe_address(self) -> ProbeAddress:
        settings = settings_of(self._paths)
        probe_config = settings.probe if settings is not None else None
        return (
            ProbeAddress(probe_config.url, probe_config.host or "")
            if probe_config is not None
            else ProbeAddress()
        )

    def _note(self, request: NodeRequest, post: EnrolledRole) -> None:
        """Store the keys of a node and its agents, and its request to run a message bus server, if any.

        Raises:
            Malformed: The request contains something that would keep the bus from starting.
        """
        paths, hosts = self._paths, hosted_at(self._paths, request.name)
        if request.server is not None:
            if post is not EnrolledRole.EXECUTOR:
                raise Malformed("an external monitor cannot run a bus server")
            _require_server(request.server)
        _store_bus_key(paths, request.name, request.bus_key)
        for it in request.hosted:
            if hosts.get(it.agent) == it.key_version:
                _store_bus_key(paths, it.agent, it.bus_key)
                if it.claimed:
                    _write_if_changed(
                        paths.claim(it.agent, it.key_version), it.claimed.decode(errors="replace")
                    )
        if request.server is not None:
            self._bus_servers.request(request.name, request.public_key, request.server)


def _site_on_this_host(probe: ProbeAddress) -> str:
    """Return the name of the probed site if the probe's URL is an address of this host, else ""."""
    address = urlsplit(probe.url).hostname or ""
    with suppress(ValueError):  # Resolving a name could block the engine.
        if address in LOOPBACK or is_local_host(str(ip_address(address))):
            return probe.host or ("" if address in LOOPBACK else address)
    return ""


def _nodes_by_service(fleet: Manifest) -> dict[ServiceName, str]:
    return {it.name: it.node for it in fleet.service}


def store_freeze_command(
    paths: DataPaths,
    entry: LedgerEntry,
    author: AuthorId,
    owners: Mapping[AuthorId, AuthorId] | None = None,
) -> None:
    """Save the freeze or unfreeze command that ``author`` signed in a ledger entry.

    The engine later sends it to nodes that missed it. ``owners`` has the operator of each device.
    """
    if not paths.awaited.exists():
        return
    for raw in entry.batch:
        with suppress(Malformed):  # Other submissions in the batch may be invalid.
            submission = submission_in(raw)
            if (owners or {}).get(submission.author, submission.author) == author and isinstance(
                submission.operations[0], AutomationFrozen | AutomationUnfrozen
            ):
                replace_file(paths.awaited / _FREEZE_FILE, raw, mode=PRIVATE)


def _newest_freeze_command(paths: DataPaths) -> bytes:
    try:
        return read_bounded_bytes(paths.awaited / _FREEZE_FILE, MAX_COMMAND_BYTES, _RETRY_HINT)
    except OSError, Malformed:
        return b""


def _write_if_changed(file: Path, text: str) -> None:
    """Write ``text`` only if it differs, because other processes react when the file changes."""
    if not file.exists() or file.read_text().strip() != text:
        replace_file(file, text + "\n")


def _store_bus_key(paths: DataPaths, user: str, key: str) -> None:
    """Store the public key with which ``user``, a node or agent, connects to the message bus.

    A key that another client already has is rejected, because the bus server would not start.
    """
    file = paths.bus_member(user)
    validate_bus_key(key, user)
    others = (it for it in file.parent.glob(f"*{file.suffix}") if it != file)
    if any(it.read_text().strip() == key for it in others):
        raise Malformed(
            f"{user}: another client already uses this bus key; run {COMMAND} node leave, "
            "then join again"
        )
    _write_if_changed(file, key)


def _require_server(server: RemoteBusServer) -> None:
    """Reject a bus server whose addresses or certificate other servers or clients could not parse."""
    for address in (server.callers, server.servers):
        if address_of(address) != address:
            raise Malformed(
                f"{address!r} is not a valid server address; join again with --bus HOST:PORT"
            )
    try:
        found = x509.load_pem_x509_certificate(server.certificate.encode())
    except ValueError as error:
        raise Malformed(f"{server.callers}: invalid certificate: {error}") from None
    if found.public_bytes(Encoding.PEM).decode() != server.certificate:
        raise Malformed(f"{server.callers}: more than one certificate")


def _read_config_file(file: Path) -> str:
    return (
        read_bounded_text(file, MAX_CONFIG_FILE_BYTES, "restart the engine")
        if file.exists()
        else ""
    )


# --- Files shared with the CLI commands -----------------------------------------------------------


def expect_node(paths: DataPaths, name: str, awaited: ExpectedNode) -> None:
    """Allow the node ``name`` to send requests to the engine with a one-time key."""
    make_private_directory(paths.awaited)
    remove_file(_request_path(paths, name))
    replace_file(_key(paths, name), msgspec.json.encode(awaited), mode=PRIVATE)


def forget_expected_node(paths: DataPaths, name: str) -> None:
    """Remove the one-time key and the stored request of the node ``name``."""
    remove_file(_key(paths, name))
    remove_file(_request_path(paths, name))


def awaited_key(paths: DataPaths, name: str, now_ms: int) -> bytes:
    """Return the valid one-time public key for the node ``name``, or ``b""`` if there is none."""
    awaited = _awaited(paths, name)
    return awaited.public_key if awaited is not None and now_ms < awaited.until_ms else b""


def awaited_nodes(paths: DataPaths, now_ms: int) -> dict[str, ExpectedNode]:
    """Return the one-time invitations that have not expired, by node name."""
    found = {it.stem: _awaited(paths, it.stem) for it in sorted(paths.awaited.glob("*.key"))}
    return {name: it for name, it in found.items() if it is not None and now_ms < it.until_ms}


def _awaited(paths: DataPaths, name: str) -> ExpectedNode | None:
    if not is_name(name):
        return None
    try:
        data = read_bounded_bytes(_key(paths, name), MAX_COMMAND_BYTES, _RETRY_HINT)
        return msgspec.json.decode(data, type=ExpectedNode)
    except OSError, Malformed, msgspec.DecodeError:
        return None


def request_of(paths: DataPaths, name: AuthorId) -> bytes:
    """Return the newest signed request from the node ``name``, or ``b""`` if there is none."""
    try:
        return read_bounded_bytes(_request_path(paths, name), MAX_COMMAND_BYTES, _RETRY_HINT)
    except OSError, Malformed:
        return b""


def set_hosted_agents(paths: DataPaths, name: str, agents: Mapping[AgentId, int]) -> None:
    """Assign ``agents`` to the node ``name``. The mapping gives each agent's generation number."""
    make_private_directory(paths.awaited)
    replace_file(_hosts(paths, name), msgspec.json.encode(agents), mode=PRIVATE)


def hosted_at(paths: DataPaths, name: str) -> dict[AgentId, int]:
    """Return the agents that are assigned to the node ``name``, with their generation numbers."""
    try:
        data = read_bounded_bytes(_hosts(paths, name), MAX_COMMAND_BYTES, _RETRY_HINT)
        return msgspec.json.decode(data, type=dict[AgentId, int])
    except OSError, Malformed, msgspec.DecodeError:
        return {}


def hosted_anywhere(paths: DataPaths) -> frozenset[tuple[AgentId, int]]:
    """Return all agents that are assigned to any node, with their generation numbers."""
    names = [it.stem for it in paths.awaited.glob("*.hosts")]
    return frozenset(it for name in names for it in hosted_at(paths, name).items())


def server_at(paths: DataPaths, name: str) -> RemoteBusServer | None:
    """Return the bus server that the node ``name`` runs, if any."""
    return BusServers(paths).active(name)


def reported_cpu_s(paths: DataPaths, agent: AgentId, key_version: int) -> int:
    """Return the CPU seconds used by the replacement process for ``agent``, as its node last reported.

    Return 0 if there is no report for the replacement numbered ``key_version``.
    """
    try:
        data = read_bounded_bytes(_progress(paths, agent), MAX_COMMAND_BYTES, _RETRY_HINT)
        progress = msgspec.json.decode(data, type=AgentProgress)
    except OSError, Malformed, msgspec.DecodeError:
        return 0
    return progress.cpu_s if progress.key_version == key_version else 0


def _hosts(paths: DataPaths, name: str) -> Path:
    return paths.awaited / f"{name}.hosts"


def _progress(paths: DataPaths, agent: AgentId) -> Path:
    return paths.awaited / f"{agent}.progress"


def _key(paths: DataPaths, name: str) -> Path:
    return paths.awaited / f"{name}.key"


def _request_path(paths: DataPaths, name: str) -> Path:
    return paths.awaited / f"{name}.word"
