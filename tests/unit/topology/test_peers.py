"""The maps of several machines are joined through their announcements."""

import pytest
from msgspec.structs import replace

from engine.config.node_calls import missing_node_calls
from engine.observe.checks.network.targets import probe_targets
from engine.observe.checks.traffic.sites import ProxySites
from engine.observe.checks.traffic.upstreams import Upstream
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from engine.observe.topology.announcements import announcement_of
from engine.observe.topology.builder import MapMemory, build_map
from engine.observe.topology.externals import setting_at
from engine.observe.topology.model import (
    Connection,
    Host,
    Listener,
    Provenance,
    Service,
    Site,
    SystemMap,
)
from engine.observe.topology.nodes import combined
from engine.observe.topology.peers import Announcement, Endpoint, Peers, within_limits
from engine.observe.topology.proxy.model import Address, ProxyConfig
from engine.observe.topology.readings import ServiceReading
from tests.unit.topology.test_builder import MACHINE, PAYMENTS, calls, reading, site

ANY = "0.0.0.0"
DB, APP1, APP2 = "192.0.2.13", "192.0.2.11", "192.0.2.12"


def host(address, **ports):
    endpoints = tuple(Endpoint(name, Address(ANY, port)) for name, port in ports.items())
    return Announcement(addresses=(address, "172.17.0.1"), endpoints=endpoints)


PEERS = Peers(
    {
        "db": host(DB, pg=5432),
        "app1": host(APP1, shop=8000),
        "app2": host(APP2, **{"shop-app2": 8000}),
    },
    probes_all=True,
)


def build(*readings, before=None, peers=PEERS):
    return build_map(readings, MACHINE, Host("server"), (), before or MapMemory(), 0, peers)


def balancer():
    servers = Address("app1", 8000), Address(APP2, 8000)
    names = tuple(zip(("web/one", "web/two"), servers, strict=True))
    config = ProxyConfig(hosts=(site("a.test", *servers),), named_servers=names)
    return reading("haproxy", 80, proxy=config, resolved={"app1": (APP1,)})


def test_an_address_of_another_machine_leads_to_its_service():
    found = build(reading("api", peers={Address(DB, 5432), PAYMENTS, Address(DB, 22)}))
    assert calls(found) == [f"api>{DB}:22", f"api>{PAYMENTS}", "api>pg"]


def test_an_external_address_becomes_a_service_when_its_node_joins():
    before = build(reading("api", peers={Address(DB, 5432)}), peers=Peers())
    assert calls(before) == [f"api>{DB}:5432"]
    assert calls(build(reading("api", 1), before=before)) == ["api>pg"]


def test_an_address_that_several_machines_have_identifies_none():
    assert PEERS.services_at(["172.17.0.1"], 5432) == ()


def test_an_instance_that_names_its_sibling_does_not_call_it():
    named = {Address(APP2, 8000), Address(DB, 5432)}
    assert calls(build(reading("shop", mentions=named))) == ["shop>pg"]


def test_each_name_in_a_proxys_log_leads_to_its_instance():
    sites = ProxySites("haproxy", build(balancer()).system_map)
    pool = ("shop", "shop-app2")
    for name, service in (("web/one", "shop"), (f"{APP1}:8000", "shop"), ("web/two", "shop-app2")):
        assert sites.resolve(name, Upstream()) == Upstream(service, pool=pool)


def test_requests_are_counted_by_the_proxy_only_if_its_log_is_read():
    assert announcement_of(build(balancer()), {"haproxy"}).counted == ("shop", "shop-app2")
    assert announcement_of(build(balancer()), ()).counted == ()


def test_a_stopped_service_keeps_its_addresses_and_a_local_port_is_not_announced():
    private = Service("cache", listeners=(Listener(Address("127.0.0.1", 6379)),))
    before = build(reading("api", 3000), ServiceReading(service=private, networks=(MACHINE,)))
    after = build(ServiceReading(service=Service("api")), before=before)
    assert before.endpoints == after.endpoints == (Endpoint("api", Address("::", 3000)),)


def test_a_third_party_is_external_although_its_caller_also_calls_a_node():
    servers = (setting_at(Address(DB, 5432)), setting_at(PAYMENTS))
    found = build(reading("api", peers={Address(DB, 5432), PAYMENTS}, servers=servers)).system_map
    assert [it.name for it in found.externals] == [str(PAYMENTS)]


@pytest.mark.parametrize("address", ["169.254.169.254", "127.0.0.1", "224.0.0.1", "fe80::1", "x"])
def test_a_node_cannot_announce_a_special_address(address):
    assert within_limits(Announcement(addresses=(address,)), ()).addresses == ()


def test_a_node_cannot_announce_the_services_of_another():
    call = Connection("pg", "shop", (Provenance.OBSERVED,))
    assert within_limits(replace(host(DB, pg=5432), calls=(call,)), {"shop"}) == host(DB)


def test_only_callers_and_the_machines_of_agents_probe_a_host():
    memory = build(reading("api", peers={Address(DB, 5432)}))
    own = probe_targets(memory, Peers(PEERS.hosts), (), 0)
    assert [(str(at), it.callers) for at, it in own.items()] == [(f"{DB}:5432", ("api",))]
    assert {it.node for it in probe_targets(memory, PEERS, (), 0).values()} == set(PEERS.hosts)


def test_the_fleet_learns_each_call_once_and_no_loop_through_its_proxy():
    services = (ServiceSpec("haproxy", "http", "1"), ServiceSpec("shop", "http", "1", node="app1"))
    fleet = Manifest("f", Slo("customers", 990, 1, 1), services)
    loop = Connection("shop", "haproxy", (Provenance.OBSERVED,))
    hosts = [announcement_of(build(balancer()), ()), Announcement(calls=(loop,))]
    assert [(it.service, it.callee) for it in missing_node_calls(fleet, hosts)] == [
        ("haproxy", "shop")
    ]
    assert not missing_node_calls(replace(fleet, call=(CallSpec("haproxy", "shop"),)), hosts)


def test_a_site_behind_the_proxy_of_another_machine_is_shown_as_its_backend():
    inner = (Site("shop:80", "shop", node="app1"), Site("b.test", "shop", ("b.test",), node="app1"))
    whole = combined([build(balancer()).system_map, SystemMap(sites=inner)])
    assert [it.name for it in whole.sites] == ["a.test", "b.test"]
