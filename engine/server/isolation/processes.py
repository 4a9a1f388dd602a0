"""The supervisor's side of the launcher: starts isolated processes and keeps their inboxes current."""

import os
from contextlib import suppress

import structlog

from engine.config.loader import settings_of
from engine.consensus.cluster import genesis
from engine.core.codec import Malformed
from engine.core.io.files import repoint_link
from engine.core.paths import DataPaths
from engine.core.process.fork_server import ForkedProcess, ForkServer, python
from engine.core.process.scheduler import next_tick
from engine.server.isolation.exchange import FileExchange

SYNC_INTERVAL_S = 0.5

log = structlog.get_logger()


class IsolatedProcesses(ForkServer):
    """The processes of one data directory that have users of their own."""

    def __init__(self, paths: DataPaths, *modules: str) -> None:
        """Prepare a launcher that preloads ``modules``. Only root can launch it."""
        super().__init__()
        self._argv = python("engine.server.isolation.launcher", str(paths.root), *modules)
        self._paths = paths
        self._agents = [str(it.id) for it in genesis.read(paths.genesis).agents]
        self._running: dict[str, tuple[ForkedProcess, FileExchange]] = {}
        self._settings_version = self._read_settings_version()

    def launch(self) -> None:
        """Start the launcher unless it is running.

        Raises:
            OSError: The launcher has exited, and this process is no longer root.
        """
        if self._is_lost():
            raise ChildProcessError("the launcher has exited")
        super().launch()

    def _is_lost(self) -> bool:
        return os.geteuid() != 0 and not self.is_running

    async def start_isolated(self, name: str, output: int) -> ForkedProcess:
        """Start the process ``name`` as its own user, with ``output`` as its stdout and stderr."""
        process = await self.start(("", name), output)
        exchange = FileExchange(self._paths, name)
        try:
            self._configure(exchange)
            exchange.send_snapshot()
            exchange.sync()
            if process.returncode is None:
                process.stdin.write(b"\n")
        except OSError:
            process.kill()
            raise
        self._running[name] = process, exchange
        return process

    def _configure(self, exchange: FileExchange) -> None:
        try:
            settings = settings_of(self._paths)
        except Malformed:
            settings = None  # The process reports this when it reads them.
        exchange.configure(settings)

    def _read_settings_version(self) -> int:
        with suppress(FileNotFoundError):
            return self._paths.settings.stat().st_mtime_ns
        return 0

    def sync(self) -> None:
        """Update the inbox of each running process, and read its outbox."""
        version, relays = self._read_settings_version(), {}
        for name in sorted(self._running, key=lambda it: (len(it), it)):  # Newest generation last.
            process, exchange = self._running[name]
            if process.returncode is not None:
                continue
            if version != self._settings_version:
                self._configure(exchange)
            exchange.sync()
            if exchange.agent and (socket := exchange.relay_socket):
                relays[self._paths.relay_socket(self._agents.index(exchange.agent))] = socket
        self._settings_version = version
        for link, socket in relays.items():
            if not link.is_symlink():
                link.symlink_to(socket)
            elif link.readlink() != socket:
                repoint_link(link, socket)

    async def run(self) -> None:
        """Exchange files until cancelled.

        Raises:
            Malformed: The launcher has exited. Only the service manager can start another.
        """
        while not self._is_lost():
            try:
                self.sync()
            except OSError as error:
                log.warning("files_not_exchanged", why=str(error))
            await next_tick(SYNC_INTERVAL_S)
        raise Malformed("the launcher of the agents has exited, so the engine must be restarted")
