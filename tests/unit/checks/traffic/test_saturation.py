"""The source that takes a site's capacity, and whether it may be blocked."""

import re
import socket
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.procfs.tcp import TcpState, TcpTableRow
from engine.observe.checks.collector import CheckContext, CollectorResult, ServiceTarget
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.checks.traffic.blocking import (
    ProxyNetwork,
    address_rule,
    agent_rule,
    block_objection,
    web_ports,
)
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.load import Surge, Tally
from engine.observe.checks.traffic.saturation import SATURATION, _advice
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream

FLOODER, BOT = "203.0.113.77", "Mozilla/5.0 (compatible; GreedyBot/1.0; +https://bot.example)"
BLOCK = ClientBlock(proxy="proxy", address=FLOODER, ports=(80, 443))


class Collector(TrafficCollector):
    """A collector whose kernel confirms every client."""

    def find_block(self, proxy: str, address: str) -> ClientBlock | str:
        return replace(BLOCK, address=address)


class Site:
    """nginx's default log with two visitors a second, on a simulated clock."""

    def __init__(self) -> None:
        self.now_ms, self.lines = 1_800_000_000_000, list[str]()
        self.stream = AccessLogStream("proxy", "docker logs proxy")
        self.collector = Collector(TrafficConfig(), TrafficInputs([self.stream]))

    def run(self, seconds: int, visitors: int = 200, flood=None) -> CheckFinding | None:
        """Return the last second's finding. ``flood`` gives the client, agent and status of a request."""
        result = None
        for second in range(seconds):
            self.now_ms += 1_000
            stamp = datetime.fromtimestamp(self.now_ms // 1_000, UTC).strftime("%d/%b/%Y:%H:%M:%S")
            rows = [
                (f"198.51.100.{second % 50 + it}", f"Firefox/{it}", visitors, "/") for it in (1, 2)
            ]
            rows += [(*flood(20 * second + it), "/search") for it in range(20 if flood else 0)]
            lines = [
                f'{client} - - [{stamp} +0000] "GET {path} HTTP/1.1" {status} 9 "-" "{agent}"'
                for client, agent, status, path in rows
            ]
            self.lines += lines
            self.stream.feed([it.encode() for it in lines])
            services = (ServiceTarget(name="proxy"),)
            result = self.collector.collect(CheckContext(now_ms=self.now_ms, services=services))
        return next((it for it in result.findings if it.check == SATURATION.id), None)


def one_client(status: int = 200):
    return lambda _: (FLOODER, BOT, status)


def flooded(flood) -> CheckFinding:
    site = Site()
    site.run(60)
    return site.run(15, 499, flood)


def test_a_peer_whose_user_agents_are_not_logged_may_be_a_load_balancer():
    found = flooded(lambda _: (FLOODER, "-", 200))
    assert (found.object.name, found.client_block) == (FLOODER, None)


def test_only_the_flooded_log_can_show_that_a_flood_has_ended():
    site = Site()
    site.run(60)
    site.run(15, 499, one_client())
    before = site.collector.count_client(FLOODER).readings
    site.run(1)
    assert site.collector.count_client(FLOODER).readings == before + 1
    site.stream = AccessLogStream("other", "docker logs other")
    site.collector.follow_streams([site.stream])
    site.run(1)
    assert site.collector.count_client(FLOODER).readings == before + 1


def test_a_crawler_that_makes_visitors_give_up_is_named_and_can_be_blocked():
    found = flooded(one_client())
    assert (found.object.kind, found.object.name) == ("client", FLOODER)
    assert (found.severity, found.client_block) == (FindingSeverity.CRITICAL, BLOCK)


@pytest.mark.parametrize(
    ("flood", "kind", "name"),
    [
        (lambda it: (f"203.0.113.{it % 200}", BOT, 200), "user-agent", BOT),
        (lambda it: ("104.16.0.9", BOT, 200), "user-agent", BOT),
        (lambda it: ("23.235.32.9", BOT, 200), "user-agent", BOT),
        (lambda it: ("2600:2d00:1:1::9", BOT, 200), "user-agent", BOT),
        (lambda it: (f"203.0.113.{it % 200}", f"App/{it}", 200), "route", "GET /search"),
        (lambda it: (FLOODER, f"App/{it}", 200), "client", FLOODER),
    ],
    ids=["many addresses", "Cloudflare", "Fastly", "Google", "many agents", "perhaps a proxy"],
)
def test_any_other_flood_is_named_but_not_blocked(flood, kind, name):
    found = flooded(flood)
    assert (found.object.kind, found.object.name, found.client_block) == (kind, name, None)
    assert found.severity is FindingSeverity.CRITICAL


def test_the_finding_ends_with_the_flood_and_returns_with_the_next():
    site = Site()
    site.run(60)
    assert site.run(30, 499, one_client())
    assert site.run(21) is None
    site.run(30)
    assert site.run(15, 499, one_client()).client_block == BLOCK


def test_a_peer_in_steady_use_may_be_a_load_balancer():
    site = Site()
    site.run(60, 200, lambda it: (FLOODER if it % 20 == 0 else f"192.0.2.{it % 20}", "-", 200))
    found = site.run(25, 499, lambda _: (FLOODER, "-", 200))
    assert (found.severity, found.client_block) == (FindingSeverity.CRITICAL, None)


@pytest.mark.parametrize(
    ("address", "is_shared", "has_rule"),
    [(FLOODER, False, True), (FLOODER, True, False), ("10.0.0.7", False, False)],
    ids=["a client", "an unlisted CDN", "an outer load balancer"],
)
def test_no_rule_rejects_a_forwarded_address_that_may_be_a_proxy(address, is_shared, has_rule):
    own = Tally(100, is_forwarded=True)
    surge = Surge(
        kind="client",
        name=address,
        own=own,
        total=own,
        others=Tally(),
        age_ms=0,
        is_harmful=True,
        is_shared=is_shared,
    )
    assert any("return 429" in it for it in _advice(surge, [surge], "nginx", "")) == has_rule


def test_a_report_shows_the_address_of_the_flooding_client_and_no_other():
    builder = ReportBuilder(lambda it: re.sub(r"(\d+\.){3}\d+", "<ip>", it), lambda _: False)
    collector = Site().collector
    builder.add(collector)
    found = replace(flooded(one_client()), details=(f"{FLOODER} and 192.0.2.9",))
    builder.record(collector, CollectorResult((found,)), 1)
    assert builder.report(1).findings[0].details == (f"{FLOODER} and <ip>",)


@pytest.mark.parametrize(
    ("busy_s", "visitors", "own"),
    [(10, 200, 200), (10, 200, 499), (10, 502, 502), (10, 500, 200), (200, 499, 499)],
    ids=["healthy", "only itself", "backend down", "broken route", "hangs much later"],
)
def test_a_busy_client_is_not_blamed_for_other_faults(busy_s, visitors, own):
    site = Site()
    site.run(60)
    site.run(busy_s, 200, one_client())
    site.run(busy_s // 10, visitors, one_client(own))
    found = site.run(40, visitors, one_client(own))
    assert found is None or found.severity is FindingSeverity.INFO


@pytest.mark.parametrize(("busy_s", "is_blamed"), [(5, True), (80, False)])
def test_quick_errors_are_blamed_only_on_a_sudden_surge(busy_s, is_blamed):
    site = Site()
    site.run(60)
    site.run(busy_s, 200, one_client())
    found = site.run(40, 502, lambda it: (FLOODER, BOT, 502 if it % 3 else 200))
    assert (found is not None and found.severity is FindingSeverity.CRITICAL) == is_blamed


def test_ordinary_visitors_with_one_browser_are_not_the_cause_of_a_hang():
    site = Site()
    site.run(60)

    def visitors(status):
        # Three of a second's twenty requests are for pages. The others are turned away.
        return lambda it: (f"192.0.2.{it % 90}", "Safari/17", status if it % 20 < 3 else 301)

    site.run(15, 200, visitors(200))
    found = site.run(15, 499, visitors(499))
    assert found is None or found.severity is FindingSeverity.INFO


def test_a_few_more_visitors_with_the_same_browser_are_no_surge():
    site = Site()
    site.run(60)
    assert site.run(10, 200, lambda it: (f"203.0.113.{it % 200}", "Firefox/1", 200)) is None


def test_retries_after_an_outage_began_are_not_its_cause():
    site = Site()
    site.run(60)
    site.run(20, 499)
    assert site.run(20, 499, one_client(499)).severity is FindingSeverity.INFO


def test_a_single_run_finds_the_flood_at_the_end_of_the_log(tmp_path: Path):
    site, path = Site(), tmp_path / "access.log"
    site.run(60)
    site.run(40, 499, one_client())
    path.write_text("\n".join(site.lines) + "\n")
    collector = TrafficCollector(TrafficConfig(access_log=(AccessLogConfig("proxy", str(path)),)))
    now_ms = int(path.stat().st_mtime * 1_000)
    findings = collector.collect(CheckContext(now_ms=now_ms, once=True)).findings
    collector.close()
    (found,) = (it for it in findings if it.check == SATURATION.id)
    assert (found.object.name, found.severity) == (FLOODER, FindingSeverity.CRITICAL)
    assert found.client_block is None  # Only the log shows this client.


def endpoint(host: str, port: int) -> str:
    return f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}"


def connection(peer: str, port: int = 443, own: str = "192.0.2.1") -> TcpTableRow:
    return TcpTableRow(endpoint(own, port), endpoint(peer, 40_000), TcpState.ESTABLISHED)


NETWORK = ProxyNetwork(ports=frozenset({22, 25, 80, 443}), sockets=(connection(FLOODER),) * 3)


def test_only_web_ports_are_blocked():
    assert web_ports(NETWORK, {22, 8443}) == (80, 443)
    assert not block_objection(BLOCK, NETWORK)
    assert block_objection(replace(BLOCK, ports=(22, 443)), NETWORK)


@pytest.mark.parametrize(
    "change",
    [
        {"sockets": ()},
        {"sockets": (connection(FLOODER), *[connection("198.51.100.1")] * 2)},
        {"sockets": (*NETWORK.sockets, connection(FLOODER, 2222))},
        {"sockets": (connection(FLOODER, own=FLOODER),)},
        {"neighbours": frozenset({FLOODER})},
    ],
    ids=["only in the log", "not the busiest", "SSH session", "own address", "gateway"],
)
def test_the_kernel_must_confirm_an_outside_peer(change):
    assert block_objection(BLOCK, replace(NETWORK, **change))


@pytest.mark.parametrize("address", ["127.0.0.1", "10.0.0.7", "172.17.0.1", "100.64.0.1"])
def test_a_private_peer_is_never_blocked(address):
    network = replace(NETWORK, sockets=(connection(address),))
    assert block_objection(replace(BLOCK, address=address), network)


@pytest.mark.parametrize("server", ["nginx", "apache2", "caddy", "haproxy"])
def test_log_text_cannot_break_out_of_a_rule(server):
    agent = "Greedy\") { return 200 $uri; } # '\\\n`bot`"
    pattern = re.search(r"\^Greedy[\w./-]*\$", agent_rule(server, agent))[0]
    assert re.search(pattern, agent, re.DOTALL)
    assert not agent_rule(server, "((((((a")
    assert not address_rule(server, "fe80::1%; deny all", is_forwarded=False)
