"""Parsing of access lines.

The samples were recorded from nginx 1.22, Apache 2.4, HAProxy 2.6, Caddy 2.6 and Traefik 3. Each
program got the same six requests. The Envoy lines were written for this test.
"""

import random
from pathlib import Path

import pytest

from engine.observe.checks.traffic.clients import ClientResolver, is_robot
from engine.observe.checks.traffic.formats import (
    AccessLogParser,
    is_successful_request,
    stamp_seconds,
)
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.routes import MAX_ROUTES, RouteTable, path_of
from engine.observe.checks.traffic.streams import AccessLogStream

SAMPLES = sorted((Path(__file__).parent / "samples").iterdir())
COMBINED = '203.0.113.9 - - [26/Dec/2026:15:06:40 +0000] "GET /a HTTP/1.1" 200 2 "-" "curl/8"'


def parse(line: str) -> Request:
    request = AccessLogParser().parse(line.encode())
    assert request is not None
    return request


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda it: it.stem)
def test_each_recorded_format_gives_the_same_requests(sample: Path) -> None:
    parser, name = AccessLogParser(), sample.stem
    found = list(filter(None, map(parser.parse, sample.read_bytes().splitlines())))
    paths = [path_of(it.target) for it in found]
    assert paths == ["/issues/17", "/broken", "/missing", "/", "/slow", "/down"]
    # Apache does not notice that a client has left.
    gave_up = 200 if name.startswith("apache") else 499
    assert [it.status for it in found[:5]] == [200, 500, 404, 200, gave_up]
    assert found[5].status in (502, 503)
    assert {it.client for it in found} == {"127.0.0.1"}
    times = [stamp_seconds(it.stamp) for it in found]
    assert all(it is not None and abs(it - 1798297607) < 10 for it in times)
    if name not in ("nginx", "apache", "apache-common", "apache-vhost"):
        assert 1_100 < found[4].duration_ms < 2_600
    if name.startswith(("nginx-", "traefik")):
        assert found[0].upstream == "127.0.0.1:8000"
    if not name.startswith(("haproxy", "traefik", "apache-common")):
        assert [is_robot(it.agent) for it in found[2:4]] == [False, True]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            (
                '[2026-12-26T15:06:40.310Z] "POST /pay HTTP/2" 0 DC 154 0 9000 - "10.0.35.28" "app" '
                '"cc21d9b0" "shop" "tcp://10.0.2.1:80"'
            ),
            (499, 9_000, "10.0.2.1:80", ""),
        ),
        (
            (
                '[2026-12-26T15:06:40.310Z] "GET /a HTTP/1.1" 503 UF upstream_reset - "-" 0 91 4 - "-" '
                '"curl" "84961386" "shop" "10.44.1.27:80" outbound|80||shop 10.44.1.23:37652 '
                "10.0.45.184:8000 10.44.1.23:46520 - default"
            ),
            (503, 4, "10.44.1.27:80", "10.44.1.23"),
        ),
        (
            (
                '{"method":"GET","path":"/a","response_code":0,"response_flags":"DC","duration":4000,'
                '"upstream_host":"10.0.2.1:80","downstream_remote_address":"[2001:db8::1]:4000"}'
            ),
            (499, 4_000, "10.0.2.1:80", "2001:db8::1"),
        ),
        (
            (
                "Dec 26 15:06:40 lb haproxy[14]: 10.0.1.2:33317 [26/Dec/2026:15:06:40.655] in~ "
                'app/<NOSRV> 0/-1/-1/-1/0 503 217 - - SC-- 1/1/0/0/0 0/0 {shop} "GET https://shop/a HTTP/2.0"'
            ),
            (503, 0, "app/<NOSRV>", "10.0.1.2"),
        ),
        (
            f"{COMBINED} 88 0.250 [default-web-80] [] 10.1.0.4:80, 10.1.0.5:80 0, 2 0.1, 0.1 502, 200 ab",
            (200, 250, "10.1.0.5:80", "203.0.113.9"),
        ),
        ('INFO:     10.0.0.7:5112 - "GET /a HTTP/1.1" 500 Internal', (500, -1, "", "10.0.0.7")),
        (f'{COMBINED} "rt=9.000 10.0.0.1:80"', (200, -1, "", "203.0.113.9")),
        (COMBINED.replace("- - [", "- x - 6.6.6.6 - [y ["), (200, -1, "", "203.0.113.9")),
    ],
)
def test_fields_are_found_by_position(line: str, expected: tuple[int, int, str, str]) -> None:
    request = parse(line)
    assert (request.status, request.duration_ms, request.upstream, request.client) == expected


def test_a_request_that_the_service_sent_is_not_an_access_line() -> None:
    assert AccessLogParser().parse(b'{"method":"GET","url":"https://a/b","status":500}') is None


def test_damaged_lines_never_raise() -> None:
    rng = random.Random(1)
    lines = [line for it in SAMPLES for line in it.read_bytes().splitlines()]
    for _ in range(5_000):
        line = bytearray(rng.choice(lines))
        at = rng.randrange(len(line))
        line[at : at + rng.randrange(4)] = rng.choice(
            [b'"', b"\xff", b"9" * 5_000, b"", b"e999", b" "]
        )
        if request := AccessLogParser().parse(bytes(line)):
            stamp_seconds(request.stamp)
            assert 0 <= request.status < 1_000


@pytest.mark.parametrize(
    "agent", ["curl/8.5", "python-requests/2.31", "Python/3.12 aiohttp/3.9", "Android; CUBOT)", "-"]
)
def test_api_clients_are_users(agent: str) -> None:
    assert not is_robot(agent)


@pytest.mark.parametrize("agent", ["kube-probe/1.30", "UptimeRobot/2.0", "zgrab/0.x", "GPTBot/1.1"])
def test_monitors_and_crawlers_are_not_users(agent: str) -> None:
    assert is_robot(agent)


def test_one_client_cannot_pose_as_many() -> None:
    def count(resolver: ClientResolver, peer: str, forwarded: str = "") -> int:
        requests = (
            Request("GET", "/", 500, peer.format(n), forwarded_for=forwarded.format(n))
            for n in range(9)
        )
        return len(set(map(resolver.client_of, requests)))

    behind = ClientResolver(["10.0.0.0/8"])
    assert count(ClientResolver(), "10.0.0.1", "203.0.113.{}") == 1
    assert count(ClientResolver(), "2001:db8::{}") == 1
    assert count(behind, "10.0.0.1", "203.0.113.{}, 198.51.100.7") == 1
    assert count(behind, "10.0.0.1", "198.51.100.7, 203.0.113.{}") == 9


@pytest.mark.parametrize(
    ("target", "route"),
    [
        ("/issues/17?token=abc", "/issues/:id"),
        (
            "https://shop/api/v2/orders/0b9c7a52-6c1e-4a7e-9f0a-3d1c2b4a5e6f.json",
            "/api/v2/orders/:id.json",
        ),
        ("/news/how-we-work/", "/news/:slug"),
        ("/static/css/site.4f2a.css", "/static/:file"),
        ("/reset/ana@example.test/QxZkLmNoPq", "/reset/:id/:id"),
        ("/$(reboot)/'; ls", "/:id/:id"),
    ],
)
def test_paths_are_normalised(target: str, route: str) -> None:
    assert RouteTable().route_of("GET", path_of(target), is_served=True) == f"GET {route}"


def test_invented_paths_are_bounded_and_do_not_displace_a_route() -> None:
    table, rng = RouteTable(), random.Random(1)
    route = table.route_of("POST", "/cart/pay", is_served=True)
    paths = ("".join(rng.choices("abc/", k=12)) for _ in range(5_000))
    seen = {table.route_of("GET", f"/{it}", is_served=rng.random() < 0.5) for it in paths}
    assert len(seen) <= MAX_ROUTES + 20
    assert table.route_of("POST", "/cart/pay", is_served=False) == route


def test_a_stream_passes_on_everything_but_successful_requests() -> None:
    good, bad, other = COMBINED.encode(), COMBINED.replace(" 200 ", " 500 ").encode(), b"starting"
    stream = AccessLogStream("proxy", "")
    stream.limit = 2
    assert stream.feed([other, good, bad, good, bad]) == [other, bad, bad]
    requests, skipped = stream.drain()
    assert ([it.status for it in requests], skipped) == ([200, 500], 2)


@pytest.mark.parametrize("name", ["nginx", "apache-vhost", "haproxy", "traefik"])
def test_the_cheap_filter_agrees_with_the_parser(name: str) -> None:
    for line in next(it for it in SAMPLES if it.stem == name).read_bytes().splitlines():
        assert is_successful_request(line) == (parse(line.decode()).status < 400)


def test_only_the_closing_lines_of_pino_are_requests() -> None:
    start = (
        '{"level":30,"time":1799529151273,"req":{"id":1,"method":"GET","url":"/orders/7",'
        '"headers":{"host":"api.test:443","user-agent":"node"},"remoteAddress":"10.0.0.9"},'
    )
    assert AccessLogParser().parse(f'{start}"msg":"loading the order"}}'.encode()) is None
    failed = parse(f'{start}"res":{{"statusCode":500}},"responseTime":6,"msg":"request errored"}}')
    assert (failed.target, failed.status, failed.duration_ms) == ("/orders/7", 500, 6)
    assert (failed.host, failed.client, failed.agent) == ("api.test", "10.0.0.9", "node")
    assert parse(f'{start}"res":{{"statusCode":null}},"responseTime":1205}}').status == 499
