"""No host that the settings or the list of nodes name can be blocked."""

import socket
from contextlib import closing

import msgspec
import pytest

from engine.config.loader import EngineSettings
from engine.consensus.bus.remote import RemoteBusConfig, RemoteBusServer, write_remote_bus
from engine.core.paths import DataPaths
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic import collectors
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.server.checks.fleet_hosts import FleetHosts
from engine.server.nodes.membership import NodeCredentials
from engine.stream.saved_engines import SavedEngine

HOST, UNKNOWN_HOST = "203.0.113.5", "203.0.113.77"
BUS = RemoteBusConfig((RemoteBusServer(f"{HOST}:4222", f"{HOST}:4223", ""),))


@pytest.fixture
def paths(tmp_path, monkeypatch) -> DataPaths:
    """Return a data directory on a machine whose kernel confirms every client."""

    def confirm(proxy, _ports, address):
        return ClientBlock(proxy=proxy.name, address=address, ports=(443,))

    def resolve(name, *_, **__):
        if name != "db.example.test":
            raise socket.gaierror
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (HOST, 0))]

    monkeypatch.setattr(collectors, "find_block", confirm)
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr("engine.observe.checks.mapping.read.settings.LOOKUP_WAIT_S", 60)
    paths = DataPaths(tmp_path).make()
    paths.bus.mkdir(exist_ok=True)
    return paths


def blockable(paths: DataPaths, settings: dict[str, object]) -> list[str]:
    hosts = FleetHosts(paths, msgspec.convert(settings, EngineSettings))
    inputs = TrafficInputs(fleet_addresses=hosts.addresses)
    with closing(TrafficCollector(TrafficConfig(), inputs)) as collector:
        found = [collector.find_block("proxy", it) for it in (HOST, UNKNOWN_HOST)]
    return [it.address for it in found if isinstance(it, ClientBlock)]


@pytest.mark.parametrize(
    "settings",
    [
        {"health": {"api": f"tcp://{HOST}:8080", "gone": "http://gone.example.test/"}},
        {"health": {"api": f"http://[::ffff:{HOST}]:8080/health"}},
        {"promise": {"url": f"https://{HOST}/"}},
        {"prometheus": [{"url": f"http://{HOST}:9090"}]},
        {"checks": {"datastore": {"db": {"address": "db.example.test:5432"}}}},
        {"checks": {"certificate": [{"address": HOST}]}},
        {
            "checks": {
                "flow": [
                    {
                        "name": "a",
                        "url": "https://a.example.test",
                        "connect_to": HOST,
                        "step": [{"url": "/"}],
                    }
                ]
            }
        },
    ],
)
def test_a_host_in_the_settings_is_never_blocked(paths, settings):
    assert blockable(paths, settings) == [UNKNOWN_HOST]


def test_a_socket_path_protects_no_address(paths):
    settings = {"checks": {"datastore": {"db": {"address": "/run/postgresql"}}}}
    assert blockable(paths, settings) == [HOST, UNKNOWN_HOST]


def test_the_engine_never_blocks_a_node_with_a_bus_server(paths):
    write_remote_bus(paths, BUS)
    assert blockable(paths, {}) == [UNKNOWN_HOST]


def test_a_node_never_blocks_a_node_with_a_bus_server(paths):
    node = NodeCredentials(paths)
    node.begin(SavedEngine("wss://198.51.100.1:4400", "node", bytes(32)))
    own = RemoteBusServer("198.51.100.1:4222", "198.51.100.1:4223", "")
    node.write_bus_config("node", RemoteBusConfig((own, *BUS.servers)))
    assert blockable(paths, {}) == [UNKNOWN_HOST]


def test_a_node_never_blocks_the_engine(paths):
    NodeCredentials(paths).begin(SavedEngine(f"wss://{HOST}:4400", "node", bytes(32)))
    assert blockable(paths, {}) == [UNKNOWN_HOST]
