import json
import os
import subprocess
import sys
from ipaddress import ip_address

import pytest

from engine.observe.changes.read.machine.firewall import program_output
from engine.observe.host.effects import ProgramTest, is_declared
from engine.observe.walk.firewall import (
    MAX_RULES,
    Packet,
    find_blocking_rule,
    parse_iptables,
    parse_nftables,
)
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.firewall import blocking_rule
from engine.observe.walk.read.system import LocalSystem
from tests.programs import require

LOOPBACK = ip_address("127.0.0.1")
LOCAL = Packet(4, LOOPBACK, LOOPBACK, 5432, 0, "lo")
INBOUND = Packet(4, None, None, 443, None, "eth0", is_inbound=True)
POLICY = "the policy DROP of chain INPUT"
# Each case has rules and the index of the rule that blocks LOCAL.
CASES = [
    (["INPUT -p tcp -m tcp --dport 5432 -j DROP"], 0),
    (["INPUT -p tcp -m tcp ! --dport 5000:6000 --tcp-flags SYN,ACK SYN -j DROP"], None),
    (["INPUT -p udp -j DROP", "INPUT -s 10.0.0.0/8 -j DROP"], None),
    (["INPUT -i lo -j ACCEPT", "INPUT -j DROP"], None),
    (["OUTPUT -m owner --uid-owner 7 -j DROP"], None),
    (["INPUT -p tcp -m multiport --dports 80,5432 -j sub", "sub -j DROP"], 1),
    (["INPUT -j sub", "sub -j RETURN", "sub -j DROP", "INPUT -p tcp -j DROP"], 3),
    (["INPUT -g sub", "INPUT -j DROP"], None),
    (["INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", "INPUT -j DROP"], 1),
    (["INPUT -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j DROP"], 0),
    (['OUTPUT -d 127.0.0.0/8 -m comment --comment "it\\\'s -j $x" -j DROP'], 0),
]


def evaluate(rules, packet=LOCAL, policy="ACCEPT", nat=""):
    lines = ["*filter", f":INPUT {policy} [0:0]", ":OUTPUT ACCEPT [0:0]", ":sub - [0:0]"]
    dump = "\n".join([*lines, *(f"-A {it}" for it in rules), "COMMIT", nat])
    return find_blocking_rule(parse_iptables(dump), packet)


@pytest.mark.parametrize(
    ("rules", "index"),
    [
        *CASES,
        (["INPUT -m addrtype --dst-type LOCAL -j DROP"], 0),
        (["INPUT -m mark --mark 1 -j DROP"], None),
        (["INPUT -m mark --mark 1 -j DROP", "INPUT -j DROP"], 1),
        (["INPUT -m mark --mark 1 -j ACCEPT", "INPUT -j DROP"], None),
        (["INPUT -m mark --mark 1 -j sub", "sub -j DROP"], None),
        (["INPUT -j sub", "sub -m mark --mark 1 -j RETURN", "sub -j DROP"], None),
        (["INPUT -j NFQUEUE", "INPUT -j DROP"], None),
        (["INPUT -j sub", "sub -j sub", "INPUT -j DROP"], None),
    ],
)
def test_only_a_rule_that_certainly_blocks_is_reported(rules, index):
    found = evaluate(rules)
    assert (found and found.text) == (None if index is None else f"-A {rules[index]}")


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("INPUT -s 10.0.0.0/8 -j ACCEPT", POLICY),
        ("INPUT -s 203.0.113.9/32 -j DROP", POLICY),
        ("INPUT -s 203.0.113.9/32 -j ACCEPT", None),
        ("INPUT -p tcp -m tcp --dport 443 -j ACCEPT", None),
    ],
)
def test_an_inbound_rule_must_block_every_public_client(rule, expected):
    found = evaluate([rule], INBOUND, "DROP")
    assert (found and found.text) == expected


@pytest.mark.parametrize(("port", "expected"), [(443, None), (80, POLICY)])
def test_a_port_that_docker_publishes_bypasses_the_input_chain(port, expected):
    nat = f"""*nat
:PREROUTING ACCEPT [0:0]
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A DOCKER ! -i docker0 -p tcp -m tcp --dport {port} -j DNAT --to-destination 172.17.0.2:80
COMMIT"""
    found = evaluate([], INBOUND, "DROP", nat)
    assert (found and found.text) == expected


def test_too_many_rules_are_rejected():
    with pytest.raises(ValueError, match="more than"):
        evaluate(["INPUT -j DROP"] * (MAX_RULES + 1))


def compare(protocol, field, right, op="=="):
    left = {"payload": {"protocol": protocol, "field": field}}
    return {"match": {"op": op, "left": left, "right": right}}


@pytest.mark.parametrize(
    ("statement", "is_blocked"),
    [
        (compare("tcp", "dport", "@ports"), True),
        (compare("tcp", "dport", "@missing", "!="), False),
        (compare("tcp", "dport", {"set": [22, 80]}, "!="), True),
        (compare("tcp", "dport", 5432, "<"), False),
        (compare("udp", "dport", 5432), False),
        (compare("ip", "daddr", {"prefix": {"addr": "127.0.0.0", "len": 8}}), True),
        (compare("ip6", "daddr", "::1", "!="), False),
        ({"limit": {"rate": 1}}, False),
        (
            {
                "vmap": {
                    "key": {"ct": {"key": "state"}},
                    "data": {"set": [["new", {"accept": None}]]},
                }
            },
            False,
        ),
    ],
)
def test_nftables_statements_are_evaluated(statement, is_blocked):
    table = {"family": "inet", "table": "t"}
    items = [
        {"table": {"family": "inet", "name": "t"}},
        {"set": {**table, "name": "ports", "elem": [22, {"range": [5000, 6000]}]}},
        {"chain": {**table, "name": "c", "type": "filter", "hook": "input", "prio": 0}},
        {"rule": {**table, "chain": "c", "handle": 4, "expr": [statement, {"drop": None}]}},
    ]
    found = find_blocking_rule(parse_nftables(json.dumps({"nftables": items})), LOCAL)
    assert (found and found.handle) == (4 if is_blocked else None)


def test_a_table_whose_flag_nft_has_garbled_may_be_dormant():
    chain = {"name": "c", "type": "filter", "hook": "input", "prio": 0, "policy": "drop"}

    def verdict(flags):
        table = {"table": {"family": "inet", "name": "t", "handle": 1, "flags": flags}}
        items = [table, {"chain": {"family": "inet", "table": "t", **chain}}]
        return find_blocking_rule(parse_nftables(json.dumps({"nftables": items})), LOCAL)

    assert verdict("inet") is None
    assert verdict(["owner", "persist"]).text == "the policy drop of chain inet t c"


SERVER = """
import socket, subprocess, sys
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
server = socket.create_server(("127.0.0.1", 5432))
print("ready", flush=True)
for _ in sys.stdin:
    with socket.socket() as client:
        client.settimeout(0.3)
        print(client.connect_ex(("127.0.0.1", 5432)), flush=True)
"""


@pytest.fixture
def namespace():
    require("unshare", "nsenter", "ip")
    if os.geteuid() != 0:
        pytest.skip("needs root")
    argv = ["unshare", "--net", sys.executable, "-c", SERVER]
    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        if process.stdout.readline() != "ready\n":
            pytest.skip("cannot create a network namespace")
        yield process


def connects(namespace):
    print(file=namespace.stdin, flush=True)
    return namespace.stdout.readline() == "0\n"


def load(namespace, argv, rules):
    require(argv[0])
    command = ["nsenter", "-n", "-t", str(namespace.pid), *argv]
    result = subprocess.run(command, input=rules, text=True, capture_output=True, check=False)
    if result.returncode:
        pytest.skip(f"{argv[0]} cannot load the rules: {result.stderr}")


def check_verdict(namespace, expected):
    found = blocking_rule(namespace.pid, "127.0.0.1", 5432, uid=0)
    assert (found and found.text) == expected
    assert connects(namespace) == (found is None)
    if found:
        assert found.list_command.startswith(f"nsenter -n -t {namespace.pid} ")
        listing = subprocess.check_output(found.list_command, shell=True, text=True)
        assert found.text.split()[-1].rstrip(")") in listing
        assert blocking_rule(namespace.pid, "127.0.0.1", 5432, uid=0) == found


@pytest.mark.parametrize("program", ["iptables-nft", "iptables-legacy"])
@pytest.mark.parametrize(("rules", "index"), CASES)
@pytest.mark.programs("iptables", "iptables-legacy")
def test_the_verdict_agrees_with_real_iptables(namespace, program, rules, index):
    lines = ["*filter", ":sub - [0:0]", *(f"-A {it}" for it in rules), "COMMIT\n"]
    load(namespace, [f"{program}-restore"], "\n".join(lines))
    check_verdict(namespace, None if index is None else f"-A {rules[index]}")


@pytest.mark.parametrize("program", ["iptables-nft", "iptables-legacy"])
@pytest.mark.parametrize(
    ("target", "expected"), [("CT --notrack", None), ("DROP", "-A OUTPUT -j DROP")]
)
@pytest.mark.programs("iptables", "iptables-legacy")
def test_the_raw_table_comes_first(namespace, program, target, expected):
    rules = f"""*filter
-A OUTPUT -m conntrack --ctstate UNTRACKED -j ACCEPT
-A OUTPUT -j DROP
COMMIT
*raw
-A OUTPUT -j {target}
COMMIT
"""
    load(namespace, [f"{program}-restore"], rules)
    check_verdict(namespace, expected)


def chain(rules, hook="input", name="c", priority=0):
    return f"chain {name} {{ type filter hook {hook} priority {priority}; {rules}; }}\n"


@pytest.mark.parametrize(
    ("rule", "hook", "is_blocked"),
    [
        ("tcp dport { 80, 5432 } drop", "input", True),
        ("tcp dport 5432 counter drop", "input", True),
        ("tcp dport 5432 drop", "prerouting", True),
        ("ip daddr 127.0.0.1 drop", "output", True),
        ("tcp flags syn drop", "input", True),
        ("tcp flags fin,rst drop", "input", False),
        ("ct state ! established,related drop", "input", True),
        ("meta protocol ip drop", "input", True),
        ("meta protocol ip6 drop", "input", False),
        ("meta mark set 0x00000001 drop", "input", True),
        ("tcp dport 5432 reject with icmp host-unreachable", "input", True),
        ("tcp dport 5432 reject with icmpv6 no-route", "input", False),
    ],
)
def test_the_verdict_agrees_with_a_real_nftables_rule(namespace, rule, hook, is_blocked):
    load(namespace, ["nft", "-f", "-"], f"table inet t {{\n{chain(rule, hook)}}}")
    check_verdict(namespace, f"{rule} (chain inet t c)" if is_blocked else None)


DEFAULT_DROP = "policy drop; ct state established,related accept; ct state invalid drop; "
PORTS = "set ports { type inet_service; flags interval; elements = { 22, 5000-6000 }; }\n"
REJECT = "reject with icmpx admin-prohibited"
ZONES = chain(
    f"ct state {{ established, related }} accept; ct status dnat accept; jump zones; {REJECT}"
)
ZONES += "chain zones { goto public; }\n"


@pytest.mark.parametrize(
    ("table", "expected"),
    [
        (PORTS + chain(DEFAULT_DROP + "tcp dport @ports ct state new accept"), None),
        (
            PORTS + chain(DEFAULT_DROP + "udp dport @ports accept"),
            "the policy drop of chain inet t c",
        ),
        (ZONES + "chain public { tcp dport 5432 ct state { new, untracked } accept; }\n", None),
        (ZONES + "chain public { tcp dport 22 accept; }\n", f"{REJECT} (chain inet t c)"),
        ("flags dormant\n" + chain("drop"), None),
        (chain("notrack", "output", "r", -300) + chain("ct state untracked accept; drop"), None),
    ],
)
def test_the_verdict_agrees_with_a_real_nftables_table(namespace, table, expected):
    load(namespace, ["nft", "-f", "-"], f"table inet t {{\n{table}}}")
    check_verdict(namespace, expected)


def test_a_rule_before_a_containers_own_address_is_found(namespace):
    load(namespace, ["ip", "address", "add", "192.0.2.2/32", "dev", "lo"], "")
    code = "import socket; s = socket.create_server(('192.0.2.2', 80)); print(); input()"
    argv = ["nsenter", "-n", "-t", str(namespace.pid), sys.executable, "-u", "-c", code]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        server.stdout.readline()
        services = {it: WalkedService(name=it, pids=(server.pid,)) for it in ("proxy", "app")}

        def ask():
            inquiry = Inquiry(services, LocalSystem(services, 60), Symptom(True, is_timeout=True))
            return inquiry.ask("app", proxy="proxy")

        before = ask()
        load(namespace, ["iptables-nft", "-A", "OUTPUT", "-d", "192.0.2.2", "-j", "DROP"], "")
        cause = ask()
        server.kill()
    assert not (before and before.is_confirmed)
    assert (cause.is_confirmed, cause.services) == (True, ("app", "proxy"))
    assert "192.0.2.2:80" in cause.summary


@pytest.mark.programs("ip")
def test_the_routes_of_the_own_network_can_be_read_but_not_changed():
    assert "dev lo" in program_output(0, "ip", "route", "get", "127.0.0.1")
    assert program_output(0, "ip", "-4", "route", "show", "default") is not None
    assert not is_declared(ProgramTest.SYSTEM_QUERY, ("ip", "route", "del", "default"))
