"""Reads everything that the map needs about the services of this machine."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.mapping.read.settings import (
    NameCache,
    read_hosts_file,
    read_name_servers,
    read_own_sockets,
    read_setting_lines,
)
from engine.observe.checks.mapping.read.sockets import ProcessSockets, SocketTable, socket_ids
from engine.observe.host.contained import working_process
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import network_of, process_tree
from engine.observe.host.readings import NotRecordedError
from engine.observe.host.visibility import is_hidden
from engine.observe.topology.externals import ServerSetting, server_settings
from engine.observe.topology.mentions import mentioned_addresses
from engine.observe.topology.model import Instance, Service
from engine.observe.topology.peers import is_routable
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.containers import read_containers
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.proxy.read import config_of_processes
from engine.observe.topology.readings import Network, ServiceReading

SETTINGS_KEPT_MS = 60_000
MAX_PROXY_PROCESSES, MAX_PEERS = 8, 256
_NEEDS_ROOT = "Only root can read the sockets of another user's processes."
Sockets = dict[str, ProcessSockets]
"""By service."""


class _Settings(NamedTuple):
    at_ms: int
    mentions: frozenset[Address]
    own_sockets: frozenset[Address]
    hosts_file: dict[str, tuple[str, ...]]
    servers: tuple[ServerSetting, ...]
    name_servers: tuple[str, ...]


def _read_settings(main: int, service: str, now_ms: int) -> _Settings:
    pid = working_process(main)
    lines, hosts_file = read_setting_lines(pid), read_hosts_file(pid)
    mentions = mentioned_addresses(lines)
    if network_of(pid) != network_of(main):  # There, a local address is the container's own.
        mentions = frozenset(it for it in mentions if "." in it.host and it.host[:4] != "127.")
    name_servers: tuple[str, ...] = ()
    if any("." in it.host and it.host not in hosts_file for it in mentions):
        with suppress(NotRecordedError):
            name_servers = read_name_servers(pid)
    servers = server_settings(lines, mentions)
    own_sockets = read_own_sockets(main, service)
    return _Settings(now_ms, mentions, own_sockets, hosts_file, servers, name_servers)


class SocketSample:
    """The sockets of some services at one moment."""

    def __init__(
        self, services: Sequence[ServiceTarget], only: Collection[str] | None = None
    ) -> None:
        """Read the sockets of ``services``, or of those that ``only`` names."""
        self._tables: dict[int, SocketTable] = {}
        self.sockets: dict[str, ProcessSockets] = {}
        self.pids: dict[str, list[int]] = {}
        mains = {pid for it in services for pid in it.pids}
        for service in (it for it in services if only is None or it.name in only):
            found = self.sockets[service.name] = ProcessSockets(set(), set(), set(), set())
            self.pids[service.name] = []
            for main in service.pids:
                self.pids[service.name] += (tree := list(process_tree(main, skip=mains)))
                self.table(main).add_sockets(tree, found)
                if (inner := working_process(main)) != main:
                    self._add_remote_peers(inner, tree, found)

    def _add_remote_peers(self, inner: int, tree: Sequence[int], found: ProcessSockets) -> None:
        """Add the calls that leave a container whose monitor, such as conmon, is the main process."""
        inside = ProcessSockets(set(), set(), set(), set())
        self.table(inner).add_sockets(tree, inside)
        found.connected.update(it for it in inside.connected if is_routable(it.host))
        found.connecting.update(it for it in inside.connecting if is_routable(it.host))

    def table(self, pid: int) -> SocketTable:
        """Return the sockets in the network namespace of process ``pid``."""
        if (network := network_of(pid)) not in self._tables:
            self._tables[network] = SocketTable(pid)
        return self._tables[network]


class ServiceReader:
    """Reads the services again and again, and their settings only once in a while."""

    def __init__(self) -> None:
        self._settings: dict[ServiceTarget, _Settings] = {}
        self._names = NameCache()
        self._records = tuple[ContainerRecord, ...]()
        self._has_peers = False

    def read(
        self,
        services: Sequence[ServiceTarget],
        current: SocketSample,
        earlier: Sequence[Sockets],
        now_ms: int,
        *,
        has_peers: bool = False,
    ) -> tuple[list[ServiceReading], Network]:
        """Return a reading of each service, and the machine's network.

        If the fleet ``has_peers``, every host name is looked up, because it may be one of them.
        """
        self._has_peers = has_peers
        if any(it.container_key or it.containers for it in services):
            self._records = read_containers() or self._records
        self._settings = {
            key: it
            for key, it in self._settings.items()
            if 0 <= now_ms - it.at_ms < SETTINGS_KEPT_MS
        }
        return [self._read(it, current, earlier, now_ms) for it in services], current.table(
            own_pid()
        ).network

    def _read(
        self, target: ServiceTarget, current: SocketSample, earlier: Sequence[Sockets], now_ms: int
    ) -> ServiceReading:
        containers = dict(zip(target.pids, target.containers, strict=False))
        running = [it for it in target.pids if network_of(it)]
        listeners = sorted(current.sockets[target.name].listeners, key=lambda it: it.address)
        instances = tuple(Instance(it, containers.get(it, "")[:12]) for it in running)
        service = Service(
            target.name,
            target.kind,
            target.is_job,
            instances,
            tuple(listeners),
            is_monitored_only=target.is_monitored_only,
        )
        own = [
            it
            for it in self._records
            if target.container_key in (it.key, it.name) or it.id in target.containers
        ]
        reading = ServiceReading(
            service=service,
            host_names=frozenset(name for it in own for name in it.names),
            container_networks=frozenset(name for it in own for name in it.networks),
            container_hosts=frozenset(at for it in own for at in (it.name.lower(), *it.addresses)),
            published=frozenset(at for it in own if it.is_running for at in it.published),
            forwarded={at: to for it in own if it.is_running for at, to in it.published.items()},
            was_redefined=any(it.former_labels for it in own),
            is_new_container=any(it.is_new_at(now_ms / 1_000) for it in own),
        )
        if not running:
            return reading
        pid = running[0]
        settings = self._settings.get(target) or _read_settings(pid, target.name, now_ms)
        self._settings[target] = settings
        seen = [it[target.name] for it in (*earlier, current.sockets) if target.name in it]
        peers = sorted({to for it in seen for to in (*it.connected, *it.connecting)})[:MAX_PEERS]
        proxy = config_of_processes(current.pids[target.name][:MAX_PROXY_PROCESSES])
        # A data store often shares the settings of its clients. A proxy's files are parsed.
        is_client = target.kind == "http" and not proxy.files
        reading = replace(
            reading,
            networks=tuple(current.table(it).network for it in running),
            accepted=frozenset(at for it in seen for at in it.accepted),
            peers=frozenset(peers),
            mentions=settings.mentions if is_client else frozenset(),
            servers=settings.servers if is_client else (),
            name_servers=settings.name_servers,
            named_sockets=settings.own_sockets if is_client else frozenset(),
            proxy=proxy,
            error=_NEEDS_ROOT if is_hidden(pid) else "",
        )
        upstreams = reading.upstreams
        # A name is looked up only if it may explain a connection to another machine.
        is_remote = any(it.host and not it.host.startswith(("127.", "::1")) for it in peers)
        names = {it.host for it in (*upstreams, *settings.mentions) if is_remote or self._has_peers}
        # In a container, a bare name is that of another container.
        resolved = self._names.resolve(
            names - settings.hosts_file.keys(), bare=self._has_peers and not target.containers
        )
        used = (*upstreams, *reading.mentions, *reading.named_sockets, *peers)
        return replace(
            reading,
            resolved=resolved | settings.hosts_file,
            socket_ids=socket_ids(pid, (*used, *(it.address for it in listeners))),
        )
