"""Requests are counted once, for their own site, service and client."""

import json

import pytest
from msgspec.structs import replace

from engine.integrations.nginx.configuration import COMBINED
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.traffic.clients import ClientResolver, verified_count
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.declared_formats import declared_logs
from engine.observe.checks.traffic.formats import AccessLogParser
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.sites import ProxySites
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic.upstreams import ROUTED, Upstream
from engine.observe.checks.traffic_readings import UNPROBED_ROUTES
from engine.observe.topology.model import Listener, Route, Service, Site, SystemMap
from engine.observe.topology.proxy.model import (
    AccessLog,
    Address,
    ProxyConfig,
    RouteKind,
    VirtualHost,
)
from tests.unit.checks.traffic.test_sites_and_times import NOW_S, critical, replayed, requests

LINE = '10.0.0.1 - - [15/Jan/2027:08:00:00 +0000] "GET / HTTP/1.1" 200 1 "-" "curl"'
FILES = Route("/", RouteKind.FILES)


def passing(path, callee, directory=""):
    return Route(
        path, RouteKind.UPSTREAM, (Address("h", 1),), (callee,) if callee else (), directory
    )


def site(name, *routes):
    return Site(
        name, "proxy", (name, f"www.{name}"), routes=routes, access_logs=(f"/{name}", "/all")
    )


MAP = SystemMap(
    sites=(
        site(
            "a.test", passing("/", "shop"), passing("/api", "api"), passing("/pay", "pay.test:443")
        ),
        site("b.test", FILES, passing("~ php$", "php", "/www")),
        site("c.test", passing("/", "shop"), passing("/old", "")),
    ),
    services=(Service("php", listeners=(Listener(Address(path="/run/php.sock")),)),),
)


@pytest.mark.parametrize(
    ("log", "path", "service"),
    [
        ("/a.test", "/api/1", "api"), ("/a.test", "/pay", "proxy"), ("/b.test", "/page", "php"),
        ("/b.test", "/a.css", "proxy"), ("/c.test", "/old", "proxy"), ("/all", "/", ""),
    ],
)  # fmt: skip
def test_the_log_file_and_the_route_give_the_service(log, path, service):
    sites, request = ProxySites("proxy", MAP), Request("GET", path, 200)
    sites.attribute([request], sites.writers(log, ""))
    assert request.upstream.removeprefix("service:") == service


def test_a_logged_socket_is_found_while_its_service_is_down():
    guess = Upstream("shop", is_guess=True)
    assert ProxySites("proxy", MAP).resolve("unix:/run/php.sock", guess) == Upstream("php")


def test_each_failing_site_has_its_own_finding_and_counts():
    def line(host, status, path="/", agent="curl"):
        fields = {"host": host, "status": status, "method": "GET", "uri": path, "agent": agent}
        return json.dumps(fields | {"ip": f"198.51.100.{second % 20}"}).encode()

    stream = AccessLogStream("proxy", "logs")
    collector = TrafficCollector(TrafficConfig(), TrafficInputs([stream]))
    for second in range(201):
        status = 500 if second > 140 else 200
        stream.feed(
            [line(it, status, path) for it in ("www.a.test", "c.test") for path in ("/", "/x")]
        )
        stream.feed([line("b.test", 200), line("b.test", 500, agent="incident-commander")])
        stream.feed([line("invented.test", 403, agent="crawler")])
        result = collector.collect(
            CheckContext(
                now_ms=1_000 * (NOW_S + second),
                services=(ServiceTarget(name="proxy"),),
                system_map=MAP,
            )
        )
    assert [(it.check, it.site, it.service, it.summary[:7]) for it in result.findings] == [
        ("traffic.site_errors", it, "shop", f"{it}:") for it in ("a.test", "c.test")
    ]
    assert [it.is_guess for it in result.failed if it.name != UNPROBED_ROUTES] == [False, False]
    assert collector.site_requests == {
        "a.test": (402, 120),
        "b.test": (201, 0),
        "c.test": (402, 120),
    }
    assert collector.failure_counts == {
        ("proxy", "a.test"): 120,
        ("proxy", "c.test"): 120,
        ("proxy", ""): 201,
    }


@pytest.mark.parametrize(
    ("before", "after", "count"), [("", "a.test", 1), ("a.test", "", 1), ("b.test", "a.test", 0)]
)
def test_a_route_has_still_worked_after_it_gains_or_loses_its_site(before, after, count):
    logged = requests(-200, -60, site=before) + requests(-60, 0, 502, site=after)
    assert len(critical(replayed(logged))) == count


def parser_of(*formats):
    host = VirtualHost(access_logs=tuple(AccessLog("/log", it) for it in formats))
    parser = AccessLogParser()
    parser.declared = declared_logs(ProxyConfig(hosts=(host,)), {"": "/log"})[""].parse
    return parser


@pytest.mark.parametrize(
    ("declared", "logged", "forwarded", "duration_ms"),
    [
        ('"$proxy_add_x_forwarded_for"', '"192.0.2.1, 10.0.0.1"', "192.0.2.1", -1),
        ("$http_cf_connecting_ip", "192.0.2.1", "192.0.2.1", -1),
        ("$upstream_header_time", "0.250", "", 250),
        ("$request_time", "0.250 HIT", "", 250),
        ('"$own_client" rt=$own_time', '"192.0.2.1" rt=0.250', "192.0.2.1", 250),
    ],
)
def test_a_declared_format_loses_no_field(declared, logged, forwarded, duration_ms):
    found = parser_of(f"{COMBINED} {declared}").parse(f"{LINE} {logged}".encode())
    assert (found.client, found.forwarded_for, found.duration_ms) == (
        "10.0.0.1",
        forwarded,
        duration_ms,
    )


def test_a_header_instead_of_the_peer_is_only_a_claim():
    parser = parser_of(COMBINED.replace("remote_addr", "http_x_forwarded_for"))
    logged = (parser.parse(LINE.replace("10.0.0.1", f"192.0.2.{it}").encode()) for it in range(9))
    clients = set(map(ClientResolver().claimed_client_of, logged))
    assert (len(clients), verified_count(clients)) == (9, 1)


@pytest.mark.parametrize("others", [(), (COMBINED,)])
def test_a_request_that_is_logged_in_two_formats_counts_once(others):
    parser = parser_of("$msec $remote_addr $status $request $request_time", *others)
    lines = 30 * [LINE, f"{NOW_S}.5 10.0.0.1 200 GET / HTTP/1.1 0.250"]
    found = list(filter(None, (parser.parse(it.encode()) for it in lines)))
    assert [it.duration_ms for it in found] == 30 * [250]


@pytest.mark.parametrize(("peers", "count"), [(1, 0), (5, 1)])
def test_silence_is_critical_only_after_enough_verified_peers(peers, count):
    monitor = replayed([])
    for second in range(-700, -100):
        claim = {"client": f"10.0.0.{second % peers}", "forwarded_for": f"192.0.2.{second % 20}"}
        monitor.add(1_000 * (NOW_S + second), requests(second, second + 1, **claim))
    assert monitor.silence.silence(1_000 * NOW_S).clients == peers
    assert len(critical(monitor)) == count


def test_a_cached_route_hides_only_the_refusals_of_its_own_backend():
    images = replace(passing("/img", "images"), is_cached=True)
    sites = ProxySites("proxy", SystemMap(sites=(site("a.test", passing("/", "shop"), images),)))
    refused = [
        Request("", "/", 502, "", upstream=ROUTED + it, site="a.test") for it in ("shop", "images")
    ]
    assert [sites.may_hide_failure(it, ("shop", "images")) for it in refused] == [False, True]
