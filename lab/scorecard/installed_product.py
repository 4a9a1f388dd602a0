"""Control of an Incident Commander that is installed as systemd units on the hosts of a test fleet.

The scorecard runs outside the hosts, so it outlives a reboot. It shares the network namespace of
the engine's host, and sees each host's files below ``mounts/HOST/root`` in the run's directory.
``lab/fleets/common/hosts.sh`` provides both.

The receivers of notifications can listen on the fleet's bridge. There they outlive every host, and
the standby notifier can reach them. The product sends plain HTTP only to loopback, so the hosts
then get the receivers' certificate.
"""

import asyncio
import os
import shlex
import socket
import ssl
import subprocess
from collections.abc import AsyncGenerator, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path

from aiohttp import web

from engine.cli.connect.command import FILE
from engine.core.net.certificates import own_certificate
from engine.stream.connection import LinkEvent, ReconnectPending
from engine.stream.state import ScreenState, TimelineEntry
from engine.stream.wire import LaneEvent
from lab.harness import shell
from lab.harness.fleets import ON_HOST, Fleet, Installation
from lab.harness.player import HarnessError, wait_until
from lab.scorecard.data_copy import copy_data_dir
from lab.scorecard.product import COMMAND_TIMEOUT_S, MAIN, Product

DATA_DIR = Path(".local", "state", "incident-commander", Path(FILE).stem)
"""The engine's default data directory, relative to the home directory of its host's root."""
COPY_DIR = "data"
RETURN_TIMEOUT_S = 180.0
"""How long the engine gets to become ready again after a scenario, which may have rebooted its host."""


class InstalledProduct(Product):
    """The product after ``connect --install`` on one host and ``node join --install`` on the others.

    With nodes, ``node spread`` follows.

    systemd restarts its processes, so a lost connection is not an error until a scenario is over.
    """

    def __init__(
        self, directory: Path, installation: Installation, known_problems: Sequence[str] = ()
    ) -> None:
        home = directory / "mounts" / installation.engine / "root" / "root"
        super().__init__(directory, known_problems, home / FILE, home / DATA_DIR)
        self._installation = installation
        self._entries: set[tuple[str, int, str, str, str]] = set()

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Install the product, approve all its plans within this context, and then copy its data.

        Raises:
            HarnessError: a command of the installation failed.
        """
        try:
            async with super().running():
                yield
        finally:
            await self._copy_data()

    @asynccontextmanager
    async def undoing(self) -> AsyncGenerator[None]:
        """Copy the product's data after a scenario is undone, and wait until the engine is ready.

        Raises:
            HarnessError: the engine did not become ready.
        """
        yield
        await self._copy_data()
        if not await wait_until(lambda: self.is_ready, RETURN_TIMEOUT_S, self._link.hurry):
            raise HarnessError(self.why_not_ready)

    @property
    def why_not_ready(self) -> str:
        """The error to report if the swarm does not become ready."""
        return f"the engine did not become ready; see journal-{self._installation.engine}.log"

    async def _listen(self, receiver: web.ServerRunner) -> str:
        installation, mounts = self._installation, self._directory / "mounts"
        if not (address := installation.receiver):
            return await super()._listen(receiver)
        roots = (mounts / it / "root" for it in (installation.engine, *installation.nodes))
        tls = trusted_tls(self._directory, address, roots)
        await web.SockSite(receiver, listen_on_bridge(mounts, address), ssl_context=tls).start()
        return f"https://{address}"

    async def _start(self) -> None:
        engine, log = self._installation.engine, "connect.log"
        await self._run(log, "connect", "--yes", "--install")
        if not self._installation.nodes:
            return
        create = ("node", "token", "create", "scorecard", "--mode", "auto", "--quiet")
        listen = ("--listen", self._installation.listen)
        token = (await self._read(engine, (*create, *listen), "token", log)).decode().strip()
        # One after the other, because the order decides the names of the services.
        for host in self._installation.nodes:
            await self._run_on(host, ("node", "join", token, "--yes", "--install"), log)
        await self._run(log, "node", "spread", "--yes")

    async def _list(self, noun: str, log_name: str) -> bytes:
        arguments = (noun, "list", "--json", "-")
        return await self._read(self._installation.engine, arguments, f"{noun}s.json", log_name)

    async def _run(self, log_name: str, *arguments: str) -> None:
        await self._run_on(self._installation.engine, arguments, log_name)

    async def _read(self, host: str, arguments: Sequence[str], file: str, log_name: str) -> bytes:
        """Run the product's command on ``host``, and return its output, which is also kept in ``file``."""
        await self._run_on(host, arguments, log_name, f">{file}")
        return (self._directory / file).read_bytes()

    async def _run_on(
        self, host: str, arguments: Sequence[str], log_name: str, redirection: str = ""
    ) -> None:
        line = f"{shlex.join((*ON_HOST, host, *MAIN, *arguments))} >>{log_name} 2>&1 {redirection}"
        if (await shell.run(line, self._directory, COMMAND_TIMEOUT_S)).code != 0:
            raise HarnessError(f"`{' '.join(arguments[:2])}` failed on {host}; see {log_name}")

    async def _copy_data(self) -> None:
        target = self._directory / COPY_DIR
        for problem in await asyncio.to_thread(copy_data_dir, self._data_dir, target):
            self._log("copy.log", problem.encode())

    def _on_event(self, event: LinkEvent) -> None:
        if isinstance(event, ReconnectPending):
            self._state = ScreenState()
        super()._on_event(event)

    def _on_entry(self, event: LaneEvent, entry: TimelineEntry) -> None:
        # A restarted engine sends the timeline again, and may have corrected its times.
        identity = (event.incident, entry.sequence_number, entry.kind, entry.who, entry.text)
        if identity not in self._entries:
            self._entries.add(identity)
            super()._on_entry(event, entry)


def product_for(fleet: Fleet, directory: Path) -> Product:
    """Return the product as ``fleet`` runs it: as systemd units, or as a child of this process."""
    if fleet.install:
        return InstalledProduct(directory, fleet.install, fleet.known_problems)
    return Product(directory, fleet.known_problems)


def listen_on_bridge(mounts: Path, address: str) -> socket.socket:
    """Return a listening socket at ``address`` in the network namespace of the fleet's bridge."""

    def listen() -> socket.socket:
        with (mounts / "net").open("rb") as namespace:
            os.setns(namespace, os.CLONE_NEWNET)
        return socket.create_server((address, 0))

    # Only the calling thread changes its namespace, and this one ends afterwards.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(listen).result()


def trusted_tls(directory: Path, address: str, roots: Iterable[Path]) -> ssl.SSLContext:
    """Return a server's TLS context for ``address``, and install its certificate below each of ``roots``."""
    certificate, key = own_certificate(directory, "receiver", address)
    argv = ["openssl", "x509", "-hash", "-noout", "-in", str(certificate)]
    name = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()
    for root in roots:
        (root / "etc/ssl/certs" / f"{name}.0").write_bytes(certificate.read_bytes())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context
