"""Lists the addresses of the fleet's hosts that this machine knows, so that none is blocked."""

import threading
from collections.abc import Iterator
from contextlib import suppress
from urllib.parse import urlsplit

import msgspec

from engine.config.loader import EngineSettings
from engine.consensus.bus.nats import read_credential
from engine.consensus.bus.remote import read_remote_bus
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.checks.mapping.read.settings import NameCache
from engine.observe.checks.traffic.blocking import parse_address
from engine.stream.saved_engines import SavedEngine


class FleetHosts:
    """The engine's host, the nodes with a bus server, and the hosts in this machine's settings."""

    def __init__(self, paths: DataPaths, settings: EngineSettings) -> None:
        self._paths = paths
        self._settings = settings
        self._names = NameCache()
        self._lock = threading.Lock()

    def addresses(self) -> frozenset[str]:
        """Return their IP addresses, after a short wait for the resolver. Any thread may call this."""
        hosts = set(map(_host_of, (*_configured(self._settings), *_nodes(self._paths))))
        with self._lock:
            resolved = [it for found in self._names.resolve(hosts).values() for it in found]
        return frozenset(filter(None, map(parse_address, (*hosts, *resolved))))


def _configured(settings: EngineSettings) -> Iterator[str]:
    checks = settings.checks
    yield from settings.health.values()
    yield settings.probe.url if settings.probe else ""
    yield from (it.url for it in settings.prometheus)
    yield from (it.address for it in checks.datastore.values())
    yield from (it.address for it in checks.certificate)
    for flow in checks.flow:
        yield from (flow.url, flow.connect_to, *(it.url for it in flow.step))


def _nodes(paths: DataPaths) -> Iterator[str]:
    with suppress(OSError, Malformed, msgspec.DecodeError):  # Only a node has these files.
        engine = msgspec.json.decode(paths.node_membership.read_bytes(), type=SavedEngine)
        yield engine.url
        yield from read_credential(paths.bus_credential(engine.person)).url.split(",")
    for server in read_remote_bus(paths).servers:
        yield from (server.callers, server.servers)


def _host_of(location: str) -> str:
    """Return the host in a URL, in ``HOST:PORT`` or in a bare address. A path has none."""
    with suppress(ValueError):
        url = location if "://" in location else f"//{location}"
        return parse_address(location) or urlsplit(url).hostname or ""
    return ""
