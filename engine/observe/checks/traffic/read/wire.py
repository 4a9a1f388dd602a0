"""Reads the requests that the services of this machine receive in plain HTTP."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from itertools import batched, islice

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import MAX_UPSTREAMS
from engine.observe.checks.traffic.read.processes import process_tree
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.upstreams import Upstream
from engine.observe.checks.traffic.wire.attempts import Attempts, Observation
from engine.observe.checks.traffic.wire.exchanges import Exchanges
from engine.observe.checks.traffic.wire.hops import Hop, counted_for, hop_of, sampling
from engine.observe.checks.traffic.wire.packets import (
    MAX_BATCH_PACKETS,
    Packet,
    SegmentKind,
    parse_packets,
)
from engine.observe.checks.traffic.wire.socket_filter import INTERIM_BYTES, MAX_PORTS, socket_filter
from engine.observe.host.packet_tap import PacketTap
from engine.observe.host.processes import local_addresses, network_of
from engine.observe.host.procfs import read_listening_ports
from engine.observe.topology.model import SystemMap
from engine.observe.topology.proxy.model import Address

MAX_NETWORKS = 128
REFRESH_MS = 30_000
"""The interval for finding a machine's new addresses, and for retrying what has failed."""
FAILING_MS = 10_000
"""After a TLS proxy's attempts have failed, all its packets are read for this long, as far as they fit."""
_LOOPBACK = ("127.0.0.1", "::1")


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
        self.attempts: Attempts | None = None
        """Set if the service is a proxy with TLS, for which the requests to its backends stand in."""
        self.observations: list[Observation] = []
        self.whole_us = math.inf
        """The time after which some of ``observations`` are missing."""
        self.failing_until_ms = 0

    def add(self, request: Request, weight: float) -> None:
        """Add a request that stands for ``weight`` requests."""
        self.requests.append(request)
        self.skipped += weight - 1
        self.has_format = True

    def drain(self) -> tuple[list[Request], int]:
        """Return the new requests, and an estimate of those that sampling has left out."""
        taken = self.requests, round(self.skipped)
        self.requests, self.skipped = [], 0.0
        return taken


class _Network:
    """The tap of one network namespace, and its servers by packed address and port."""

    def __init__(self, pid: int) -> None:
        self.tap, self.exchanges = PacketTap(pid, socket_filter({}), INTERIM_BYTES), Exchanges()
        self.hops: dict[tuple[bytes, int], Hop] = {}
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
        self._failing: set[str] = set()
        self._local_addresses: set[str] = set()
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
            hop = hop_of(service.name, owner, system_map)
            try:
                for pid, container in _replicas(target, {at.port for at in listeners}):
                    network = self._network(pid, earlier)
                    behind = Upstream(service.name, container)
                    has_replicas = len(target.pids) > 1 and service.name not in proxies
                    self._watch(network, pid, listeners, hop, behind if has_replicas else None)
                    self.watched.add(service.name)
                if owner != service.name and owner in targets:
                    self._watch_proxy(targets[owner], service.name, hop, system_map, earlier)
            except OSError as error:
                self.errors[owner] = error
                self.watched.discard(service.name)
            if owner != service.name and (counted := self.sources.get(owner)):
                counted.attempts = counted.attempts or Attempts()
        self._local_addresses = {*_LOOPBACK, *local_addresses("self")}
        for number in earlier.keys() - self._networks.keys():
            earlier[number].tap.close()
        self._set_filters()

    def read(self, now_ms: int, fleet_addresses: Collection[str] = ()) -> None:
        """Pass the new requests to their sources, and adapt the sampling to their rates."""
        packets = dict.fromkeys(self.sources, 0.0)
        # A failure and its retry may be in different networks, so all are read before any is parsed.
        waiting = [(it, self._receive(it)) for it in self._networks.values()]
        for network, received in waiting:
            for owner, count in self._parse(network, *received, network.one_in_by_port).items():
                packets[owner] += count
        for source in self.sources.values():
            if source.attempts is not None:
                own = {*self._local_addresses, *fleet_addresses}
                for request, weight in source.attempts.add(
                    source.observations, own, source.whole_us
                ):
                    source.add(request, weight)
                source.observations, source.whole_us = [], math.inf
                if source.attempts.is_failing:
                    source.failing_until_ms = now_ms + FAILING_MS
        span_s, self._read_ms = min(10, max(1, (now_ms - self._read_ms) / 1_000)), now_ms
        chosen = sampling({name: count / span_s for name, count in packets.items()}, self._one_in)
        failing = {name for name, it in self.sources.items() if now_ms < it.failing_until_ms}
        if (chosen, failing) != (self._one_in, self._failing):
            self._one_in, self._failing = chosen, failing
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
        hop: Hop,
        replica: Upstream | None,
    ) -> None:
        """Count the requests to ``listeners`` under ``hop``. Each ``replica`` gets its address as a name."""
        # A host also forwards its containers' calls to the same port of other machines.
        own = (*local_addresses(pid), *_LOOPBACK)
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

    def _watch_proxy(
        self,
        proxy: ServiceTarget,
        backend: str,
        hop: Hop,
        system_map: SystemMap,
        earlier: Mapping[int, _Network],
    ) -> None:
        """Watch a proxy's TLS ports, and the local ports at which ``backend`` may refuse connections."""
        sites = [it for it in system_map.sites if it.proxy == proxy.name and backend in it.callees]
        ports = {it.address.port for it in sites if it.is_tls and it.address}
        routes = (it for site in sites for it in site.routes if backend in it.callees)
        upstreams = [address for it in routes for address in it.upstreams if address.port]
        for pid, _ in _replicas(proxy, ports):
            network, own = self._network(pid, earlier), (*local_addresses(pid), *_LOOPBACK)
            self.sources.setdefault(proxy.name, WireSource())
            for host in own:
                packed = ip_address(host).packed
                for port in ports:
                    network.hops[packed, port] = Hop(proxy.name, is_encrypted=True)
                names = (host, "localhost") if host in _LOOPBACK else (host,)
                for port in (it.port for it in upstreams if it.host in names):
                    network.hops.setdefault((packed, port), hop._replace(only_refusals=True))
                    self.watched.add(backend)

    def _set_filters(self) -> None:
        for network in self._networks.values():
            wanted = {
                port: 1 if hop.owner in self._failing else self._one_in.get(hop.owner, 1)
                for (_, port), hop in network.hops.items()
                if hop.owner in self._failing or not hop.is_encrypted
            }
            if wanted == network.one_in_by_port:
                continue
            try:
                network.tap.set_filter(socket_filter(dict(islice(wanted.items(), MAX_PORTS))))
            except OSError as error:
                self.errors |= {hop.owner: error for hop in network.hops.values()}
                network.hops = {}
                continue
            earlier, network.one_in_by_port = network.one_in_by_port, wanted
            # The waiting packets have passed the earlier filter.
            self._parse(network, *self._receive(network), earlier)

    def _receive(self, network: _Network) -> tuple[list[Packet], int]:
        try:
            return network.tap.read()
        except OSError as error:
            self._report_loss(network, error)
            return [], 0

    def _report_loss(self, network: _Network, error: OSError) -> None:
        for hop in network.hops.values():
            self.sources[hop.owner].parse_error = error.strerror or str(error)

    def _parse(
        self,
        network: _Network,
        packets: list[Packet],
        dropped: int,
        one_in_by_port: Mapping[int, int],
    ) -> Mapping[str, float]:
        """Return the number of each service's packets, including those that were not read."""
        counts = defaultdict[str, float](float)
        try:
            batches = batched(packets, MAX_BATCH_PACKETS, strict=False)
            segments = [it for batch in batches for it in LOG_PARSER.call(parse_packets, [*batch])]
        except OSError as error:
            self._report_loss(network, error)
            return counts
        for segment in segments:
            hop = network.hops.get((segment.server, segment.port))
            if hop is None or (hop.only_refusals and segment.kind is not SegmentKind.REFUSED):
                continue
            source, one_in = self.sources[hop.owner], one_in_by_port.get(segment.port, 1)
            weight, ended = one_in * (1 + dropped / len(packets)), None
            if not hop.is_encrypted and segment.kind is not SegmentKind.REFUSED:
                counts[hop.owner] += weight
                if segment.request is not None and hop.is_health_check(segment.request):
                    continue
                if (ended := network.exchanges.add(segment, may_drop=hop.may_drop)) is not None:
                    ended.upstream, ended.site = hop.upstream, hop.site
            if source.attempts is not None:
                source.observations.append(Observation(segment, hop, ended, weight))
                if weight > 1:
                    whole_us = 0 if one_in > 1 else segments[-1].at_us
                    source.whole_us = min(source.whole_us, whole_us)
            elif ended is not None:
                source.add(ended, weight)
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
