"""The layout of an instance's data directory. All file names are defined here.

Other users can traverse the data directory but not list it. Secrets are in subdirectories with mode
0700. Unix sockets have short names, because a socket path is limited to 108 bytes.

If the processes run on separate machines, they share the data directory. Each then also has a
private directory, which holds what would otherwise be in the 0700 subdirectories, and its sockets.
``engine.server.delivery.socket_relay`` connects those sockets to the actuator's.

In an installation by root, only root can write to the top directory (``is_isolated``).
"""

import os
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from engine.core.io.files import atomic_directory
from engine.core.io.shared_files import (
    INBOX,
    ISOLATION_DIR,
    OUTBOX,
    is_isolated,
    is_shared,
    own_exchange,
)
from engine.core.io.strict_path import StrictPath
from engine.core.types import AgentId, AuthorId, ServiceName

TRACE_FILE_NAME = "trace.sqlite"
"""Name of the consensus trace file, which is stored next to a ledger."""
EPOCH_CONFIGS_FILE_NAME = "charters.json"
RELAY_SOCKET_NAME = "relay.sock"
STATE_HISTORY_FILE_NAME = "sightings.sqlite"
TELEMETRY_BUFFER_FILE_NAME = "tape.sqlite"
INGEST_ENDPOINT_FILE_NAME = "otlp.json"
"""Name of the file with the ingest endpoint to which the demo fleet sends its spans."""


@dataclass(frozen=True)
class DataPaths:
    """The paths of an instance's files, below the data directory ``root``."""

    root: Path
    apart: Path | None = None
    """This process's private directory, if it shares ``root`` with other machines."""

    def __post_init__(self) -> None:
        # A key, a vote log or a ledger that cannot be examined must not count as missing.
        object.__setattr__(self, "root", StrictPath(self.root))
        object.__setattr__(self, "apart", self.apart and StrictPath(self.apart))

    def make(self) -> DataPaths:
        """Create the directories that do not exist yet."""
        self.root.mkdir(parents=True, exist_ok=True)
        if self.apart is not None:
            return self._make_shared()
        if is_shared(self.root):
            return self  # ``engine.server.data_dir.ownership`` has set its modes.
        self.root.chmod(0o711)
        for directory in (self.secrets, self.bus, self.engine, self.actuator, self.agents):
            directory.mkdir(mode=0o700, exist_ok=True)
        for directory in (self.public_keys, self.fleet, self.fleet_logs):
            directory.mkdir(mode=0o711, exist_ok=True)
        return self

    def _make_shared(self) -> DataPaths:
        """Create the directories for an instance whose data directory is shared between machines.

        These are the engine's private directories and the public key directory, to which all
        processes can write.
        """
        self.make_private(self.secrets, self.engine)
        if not self.public_keys.exists():
            with atomic_directory(self.public_keys) as scratch:
                # Sticky bit: every user may add a file, but none may replace another's.
                scratch.chmod(0o1777)
        return self

    def make_private(self, *directories: Path) -> None:
        """Create directories that only this process's user can access."""
        for directory in directories:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    @property
    def private(self) -> Path:
        """The parent of the directories that hold secrets."""
        return self.apart or self.root

    # --- separate users ---------------------------------------------------------------------------

    @property
    def is_isolated(self) -> bool:
        """Whether each agent and the web server run as users of their own."""
        return is_isolated(self.root)

    @property
    def exchanges(self) -> Path:
        """The parent of the directories through which those users exchange files."""
        return self.root / ISOLATION_DIR

    @property
    def engine_exchange(self) -> Path:
        """The engine's directory for what it would otherwise create in the top directory."""
        return self.exchanges / "engine"

    def _engine_file(self, parent: Path, name: str) -> Path:
        return (self.engine_exchange if self.is_isolated else parent) / name

    @property
    def web_config(self) -> Path:
        """The configuration of a separate web server, which the engine derives from the settings."""
        return self.engine_exchange / "web.json"

    @property
    def site_socket(self) -> Path:
        """The notifier's socket for a separate web server."""
        return self.exchanges / "web" / INBOX / "site.sock"

    # --- public -------------------------------------------------------------------------------

    @property
    def genesis(self) -> Path:
        """The public genesis file, which holds the cluster's initial configuration."""
        return self.root / "genesis.json"

    @property
    def epoch_configs(self) -> Path:
        """The public file with each cluster configuration that followed the initial one, and its proof.

        The file does not exist until the configuration has changed.
        """
        return self._engine_file(self.root, EPOCH_CONFIGS_FILE_NAME)

    @property
    def manifest(self) -> Path:
        """The copy of the manifest that lists the monitored services. Its hash is in the genesis file."""
        return self.root / "fleet.toml"

    @property
    def policy(self) -> Path:
        """The policy file with which the cluster was created. Its hash is in the genesis file.

        Later policy changes are stored with the later cluster configurations, not in this file.
        """
        return self.root / "policy.toml"

    @property
    def settings(self) -> Path:
        """The copy of this instance's settings. The demo has none."""
        return self.root / "settings.toml"

    @property
    def settings_origin(self) -> Path:
        """A one-line file with the path of the user's original settings file."""
        return self.root / "settings.path"

    @property
    def node_membership(self) -> Path:
        """The file with a node's name and its engine's address. Only a node has it."""
        return self.root / "place.json"

    @property
    def other_names(self) -> Path:
        """The service names in telemetry that the user chose to ignore, one per line."""
        return self.root / "other-names.txt"

    @property
    def runbooks(self) -> Path:
        """A file with the path of the user's runbook directory and, on a second line, the embedding model."""
        return self.root / "runbooks.path"

    @property
    def notify_settings(self) -> Path:
        """The demo's optional notification settings. Other instances have them in the settings file."""
        return self.root / "tell.toml"

    @property
    def llm(self) -> Path:
        """The demo's optional LLM settings. Other instances have them in the settings file."""
        return self.root / "models.toml"

    @property
    def public_keys(self) -> Path:
        """The directory of public keys. Each process that signs operations writes its own key there."""
        exchange = own_exchange()
        return self.root / "keys" if exchange is None else exchange / OUTBOX

    def public_key(self, author: AuthorId) -> Path:
        """Return the path of the public key of ``author``, a signer such as an agent or an operator.

        The key is stored in hexadecimal.
        """
        return self.public_keys / f"{author}.pub"

    # --- secrets: one 0600 file each, in a 0700 directory -----------------------------------------

    @property
    def secrets(self) -> Path:
        """The directory for keys and tokens that do not belong to a single process."""
        return self.private / "secrets"

    @property
    def operator_key(self) -> Path:
        """The private key of the operator who started this instance.

        Root keeps the key with the actuator's if another user can write to ``secrets``.
        """
        protected = self.actuator / "operator.key"
        return protected if os.access(protected, os.F_OK) else self.secrets / protected.name

    def client_key(self, name: str) -> Path:
        """Return the default path of the private key of the API client ``name``."""
        return self.secrets / f"{name}.client-key"

    @property
    def probe_key(self) -> Path:
        """Private key of the SLO probe."""
        return self.secrets / "probe.key"

    @property
    def repair_token(self) -> Path:
        """The file with the actuator's token for the demo shop's supervisor process."""
        return self.actuator / "repair.token"

    @property
    def chaos_token(self) -> Path:
        """The file with the token that drills use to make the demo shop's supervisor inject faults.

        The actuator cannot read it.
        """
        return self.secrets / "drill.token"

    @property
    def ingest_token(self) -> Path:
        """The bearer token for sending telemetry."""
        return self.secrets / "door.token"

    @property
    def drill_note(self) -> Path:
        """A marker file that exists while a drill runs. It never reveals which fault is injected."""
        return self.secrets / "drill.json"

    @property
    def fleet_endpoint(self) -> Path:
        """The file that gives the demo fleet the engine's ingest endpoint (JSON: url, token)."""
        return self.fleet / INGEST_ENDPOINT_FILE_NAME

    @property
    def stream_token(self) -> Path:
        """The bearer token for UI clients."""
        return self.secrets / "stream.token"

    @property
    def issued_tokens(self) -> Path:
        """The directory of issued access tokens and their permissions."""
        return self.secrets / "tokens"

    @property
    def revoked_tokens(self) -> Path:
        """The record of revoked access tokens."""
        return self.secrets / "revoked"

    # --- sockets --------------------------------------------------------------------------------

    @property
    def repair_socket(self) -> Path:
        """The socket on which the demo shop's supervisor process accepts remediation actions."""
        return self.root / "repair.sock"

    @property
    def chaos_socket(self) -> Path:
        """The socket on which the demo shop's supervisor process accepts fault injections from drills."""
        return self.root / "drill.sock"

    @property
    def freeze_socket(self) -> Path:
        """The actuator's socket for freeze commands, which need no quorum."""
        return self.private / "freeze.sock"

    @property
    def actuator_socket(self) -> Path:
        """The actuator's read-only socket for its own release and epoch."""
        return self.private / "actuator.sock"

    @property
    def status_socket(self) -> Path:
        """The actuator's read-only socket for the status of the services on its machine."""
        return self.private / "status.sock"

    @property
    def checks_socket(self) -> Path:
        """The actuator's socket for the results of the direct checks on its machine."""
        return self.private / "checks.sock"

    @property
    def changes_socket(self) -> Path:
        """The actuator's socket for the recent changes on its machine, without their diffs."""
        return self.private / "changes.sock"

    @property
    def diagnostics_socket(self) -> Path:
        """The actuator's read-only socket for snapshots of its machine and for Kubernetes objects."""
        return self.private / "diag.sock"

    @property
    def log_socket(self) -> Path:
        """The actuator's socket for the container logs that only it may read."""
        return self.private / "logs.sock"

    def relay_socket(self, index: int) -> Path:
        """Return the socket on which the agent with index ``index`` receives relayed telemetry."""
        if (exchange := own_exchange()) is not None:
            return exchange / OUTBOX / RELAY_SOCKET_NAME
        return self._engine_file(self.root, f"relay-{index}.sock")

    @property
    def notifier_socket(self) -> Path:
        """The socket over which the engine sends the current state to the notifier."""
        return self._engine_file(self.private, "teller.sock")

    @property
    def llm_worker_socket(self) -> Path:
        """The LLM worker's request socket."""
        return self._engine_file(self.private, "scribe.sock")

    @property
    def swarm_socket(self) -> Path:
        """The engine's socket for operator requests about the swarm itself."""
        return self._engine_file(self.private, "swarm.sock")

    # --- the bus --------------------------------------------------------------------------------

    @property
    def bus(self) -> Path:
        """The NATS server's directory: configuration, log and one 0600 credential per user."""
        return self.private / "bus"

    @property
    def bus_key(self) -> Path:
        """The private key with which this process authenticates to an external bus."""
        return self.private / "bus.key"

    def bus_member(self, user: str) -> Path:
        """Return the path of the public key with which ``user`` logs in to an external message bus."""
        return self.public_keys / f"{user}.bus"

    def bus_credential(self, user: str) -> Path:
        """Return the path of ``user``'s bus credential (JSON: url, user, password)."""
        return self.bus / f"{user}.json"

    # --- processes ------------------------------------------------------------------------------

    @property
    def agents(self) -> Path:
        """The parent of all agents' directories."""
        return self.private / "agents"

    def agent(self, agent: AgentId) -> Path:
        """Return one agent's directory, which holds its key, ledger and log."""
        return self.agents / agent

    def agent_log(self, name: str) -> Path:
        """Return the log that the engine writes for the agent process ``name``."""
        return (self.engine if self.is_isolated else self.agents) / f"{name}.err"

    def successor(self, agent: AgentId, key_version: int) -> Path:
        """Return the directory of an agent or of one of the processes that later replaced it.

        ``key_version`` is 0 for the original agent, 1 for its first replacement, and so on.
        """
        return self.agents / f"{agent}.{key_version}" if key_version else self.agent(agent)

    def claim(self, agent: AgentId, key_version: int) -> Path:
        """Return the path of the file in which a replacement agent announces its new key.

        The file is public, and is written before the key is activated. ``key_version`` is 1 for the
        agent's first replacement.
        """
        return self.public_keys / f"{agent}.{key_version}.claim"

    @property
    def actuator(self) -> Path:
        """The actuator's directory: key, journal, token and log."""
        return self.private / "actuator"

    @property
    def credentials(self) -> Path:
        """The actuator's directory for the passwords of monitoring accounts."""
        return self.actuator / "credentials"

    @property
    def upgrade_backups(self) -> Path:
        """The directory of the backups that precede upgrades. They contain all keys, like the actuator's files."""
        return self.actuator / "upgrade-backups"

    @property
    def saved_states(self) -> Path:
        """The actuator's directory with unmasked copies of the services' configuration. It is in no backup."""
        return self.actuator / "saved-states"

    @property
    def notifier_dir(self) -> Path:
        """The notifier's directory: key, journal, configuration and log."""
        return self.private / "teller"

    @property
    def notifier_config(self) -> Path:
        """The notifier's configuration, which the engine derives from the settings and the policy."""
        return self.notifier_dir / "orders.json"

    @property
    def notifier_journal(self) -> Path:
        """The notifier's journal of sent and pending notifications for each channel."""
        return self.notifier_dir / "journal.sqlite"

    @property
    def links_key(self) -> Path:
        """The key that signs the links in notifications. Deleting it invalidates all links."""
        return self.notifier_dir / "links.key"

    @property
    def llm_worker(self) -> Path:
        """The LLM worker's directory: configuration and log."""
        return self.private / "scribe"

    @property
    def llm_worker_config(self) -> Path:
        """The LLM worker's configuration, which the engine copies from ``[llm]`` in the settings."""
        return self.llm_worker / "orders.json"

    @property
    def executor_store(self) -> Path:
        """The actuator's database of local services: process instances, releases and started actions."""
        return self.actuator / "hands.sqlite"

    @property
    def engine(self) -> Path:
        """The engine's directory: its copy of the ledger, the trace and its log."""
        return self.private / "engine"

    @property
    def engine_ledger(self) -> Path:
        """The engine's verified copy of the ledger."""
        return self.engine / "ledger.sqlite"

    @property
    def change_log(self) -> Path:
        """The database of the changes to all services, with masked diffs and verdicts."""
        return self.engine / "changes.sqlite"

    @property
    def trace(self) -> Path:
        """The database of all consensus messages that the agents received.

        Unlike the ledger, it is not verified by signatures. Its size is limited.
        """
        return self.engine / TRACE_FILE_NAME

    @property
    def state_history(self) -> Path:
        """The database of the engine's once-per-second snapshots of the services and agents.

        Unlike the ledger, it is not verified by signatures. Its size is limited.
        """
        return self.engine / STATE_HISTORY_FILE_NAME

    @property
    def telemetry_buffer(self) -> Path:
        """The database with the last hours of telemetry, from which recordings are made.

        Unlike the ledger, it is not verified by signatures. Its size is limited.
        """
        return self.engine / TELEMETRY_BUFFER_FILE_NAME

    @property
    def evidence(self) -> Path:
        """The directory of proofs that an agent misbehaved, one per file, for ``admin verify``."""
        return self.engine / "evidence"

    @property
    def processes(self) -> Path:
        """The list of processes that the engine supervises, as JSON for drills and operators."""
        return self.engine / "processes.json"

    @property
    def stream_address(self) -> Path:
        """A one-line file with the address for UI clients: ``ws://127.0.0.1:PORT``."""
        return self.engine / "stream.url"

    @property
    def stream_listen(self) -> Path:
        """A file with the ``HOST:PORT`` that an operator configured for remote clients."""
        return self.engine / "listen"

    @property
    def awaited(self) -> Path:
        """The directory of the nodes that are expected to join, with the details that they reported."""
        return self.engine / "awaited"

    @property
    def stream_remote_address(self) -> Path:
        """The JSON file with the engine's address for remote clients and its certificate fingerprint.

        Its fields are ``url``, ``fingerprint`` and ``why``.
        """
        return self.engine / "outside.json"

    # --- the fleet ------------------------------------------------------------------------------

    @property
    def fleet(self) -> Path:
        """The demo fleet's working directory."""
        return self.root / "fleet"

    @property
    def fleet_logs(self) -> Path:
        """The directory of the services' logs, which agents read."""
        return self.fleet / "logs"

    def fleet_log(self, service: ServiceName) -> Path:
        """Return the path of one service's log, which has one JSON object per line."""
        return self.fleet_logs / f"{service}.log"

    @property
    def endpoints(self) -> Path:
        """The file with the running fleet's monitoring endpoints."""
        return self.fleet / "endpoints.json"

    @property
    def probe_log(self) -> Path:
        """The SLO probe's results, as one JSON line per second."""
        return self.fleet / "probe.log"


@contextmanager
def socket_name(path: Path) -> Generator[str]:
    """Yield an alias for the socket ``path`` that fits the 108-byte limit (unix(7)) at any directory depth."""
    directory = os.open(path.parent, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{directory}/{path.name}"
    finally:
        os.close(directory)
