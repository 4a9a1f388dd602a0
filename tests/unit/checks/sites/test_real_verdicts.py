"""What a probe requests through a real nginx, and what it concludes. Only the clock is simulated."""

import gzip
import http.client
import socket
import subprocess
import threading
import time
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from msgspec.structs import replace

from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.walk.model import WalkedService
from engine.server.walks.machine_walks import run_walks
from tests.programs import require
from tests.unit.checks.sites.test_page_shapes import INSTALLER, NOTICE, REDESIGN, page
from tests.unit.topology.test_real_proxies import wait_until

NGINX = """daemon off; master_process off; pid DIR/pid; events {}
http {
    access_log DIR/access.log; client_body_temp_path DIR; proxy_temp_path DIR; fastcgi_temp_path DIR;
    uwsgi_temp_path DIR; scgi_temp_path DIR; proxy_cache_path DIR/cache keys_zone=all:1m;
    set_real_ip_from 127.0.0.1; proxy_http_version 1.1;
    server { listen 127.0.0.1:PORT; server_name NAME; RULES }
}"""
FRONT = "location / { proxy_pass APP; }"
PRIVATE = "allow 127.0.0.1; deny all;"
LOGIN = "location / { auth_basic x; auth_basic_user_file DIR/conf; proxy_pass APP; MORE }"
APOLOGY = """location / { proxy_pass APP; proxy_intercept_errors on; error_page 500 502 = @sorry; }
location @sorry { return 200 sorry; }"""


def reply(status=200, body=None, **headers):
    body = page() if body is None else body
    headers = {"Content_Type": "text/html", "Content_Length": len(body)} | headers
    lines = "".join(f"{key.replace('_', '-')}: {it}\r\n" for key, it in headers.items() if it)
    return f"HTTP/1.1 {status} X\r\n{lines}\r\n".encode() + body


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if "incident-commander" in self.headers.get("User-Agent", ""):
            self.server.probed.add(self.path)
        answer = self.server.pages.get(self.path.partition("?")[0], reply())
        self.wfile.write(answer(self) if callable(answer) else answer)


class Application(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.pages, self.probed = {}, set()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class Server:
    accepted = frozenset()

    def __init__(self, directory, stack):
        self.directory, self.stack, self.now_ms = directory, stack, int(1_000 * time.time())
        self.app, self.other = (stack.enter_context(closing(Application())) for _ in range(2))
        self.mapper, self.logs = MapCollector(), TrafficCollector(TrafficConfig())
        stack.callback(self.logs.close)
        self.restart_monitor()

    def restart_monitor(self):
        self.probes = SiteCollector((), self.directory, self.logs, None, 60, self.logs)

    def start(self, rules=FRONT, name="club.test"):
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        text = NGINX.replace("RULES", rules).replace("PORT", str(self.port)).replace("NAME", name)
        for key, it in {"APP": self.app, "OTHER": self.other}.items():
            text = text.replace(key, f"http://127.0.0.1:{it.server_port}")
        (self.directory / "conf").write_text(text.replace("DIR", str(self.directory)))
        argv = ["nginx", "-e", self.directory / "errors", "-c", self.directory / "conf"]
        self.nginx = self.stack.enter_context(subprocess.Popen(argv))
        self.stack.callback(self.nginx.kill)
        wait_until((self.directory / "pid").exists)
        return self

    def visit(self, path, network="192.0.2"):
        for number in range(1, 5):
            with closing(http.client.HTTPConnection("127.0.0.1", self.port)) as client:
                client.request("GET", path, headers={"X-Real-IP": f"{network}.{number}"})
                client.getresponse().read()

    def step(self, ms=10_000, probes=None):
        self.now_ms += ms
        services = (ServiceTarget(name="nginx", pids=(self.nginx.pid,)),)
        context = CheckContext(now_ms=self.now_ms, services=services, once=bool(probes))
        context = replace(context, accepted=self.accepted)
        self.map = self.mapper.collect(context).system_map
        self.logs.collect(context := replace(context, system_map=self.map))
        self.result = (probes or self.probes).collect(context)
        return self.result.sites[0]

    def until(self, state):
        wait_until(lambda: self.step().state == state and not self.probes._running)
        return self.result.findings

    def inspect(self, *settings):
        walk, health = self.walked(*settings), self.result.sites[0]
        assert (walk.state == "up") is (health.state == "up")
        return health

    def walked(self, *settings):
        probes = SiteCollector(settings, None, self.logs, None, 60, self.logs, self.directory)
        health = self.step(0, probes)
        report = CheckReport(at_ms=self.now_ms, system_map=self.map, sites=(health,))
        services = {"nginx": WalkedService(name="nginx", pids=(self.nginx.pid,))}
        [self.walk] = run_walks(health.name, services, report, settings, collectors=[probes])
        return self.walk


@pytest.fixture
def server(tmp_path, monkeypatch):
    require("nginx")
    monkeypatch.setattr("engine.observe.checks.sites.read.probes.OPTIONAL_TIMEOUT_S", 60)
    monkeypatch.setattr("engine.observe.walk.walker._resolution", lambda *_: ())
    with ExitStack() as stack:
        yield Server(tmp_path, stack)


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        (FRONT + "location /tor-auf/ { proxy_pass OTHER; }", set()),
        (FRONT + "location /api/ { proxy_pass OTHER/jobs/run; }", set()),
        (FRONT + f"location /healthz {{ {PRIVATE} proxy_pass OTHER; }}", set()),
        (FRONT + "location /healthz { proxy_pass OTHER; }", {"/healthz"}),
        (f"location / {{ {PRIVATE} proxy_pass OTHER; }}", set()),
        ("location / { proxy_pass OTHER/jobs/run; }", set()),
        ("location / { proxy_pass OTHER/club; }", {"/club"}),
        (f"allow 10.0.0.0/8; {PRIVATE} location / {{ proxy_pass OTHER/run; }}", set()),
        ("allow 10.0.0.0/8; deny all;" + LOGIN.replace("APP; MORE", "OTHER;"), set()),
        ("location / { proxy_pass OTHER/club/; }", {"/club/"}),
        (r"location / { proxy_pass OTHER; } location ~ /\.(?!well-known) { deny all; }", {"/"}),
        (f"location / {{ return 302 /a/../%62; }} location /b {{ {PRIVATE} proxy_pass OTHER; }}", set()),
        ("location / { return 302 /b; } location /b { proxy_pass OTHER; }", {"/b"}),
    ],
)  # fmt: skip
def test_only_permitted_pages_are_requested(server, rules, expected):
    assert server.start(rules).inspect().state != "down"
    assert server.other.probed == expected


@pytest.mark.parametrize(
    ("path", "network", "is_requested"),
    [("/news/", "192.0.2", True), ("/news/", "10.0.0", False), ("/next-number/", "192.0.2", False)],
)
def test_a_page_is_requested_if_outside_visitors_get_it_and_it_is_known_to_be_a_view(
    server, path, network, is_requested
):
    server.start(FRONT + f"location {path} {{ proxy_pass OTHER; }}").visit(path, network)
    server.inspect()
    assert server.other.probed == ({path} if is_requested else set())


@pytest.mark.parametrize("path", ["/vote", "/blog/like", "/cron.php", "/logout"])
def test_a_popular_page_that_may_act_is_never_requested(server, path):
    server.start().visit(path)
    server.until("up")
    server.inspect()
    assert server.app.probed == {"/"}


def test_the_user_may_name_a_private_page_and_learns_of_a_name_without_a_site(server):
    server.start(f"location / {{ {PRIVATE} proxy_pass APP; }}")
    server.inspect(SiteConfig("HTTP://Club.test/", ("/a",)), SiteConfig("clubs.test", ("/b",)))
    assert server.app.probed == {"/a"}
    assert ['"clubs.test"' in it.error for it in server.result.unavailable] == [True]


HIDING = [
    LOGIN.replace("MORE", ""),
    LOGIN.replace("MORE", "error_page 401 = @in;")
    + "location @in { return 302 /in; } location /in { proxy_pass OTHER; }",
    "proxy_cache all; proxy_cache_valid 1d;" + FRONT,
    APOLOGY,
]


@pytest.mark.parametrize("rules", [*HIDING, "location / { return 200 a; } location ~ ^/x { proxy_pass APP; }"])  # fmt: skip
def test_the_proxy_does_not_hide_a_dead_application(server, rules):
    server.start(rules).until("up")
    server.app.close()
    assert server.until("down")[0].severity is FindingSeverity.CRITICAL
    (server.directory / "probes.json").unlink()
    assert server.inspect().state != "up"
    assert f":{server.app.server_port}" in server.walk.cause.summary


@pytest.mark.parametrize("rules", HIDING)
def test_the_proxy_does_not_hide_an_error_of_the_application(server, rules):
    server.start(rules).until("up")
    server.app.pages["/"] = reply(500)
    server.until("down")
    (server.directory / "probes.json").unlink()
    assert server.inspect().state != "up"
    assert server.result.findings[0].severity


def test_the_walk_tests_the_route_at_which_the_redirects_end(server):
    server.start(FRONT + "location /b { proxy_pass OTHER; }").other.close()
    server.app.pages["/"] = reply(302, Location="/b")
    assert server.inspect().state == "down"
    assert f":{server.other.server_port}" in server.walk.cause.summary


UNUSABLE = {
    "short": reply(Content_Length=99_999),
    "no last chunk": reply(body=b"3\r\n<p>\r\n", Content_Length=0, Transfer_Encoding="chunked"),
    "no gzip": reply(Content_Encoding="gzip"),
    "half of a gzip": reply(body=gzip.compress(page())[:-60], Content_Encoding="gzip"),
    "cookie loop": lambda _: reply(302, Location="/", Set_Cookie=f"id={time.time_ns()}"),
    "growing loop": lambda it: reply(302, Location=f"/?next={it.path}"),
    "no address": reply(302),
    "local address": reply(302, Location="http://localhost:1/"),
    "empty": reply(body=b""),
}


@pytest.mark.parametrize("name", UNUSABLE)
def test_a_response_that_no_browser_can_use_is_an_outage(server, name):
    server.start().until("up")
    server.app.pages["/"] = UNUSABLE[name]
    server.until("down")


def test_a_redirect_that_ends_with_its_cookie_is_no_loop(server):
    first = reply(302, Location="/", Set_Cookie="seen=1; Path=/")
    server.app.pages["/"] = lambda it: reply() if it.headers["Cookie"] == "seen=1" else first
    assert server.start().inspect().state == "up"


@pytest.mark.parametrize(
    ("rules", "name"),
    [
        (FRONT, "*.club.test"),
        ("if ($http_user_agent !~ Mozilla) { return 444; }" + FRONT, "club.test"),
        ("allow 192.0.2.0/24; deny all;" + FRONT, "club.test"),
    ],
)
def test_a_site_that_the_probe_cannot_use_is_not_checked_but_its_backend_is(server, rules, name):
    assert server.start(rules, name).inspect().state == "unknown"
    assert (len(server.result.unavailable), server.result.findings) == (1, ())
    server.app.close()
    assert server.inspect().state == server.walk.state == "down"


def test_an_error_page_is_noticed_after_a_restart_and_by_a_single_run(server):
    server.start().until("up")
    server.app.pages["/"] = reply(body=NOTICE)
    assert server.inspect().state == "down"
    server.restart_monitor()
    [found] = server.until("down")
    assert (found.severity, found.limit) == (FindingSeverity.CRITICAL, len(page()))
    server.app.pages.clear()
    server.until("up")


@pytest.mark.parametrize(("body", "state"), [(REDESIGN, "unknown"), (NOTICE, "down")], ids="ab")
def test_another_page_becomes_the_usual_one_only_when_a_person_accepts_it(server, body, state):
    server.start().until("up")
    server.app.pages["/"] = reply(body=body)
    server.until(state)
    server.accepted = frozenset({Acceptance("site:other.test", 1)})
    for _ in range(3):
        server.step(20 * 3_600_000)
        wait_until(lambda: server.step() and not server.probes._running)
    [found] = server.until(state)
    assert "accept club.test" in " ".join((found.summary, *found.details))
    assert (found.severity is FindingSeverity.CRITICAL) is (state == "down")
    server.accepted = frozenset({Acceptance("site:club.test", 2)})
    assert not server.until("up")


def test_an_installer_is_an_outage_without_a_usual_page(server):
    server.app.pages["/"] = reply(302, b"", Location="/core/install.php")
    server.app.pages["/core/install.php"] = reply(body=b"<html><h1>Sprache</h1></html>")
    assert server.start().inspect().state == "down"


@pytest.mark.parametrize("fault", ["hangs", "fails", ""])
def test_a_site_is_not_up_while_a_replica_behind_the_probed_one_fails(server, monkeypatch, fault):
    released = threading.Event()
    server.stack.callback(released.set)
    answers = {"hangs": lambda _: released.wait() and b"", "fails": reply(500), "": reply()}
    server.other.pages["/"] = answers[fault]
    monkeypatch.setattr(
        "engine.observe.checks.sites.read.probes.TIMEOUT_S", 3 if fault == "hangs" else 60
    )
    first, second = (f"server 127.0.0.1:{it.server_port}" for it in (server.app, server.other))
    pool = f"}} upstream pool {{ {first} weight=100; {second};"
    server.start("location / { proxy_pass http://pool; }" + pool)
    walk = server.walked()
    assert (walk.state, walk.cause and walk.cause.object.name) == (
        ("unknown", f"127.0.0.1:{server.other.server_port}") if fault else ("up", None)
    )


def test_availability_needs_counted_requests(server):
    server.start().until("up")
    assert server.step().availability_permille is None
    server.visit("/")
    wait_until(lambda: server.step().availability_permille == 1_000)
    server.app.pages["/rare"] = reply(500)
    server.visit("/rare")
    wait_until(lambda: server.step().availability_permille < 1_000)


def test_a_lost_page_is_an_outage_only_if_the_front_page_was_replaced_too(server):
    server.start().visit("/teams")
    wait_until(lambda: server.step() and "/teams" in server.probes.probed["club.test"].served)
    server.app.pages["/teams"] = reply(404)
    server.visit("/teams")
    wait_until(lambda: server.step() and "/teams" not in server.probes.probed["club.test"].served)
    assert not server.until("up")
    server.app.pages["/"] = reply(body=INSTALLER)
    assert server.until("down")[0].limit


def test_a_site_whose_visitors_fail_elsewhere_is_degraded_and_loses_availability(server):
    server.start().visit("/book?court=1")
    server.until("up")
    server.app.pages["/book"] = reply(500)
    wait_until(lambda: server.visit("/book?court=1") or server.step(2_000).is_degraded)
    assert server.result.sites[0].availability_permille < 1_000
    assert server.app.probed == {"/"}


def test_a_certificate_client_that_listens_only_during_a_renewal_is_no_backend(server):
    server.start(FRONT + "location ^~ /.well-known/acme-challenge/ { proxy_pass OTHER; }")
    server.other.close()
    assert (server.inspect().state, server.result.findings) == ("up", ())


@pytest.mark.parametrize(
    "rules",
    [
        "location / { proxy_pass APP/club$request_uri; }",
        "location / { rewrite ^(.*)$ /club$1 break; proxy_pass APP; }",
        "location / { return 302 /club/; } location /club/ { proxy_pass APP/club; }",
    ],
)
def test_a_prefix_before_the_requested_path_is_no_fixed_endpoint(server, rules):
    assert server.start(rules).inspect().state == "up"


@pytest.mark.parametrize("header", ["X-Real-IP", "X-Forwarded-For", "X-Forwarded-Host"])
def test_an_application_may_need_the_usual_headers_of_its_proxy(server, header):
    server.app.pages["/"] = lambda it: reply(200 if it.headers[header] else 500)
    server.start(f"proxy_cache all; proxy_set_header {header} $remote_addr;" + FRONT)
    assert server.inspect().state == "up"


def test_the_front_page_of_an_intranet_is_probed(server):
    assert server.start(f"allow 10.0.0.0/8; {PRIVATE} {FRONT}").inspect().state == "up"
    server.app.pages["/"] = reply(500)
    assert server.inspect().state == "down"


@pytest.mark.parametrize(("rule", "state"), [("", "down"), ("allow 10.0.0.0/8;", "unknown")])
def test_a_new_rule_is_an_outage_only_if_it_admits_nobody(server, rule, state):
    server.start().until("up")
    server.nginx.terminate()
    server.nginx.wait()
    server.mapper = MapCollector()
    server.start(f"{rule} deny all; {FRONT}").until(state)
    assert server.inspect().state == state


def test_a_leftover_route_is_a_warning_beside_a_working_application(server):
    server.start(FRONT + "location /old/ { proxy_pass OTHER; }").other.close()
    assert server.inspect().state == server.walk.state == "unknown"
    [found] = server.result.findings
    assert found.severity is FindingSeverity.WARNING
    assert "route /old/" in found.summary
    assert f":{server.other.server_port}" in found.summary
    server.app.close()
    assert server.inspect().state == "down"


SCRIPTED = b'<html><title>Club</title><div id="app"></div><script src="/app.js"></script></html>'


def test_a_page_that_only_resembles_an_installer_is_a_warning_until_it_is_accepted(server):
    server.app.pages["/"] = reply(302, b"", Location="/members/mfa-setup")
    server.app.pages["/members/mfa-setup"] = reply(body=SCRIPTED)
    assert server.start().inspect().state == "unknown"
    wait_until(lambda: server.step(40_000) and server.result.findings)
    [found] = server.result.findings
    assert (found.severity, "accept club.test" in found.summary) == (FindingSeverity.WARNING, True)
    server.accepted = frozenset({Acceptance("site:club.test", 1)})
    assert not server.until("up")


def test_such_a_page_instead_of_the_usual_one_is_an_outage_until_it_is_accepted(server):
    server.start().until("up")
    server.app.pages["/"] = reply(302, b"", Location="/setup")
    server.app.pages["/setup"] = reply(body=SCRIPTED)
    assert server.until("down")[0].limit
    server.accepted = frozenset({Acceptance("site:club.test", 1)})
    assert not server.until("up")


@pytest.mark.parametrize(
    ("path", "markup", "is_requested"),
    [
        ("/kurse", '<nav><ul><li><a class="item" href="/kurse">x</a></ul></nav>', True),
        ("/kurse/", "<nav><a href='https://club.test/kurse/'>x</a></nav>", True),
        ("/kurse", '<nav><a href="https://other.test/kurse">x</a></nav>', False),
        ("/klingeln", '<nav></nav><a href="/klingeln">x</a>', False),
        ("/klingeln", '<nav><a rel="nofollow" href="/klingeln">x</a></nav>', False),
        ("/klingeln", '<nav><a class="btn" href="/klingeln">x</a></nav>', False),
        ("/sign-out", '<nav><a href="/sign-out">x</a></nav>', False),
    ],
    ids=range(7),
)
def test_a_popular_page_of_the_front_pages_menu_is_requested(server, path, markup, is_requested):
    server.app.pages["/"] = reply(body=f"<html><body>{markup}</body></html>".encode())
    server.start().visit(path)
    server.until("up")
    server.inspect()
    assert server.app.probed - {"/"} == ({path} if is_requested else set())
