"""A site on loopback gets a warning only if nothing can be in front of it."""

import os

import pytest

from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.firewall import BlockingRule
from engine.observe.walk.inbound import InboundResult, Passage
from engine.observe.walk.model import FirewallTest, Process, WalkedService
from engine.observe.walk.read import system, visitors

LOOPBACK = Address("127.0.0.1", 443)


@pytest.fixture
def cause(monkeypatch):
    def test(
        own="192.0.2.1",
        listeners=(),
        program="bash",
        client=None,
        calls=(),
        served=(),
        address=LOOPBACK,
    ):
        monkeypatch.setattr(visitors, "local_addresses", lambda _: [own])
        monkeypatch.setattr(visitors, "listeners_in", lambda _: [LOOPBACK, *listeners])
        monkeypatch.setattr(visitors, "name_of", lambda _: program)
        monkeypatch.setattr(visitors, "local_client", lambda *_: client)
        monkeypatch.setattr(system, "check_visitor_firewall", lambda *_, **__: FirewallTest())
        proxy = WalkedService(
            name="caddy", pids=(os.getpid(),), listeners=(LOOPBACK,), served_routes=dict(served)
        )
        services = {"caddy": proxy, "front": WalkedService(name="front", calls=calls)}
        site = Site("a.test", "caddy", ("a.test",), address)
        return system.LocalSystem(services, 1).visitor_firewall(site).cause

    return test


def test_a_name_that_leads_to_an_address_without_a_listener_is_suspected(cause):
    assert (cause().check, cause().is_confirmed) == ("walk.loopback", False)


@pytest.mark.parametrize(
    "sign",
    [
        {"own": "192.0.2.2"},
        {"listeners": [Address("192.0.2.1", 80)]},
        {"program": "cloudflared"},
        {"client": Process(7, "relay")},
        {"calls": (LOOPBACK,)},
        {"served": {"a.test": frozenset({"GET /"})}},
    ],
    ids=lambda it: next(iter(it)),
)
def test_a_site_behind_a_proxy_or_a_tunnel_has_no_cause(cause, sign):
    assert cause(**sign) is None


@pytest.mark.parametrize("host", ["::", "192.0.2.1"])
def test_a_site_on_another_open_port_is_not_on_loopback(cause, host):
    assert cause(address=Address(host, 8443), listeners=[Address(host, 8443)]) is None


@pytest.mark.parametrize(("program", "is_confirmed"), [("bash", True), ("cloudflared", False)])
def test_a_closed_port_is_only_suspected_while_a_tunnel_runs(monkeypatch, program, is_confirmed):
    rule = BlockingRule("tcp dport 443 drop", "nft list ruleset")
    blocked = InboundResult(Passage.BLOCKED, rule)
    monkeypatch.setattr(visitors, "local_addresses", lambda _: ["10.0.0.1"])
    monkeypatch.setattr(visitors, "has_program", lambda _: True)
    monkeypatch.setattr(visitors, "inbound_passage", lambda *_, **__: blocked)
    monkeypatch.setattr(visitors, "local_client", lambda *_: None)
    monkeypatch.setattr(visitors, "name_of", lambda _: program)
    site = Site("a.test", "caddy", ("a.test",), Address("0.0.0.0", 443))
    found = visitors.check_visitor_firewall(site, os.getpid(), (), (443,), {})
    assert found.cause.is_confirmed is is_confirmed
