"""The verdict on a visitor's connection agrees with the kernel."""

import subprocess
import sys
from ipaddress import ip_address

import pytest

from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.firewall import Packet, parse_iptables
from engine.observe.walk.inbound import Passage, Receivers, judge_inbound
from engine.observe.walk.model import StepResult
from engine.observe.walk.read.firewall import inbound_passage
from engine.observe.walk.read.visitors import check_visitor_firewall
from tests.unit.walk.test_firewall import chain, load, namespace

__all__ = ["namespace"]
OWN, OWN_V6 = "192.0.2.1", "2001:db8::1"
SITE = Site("a.test", "proxy", address=Address("127.0.0.1", 80))
LISTENER = (
    "import socket; s = [socket.create_server(('', it)) for it in (80, 81, 82)]; print(); input()"
)
VISITOR = f"""import socket; print()
s = socket.socket(); s.settimeout(float(input())); print(s.connect_ex(("{OWN}", 80)))"""
UFW_AND_FAIL2BAN = """*filter\n:INPUT DROP\n:f2b -\n:local -
-A INPUT -p tcp -m multiport --dports 80,443 -j f2b\n-A f2b -s 198.51.100.9 -j REJECT\n-A f2b -j RETURN
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n-A INPUT -m conntrack --ctstate INVALID -j DROP
-A INPUT -j local\n-A local -m addrtype --dst-type LOCAL -j RETURN\n-A local -j DROP
-A INPUT -p tcp --dport 80 -j ACCEPT"""
FIREWALLD = (
    chain("meta nfproto ipv6 fib saddr . mark . iif oif missing drop", "prerouting", "p", 10)
    + chain(
        'ct state established accept; ct status dnat accept; ct state invalid drop; iifname "web" jump public; reject'
    )
    + "chain public { ip saddr 198.51.100.9 drop; tcp dport 80 ct state { new, untracked } accept; }\n"
)
REDIRECT = "*nat\n-A PREROUTING -p tcp --dport 80 -j "
NAT = "chain n { type nat hook prerouting priority -100; tcp dport 80 %s; }\n"
LIST = "set s { type ipv4_addr; elements = { 198.51.100.9 }; }\n"


@pytest.fixture
def visits(namespace):
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    python = [sys.executable, "-uSc"]
    with (
        subprocess.Popen(["unshare", "--net", *python, VISITOR], **options) as visitor,
        subprocess.Popen(
            ["nsenter", "-n", "-t", str(namespace.pid), *python, LISTENER], **options
        ) as server,
    ):
        visitor.stdout.readline()
        server.stdout.readline()
        link = f"""link add name web type veth peer name out netns {visitor.pid}\nlink set web up
            address add {OWN}/24 dev web\naddress add {OWN_V6}/64 dev web\nroute add default dev web\n"""
        load(namespace, ["ip", "-b", "-"], link)
        load(visitor, ["ip", "-b", "-"], "address add 192.0.2.2/24 dev out\nlink set out up\n")
        yield lambda timeout_s: visitor.communicate(f"{timeout_s}\n")[0] == "0\n"


def install(namespace, rules):
    if rules.startswith("*"):
        load(namespace, ["iptables-nft-restore"], f"{rules}\nCOMMIT\n")
    else:
        load(namespace, ["nft", "-f", "-"], f"table inet t {{\n{rules}}}")


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        (UFW_AND_FAIL2BAN, Passage.OPEN),
        (FIREWALLD, Passage.OPEN),
        ("*filter\n-A INPUT ! -s 198.51.100.0/24 -j DROP", Passage.LIMITED),
        ("*mangle\n-A PREROUTING -p tcp -j DROP", Passage.BLOCKED),
        (REDIRECT + "REDIRECT --to-ports 81\nCOMMIT\n*filter\n-A INPUT -p tcp --dport 80 -j DROP", Passage.OPEN),
        (REDIRECT + "REDIRECT --to-ports 81\nCOMMIT\n*filter\n-A INPUT -p tcp --dport 81 -j DROP", Passage.BLOCKED),
        (REDIRECT + "REDIRECT --to-ports 5432", Passage.DEAD_END),
        (REDIRECT + f"DNAT --to-destination {OWN}:83", Passage.DEAD_END),
        (REDIRECT + f"DNAT --to-destination {OWN}:82", Passage.DIVERTED),
        (NAT % "redirect to :83", Passage.DEAD_END),
        (NAT % f"dnat ip to {OWN}:81" + chain("ct status dnat accept; drop"), Passage.OPEN),
        (LIST + chain("ip saddr @s drop"), Passage.OPEN),
        (LIST + chain("ip saddr @s accept; drop"), Passage.LIMITED),
        (chain("limit rate over 50/second drop"), Passage.OPEN),
        (chain("meta l4proto . th dport { tcp . 22, udp . 80 } accept; drop"), Passage.BLOCKED),
        (chain("meta length > 1 drop"), Passage.UNCERTAIN),
    ],
)  # fmt: skip
def test_the_verdict_agrees_with_a_real_visitor(namespace, visits, rules, expected):
    install(namespace, rules)
    assert inbound_passage(namespace.pid, OWN, 80, (80, 81), {}).passage is expected
    connects = expected in (Passage.OPEN, Passage.DIVERTED)
    assert visits(60 if connects else 0.3) == connects


@pytest.mark.usefixtures("visits")
@pytest.mark.parametrize(
    ("rule", "named", "expected"),
    [
        ("meta nfproto ipv6 drop", [OWN], None),
        ("meta nfproto ipv6 drop", [OWN, OWN_V6], StepResult.FAILED),
        ("ip saddr != 198.51.100.0/24 drop", [OWN], StepResult.FAILED),
        ("ip saddr != 198.51.100.0/24 drop", ["198.51.100.1"], StepResult.UNKNOWN),
    ],
)
def test_a_rule_is_suspected_only_where_dns_sends_visitors(namespace, rule, named, expected):
    install(namespace, chain(rule))
    found = check_visitor_firewall(SITE, namespace.pid, named, (80,), {})
    assert (found.step and found.step.result) == expected
    assert bool(found.cause) == (expected is StepResult.FAILED)


@pytest.mark.usefixtures("visits")
@pytest.mark.parametrize(
    ("rule", "named", "is_confirmed"),
    [
        ("drop", [OWN], True),
        ("tcp dport 80 drop", [], True),
        ("tcp dport { 25, 80 } drop", ["127.0.0.1"], True),
        ("tcp dport 80 drop", ["198.51.100.1"], False),
        ("drop", [], False),
    ],
)
def test_a_closed_port_is_an_outage_unless_a_tunnel_may_bypass_it(
    namespace, rule, named, is_confirmed
):
    install(namespace, chain(rule))
    found = check_visitor_firewall(SITE, namespace.pid, named, (80,), {})
    assert found.cause.is_confirmed is is_confirmed


@pytest.mark.usefixtures("visits")
@pytest.mark.parametrize("admitted", ["ip saddr 10.0.0.5", 'iifname "vpn"'])
@pytest.mark.parametrize(("named", "is_confirmed"), [([], False), ([OWN], True)])
def test_an_admitted_balancer_or_vpn_counts_unless_dns_sends_visitors_directly(
    namespace, admitted, named, is_confirmed
):
    load(namespace, ["ip", "-b", "-"], "tuntap add name vpn mode tun\n")
    install(namespace, chain(f"{admitted} accept; tcp dport 80 drop"))
    cause = check_visitor_firewall(SITE, namespace.pid, named, (80,), {}).cause
    assert bool(cause and cause.is_confirmed) is is_confirmed


@pytest.mark.usefixtures("visits")
def test_a_closed_port_is_no_outage_while_visitors_are_served(namespace):
    install(namespace, chain("tcp dport 80 drop"))
    found = check_visitor_firewall(SITE, namespace.pid, [OWN], (80,), {}, is_visited=True)
    assert not found.cause.is_confirmed


@pytest.mark.usefixtures("visits")
def test_a_closed_port_is_no_outage_while_a_local_tunnel_is_connected(namespace):
    load(namespace, ["ip", "-b", "-"], "link set lo up\n")
    install(namespace, chain('iifname "web" tcp dport 80 drop'))
    script = "import socket; s = socket.create_connection(('127.0.0.1', 80)); print(); input()"
    command = ["nsenter", "-n", "-t", str(namespace.pid), sys.executable, "-uSc", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tunnel:
        tunnel.stdout.readline()
        assert not check_visitor_firewall(SITE, namespace.pid, [], (80,), {}).cause.is_confirmed
        tunnel.communicate(b"\n")


@pytest.mark.usefixtures("visits")
def test_rules_that_cannot_be_read_are_not_open(namespace, monkeypatch):
    install(namespace, chain("accept"))
    monkeypatch.setattr("engine.observe.changes.read.machine.firewall.TOOL_TIMEOUT_S", 0)
    found = check_visitor_firewall(SITE, namespace.pid, [OWN], (80,), {})
    assert (found.step.result, found.cause) == (StepResult.UNKNOWN, None)


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("-j RETURN", Passage.OPEN),
        ("-m set --match-set bans src -j DROP", Passage.OPEN),
        ("-m recent --update --seconds 30 --hitcount 6 --name DEFAULT -j REJECT", Passage.OPEN),
        ("-m set ! --match-set staff src -j DROP", Passage.LIMITED),
        ("-m set --match-set ports dst -j DROP", Passage.UNCERTAIN),
        ("-j NFQUEUE", Passage.UNCERTAIN),
        ("-m conntrack --ctorigdstport 80 -j DROP", Passage.BLOCKED),
    ],
)
def test_a_published_port_passes_the_forward_chain(rule, expected):
    dump = f"""*nat\n:PREROUTING ACCEPT
-A PREROUTING ! -i docker0 -p tcp -m tcp --dport 80 -j DNAT --to-destination 172.17.0.2:81\nCOMMIT
*raw\n:PREROUTING ACCEPT\n-A PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP\nCOMMIT
*filter\n:INPUT DROP\n:FORWARD DROP\n:DOCKER-USER -\n-A FORWARD -j DOCKER-USER\n-A DOCKER-USER {rule}
-A FORWARD -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 81 -j ACCEPT\nCOMMIT"""
    packet = Packet(4, None, ip_address(OWN), 80, None, "eth0", is_inbound=True)
    receivers = Receivers([OWN], (), [81], ["172.17.0.2"], lambda _: "docker0")
    assert judge_inbound(parse_iptables(dump), packet, receivers).passage is expected
