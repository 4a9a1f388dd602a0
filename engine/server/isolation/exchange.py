"""Copies files between a supervisor (the engine or a node) and one isolated process.

The inbox receives the credentials that the process needs. From the outbox, the supervisor takes
only the key claim and the relay socket of that very process, so no agent can act for another.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from engine.config.loader import EngineSettings
from engine.consensus.bus.server import CERTIFICATE
from engine.consensus.ledger.snapshot import snapshot_path
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.io.shared_files import INBOX, OUTBOX, inbox_path, read_regular_file
from engine.core.paths import RELAY_SOCKET_NAME, DataPaths
from engine.observe.telemetry.sender_token import agent_token, agent_token_path, sender_token
from engine.server.isolation.accounts import NODE_BUS, WEB

MAX_CLAIM_BYTES = 4 << 10


class FileExchange:
    """The supervisor's side of one process's inbox and outbox."""

    def __init__(self, paths: DataPaths, name: str) -> None:
        self._paths, self._name = paths, name
        self._directory = paths.exchanges / name
        self.agent = "" if name in (WEB, NODE_BUS) else name.partition(".")[0]
        self._files: list[Path] = []
        self._versions: dict[Path, tuple[int, int]] = {}

    def configure(self, settings: EngineSettings | None) -> None:
        """Choose the files that the process receives, and withdraw all others."""
        self._files = list(self._needed_files(settings))
        copies = {inbox_path(self._directory, it) for it in self._files}
        for path in set((self._directory / INBOX).iterdir()) - copies:
            if not path.is_socket():
                path.unlink()
        self._versions.clear()

    def _needed_files(self, settings: EngineSettings | None) -> Iterator[Path]:
        paths = self._paths
        if self._name == WEB:
            yield from (paths.stream_address, paths.stream_token, paths.web_config)
            return
        if self._name == NODE_BUS:
            names = (f"{CERTIFICATE}.crt", f"{CERTIFICATE}.key", "servers.pem", "nats.conf")
            yield from (paths.bus / it for it in names)
            return
        credential = paths.bus_credential(self.agent)
        yield from (credential, credential.with_suffix(".key"))
        if settings is None:
            return
        yield from (Path(it.token_file) for it in settings.prometheus if it.token_file)
        if settings.probe is not None and settings.probe.ca_file:
            yield Path(settings.probe.ca_file)
        if (ingest := settings.ingest) is not None:
            with suppress(Malformed):  # The supervisor's own ingest endpoint reports this.
                agent_token(paths, self.agent)
                sender_token(paths, ingest.token_file, ingest.token_variable)
            yield from (paths.ingest_token, agent_token_path(paths, self.agent))
            yield from (Path(it) for it in (ingest.certificate, ingest.key) if it)

    def send_snapshot(self) -> None:
        """Copy the engine's state snapshot, from which an agent without a ledger starts."""
        if self.agent:
            self._send(snapshot_path(self._paths.engine_ledger))

    def sync(self) -> None:
        """Copy the files that have changed, in both directions."""
        for path in self._files:
            self._send(path)
        for suffix in ("pub", "claim") if "." in self._name else ():
            source = self._directory / OUTBOX / f"{self._name}.{suffix}"
            with suppress(OSError):  # The next call tries again.
                if (version := _version(source)) != self._versions.get(source):
                    data = read_regular_file(source, MAX_CLAIM_BYTES)
                    replace_file(self._paths.public_keys / source.name, data)
                    self._versions[source] = version

    def _send(self, source: Path) -> None:
        # The process reports a missing file, and the next call tries again.
        with suppress(OSError):
            if (version := _version(source)) == self._versions.get(source):
                return
            data, copy = source.read_bytes(), inbox_path(self._directory, source)
            for path in self._files if source.name == "nats.conf" else ():
                data = data.replace(bytes(path), bytes(inbox_path(self._directory, path)))
            replace_file(copy, data, mode=0o640)
            self._versions[source] = version

    @property
    def relay_socket(self) -> Path | None:
        """The socket on which the agent receives relayed telemetry, once it has created one."""
        socket = self._directory / OUTBOX / RELAY_SOCKET_NAME
        with suppress(OSError):
            if socket.is_socket() and not socket.is_symlink():
                return socket
        return None


def _version(path: Path) -> tuple[int, int]:
    found = path.stat()
    return found.st_ino, found.st_mtime_ns
