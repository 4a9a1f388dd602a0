"""Reads the requests that the services of this machine receive in plain HTTP."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from itertools import batched, islice
from typing import NamedTuple

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import MAX_UPSTREAMS
from engine.observe.checks.traffic.read.processes import process_tree
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.upstreams import ROUTED, Upstream
from engine.observe.checks.traffic.wire.exchanges import Exchanges
from engine.observe.checks.traffic.wire.hops import counted_for, sampling
from engine.observe.checks.traffic.wire.packets import MAX_BATCH_PACKETS, parse_packets
from engine.observe.checks.traffic.wire.socket_filter import (
    MAX_PORTS,
    REQUEST_BYTES,
    socket_filter,
)
from engine.observe.host.packet_tap import PacketTap
from engine.observe.host.processes import local_addresses, network_of
from engine.observe.host.procfs import read_listening_ports
from engine.observe.topology.model import SystemMap
from engine.observe.topology.proxy.model import Address

MAX_NETWORKS = 128
REFRESH_MS = 30_000
"""The interval for finding a machine's new addresses, and for retrying what has failed."""


class WireSource:
    """The requests that count for one service, between two runs of the collector."""

    has_format = False
    """Whether a request has been seen."""
    parse_error = ""
    """Why packets were lost without being parsed. The collector clears this."""

    def __init__(self) -> None:
        self.upstreams: dict[str, Upstream] = {}
        """The service and the replica for each name in ``Request.upstream``."""
        self.requests: list[Request] = []
        self.skipped = 0.0

    def drain(self) -> tuple[list[Request], int]:
        """Return the new requests, and an estimate of those that sampling has left out."""
        taken = self.requests, round(self.skipped)
        self.requests, self.skipped = [], 0.0
        return taken


class _Hop(NamedTuple):
    owner: str
    """The service for which the requests count."""
    upstream: str
    site: str
    """The only site of the backend, to which a proxy may not pass the host name."""
    may_drop: bool
    """Whether it is a proxy that runs no application, so that only a rule leaves a request unanswered."""


class _Network:
    """The tap of one network namespace, and its servers by packed address and port."""

    def __init__(self, pid: int) -> None:
        self.tap, self.exchanges = PacketTap(pid, socket_filter({})), Exchanges()
        self.hops: dict[tuple[bytes, int], _Hop] = {}
        self.one_in_by_port: dict[int, int] = {}


class WireMeter:
    """Keeps a tap in each network namespace in which a monitored service listens."""

    def __init__(self) -> None:
        self.sources: dict[str, WireSource] = {}
        self.watched: set[str] = set()
        """The services whose ports are watched."""
        self.errors: dict[str, OSError] = {}
        """Why some requests that would count for a service are not seen."""
        self._networks: dict[int, _Network] = {}
        self._one_in: dict[str, int] = {}
        self._followed: object = None
        self._followed_ms = self._read_ms = 0

    def follow(self, services: Sequence[ServiceTarget], system_map: SystemMap, now_ms: int) -> None:
        """Watch the current listeners of ``services``, and close the taps that are no longer needed."""
        current = (services, system_map.services, system_map.sites)
        if current == self._followed and 0 <= now_ms - self._followed_ms < REFRESH_MS:
            return
        self._followed, self._followed_ms = current, now_ms
        owners, targets = counted_for(system_map), {it.name: it for it in services}
        proxies = {site.proxy for site in system_map.sites}
        embedding = {it.proxy for it in system_map.sites if any(at.is_embedded for at in it.routes)}
        earlier, self._networks, self.watched, self.errors = self._networks, {}, set(), {}
        self.sources = {name: it for name, it in self.sources.items() if name in owners.values()}
        for source in self.sources.values():
            source.upstreams = dict(list(source.upstreams.items())[-MAX_UPSTREAMS:])
        for network in earlier.values():
            network.hops = {}
        for service in system_map.services:
            listeners = [it.address for it in service.listeners if it.address.port]
            if not (listeners and service.name in owners and service.name in targets):
                continue
            target, owner = targets[service.name], owners[service.name]
            hop = _Hop(owner, "", "", service.name in proxies and service.name not in embedding)
            if owner != service.name:
                sites = [it.name for it in system_map.sites if service.name in it.callees]
                site = sites[0] if len(sites) == 1 else ""
                hop = hop._replace(upstream=ROUTED + service.name, site=site)
            try:
                for pid, container in _replicas(target, {at.port for at in listeners}):
                    network = self._network(pid, earlier)
                    behind = Upstream(service.name, container)
                    has_replicas = len(target.pids) > 1 and service.name not in proxies
                    self._watch(network, pid, listeners, hop, behind if has_replicas else None)
                self.watched.add(service.name)
            except OSError as error:
                self.errors[owner] = error
        for number in earlier.keys() - self._networks.keys():
            earlier[number].tap.close()
        self._set_filters()

    def read(self, now_ms: int) -> None:
        """Pass the new requests to their sources, and adapt the sampling to their rates."""
        packets = dict.fromkeys(self.sources, 0.0)
        for network in self._networks.values():
            try:
                for owner, count in self._read(network, network.one_in_by_port).items():
                    packets[owner] += count
            except OSError as error:
                for hop in network.hops.values():
                    self.sources[hop.owner].parse_error = error.strerror or str(error)
        span_s, self._read_ms = min(10, max(1, (now_ms - self._read_ms) / 1_000)), now_ms
        chosen = sampling({name: count / span_s for name, count in packets.items()}, self._one_in)
        if chosen != self._one_in:
            self._one_in = chosen
            self._set_filters()

    def close(self) -> None:
        """Close all taps."""
        for network in self._networks.values():
            network.tap.close()
        self._networks, self._followed = {}, None

    def _network(self, pid: int, earlier: Mapping[int, _Network]) -> _Network:
        if (number := network_of(pid)) not in self._networks:
            if len(self._networks) >= MAX_NETWORKS:
                raise OSError(f"more than {MAX_NETWORKS} networks would have to be watched")
            self._networks[number] = earlier.get(number) or _Network(pid)
        return self._networks[number]

    def _watch(
        self,
        network: _Network,
        pid: int,
        listeners: Sequence[Address],
        hop: _Hop,
        replica: Upstream | None,
    ) -> None:
        """Count the requests to ``listeners`` under ``hop``. Each ``replica`` gets its address as a name."""
        # A host also forwards its containers' calls to the same port of other machines.
        own = (*local_addresses(pid), "127.0.0.1", "::1")
        source = self.sources.setdefault(hop.owner, WireSource())
        for listener in listeners:
            bound = ip_address(listener.host.removeprefix("::ffff:"))
            hosts = list(map(ip_address, own)) if bound.is_unspecified else [bound]
            if replica is not None:
                name = str(
                    Address(str(hosts[0]) if replica.replica else "localhost", listener.port)
                )
                hop, source.upstreams[name] = hop._replace(upstream=name), replica
            network.hops |= {(host.packed, listener.port): hop for host in hosts}

    def _set_filters(self) -> None:
        for network in self._networks.values():
            hops = network.hops.items()
            wanted = {port: self._one_in.get(hop.owner, 1) for (_, port), hop in hops}
            if wanted == network.one_in_by_port:
                continue
            try:
                network.tap.set_filter(socket_filter(dict(islice(wanted.items(), MAX_PORTS))))
                earlier, network.one_in_by_port = network.one_in_by_port, wanted
                self._read(network, earlier)  # The waiting packets have passed the earlier filter.
            except OSError as error:
                self.errors |= {hop.owner: error for hop in network.hops.values()}
                network.hops = {}

    def _read(self, network: _Network, one_in_by_port: Mapping[int, int]) -> Mapping[str, float]:
        """Return the number of each service's packets, including those that were not read."""
        packets, dropped = network.tap.read(REQUEST_BYTES)
        seen, ended = Counter[tuple[bytes, int]](), defaultdict[tuple[bytes, int], int](int)
        for batch in batched(packets, MAX_BATCH_PACKETS, strict=False):
            for segment in LOG_PARSER.call(parse_packets, list(batch)):
                if (hop := network.hops.get(server := (segment.server, segment.port))) is None:
                    continue
                seen[server] += 1
                if (request := network.exchanges.add(segment, may_drop=hop.may_drop)) is not None:
                    request.upstream, request.site = hop.upstream, hop.site
                    self.sources[hop.owner].requests.append(request)
                    ended[server] += 1
        counts = defaultdict[str, float](float)
        for server, count in seen.items():
            owner = network.hops[server].owner
            weight = one_in_by_port.get(server[1], 1) * (1 + dropped / len(packets))
            counts[owner] += count * weight
            self.sources[owner].skipped += ended[server] * (weight - 1)
            self.sources[owner].has_format |= ended[server] > 0
        return counts


def _replicas(service: ServiceTarget, ports: set[int]) -> Iterator[tuple[int, str]]:
    """Yield a process in the network in which each replica listens, and the replica's container."""
    for index, main in enumerate(service.pids):
        container = service.containers[index] if index < len(service.containers) else ""
        # A container's monitor, such as conmon, stays in the host's network.
        inner = {network_of(pid): pid for pid in process_tree(main)}
        if not (outer := network_of(main)):
            continue
        chosen = main
        for network, pid in inner.items():
            with suppress(OSError):
                if network not in (0, outer) and ports & read_listening_ports(pid):
                    chosen = pid
        yield chosen, container
