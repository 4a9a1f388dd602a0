"""A proxy's own log says what it has refused. The sample lines are of Traefik 3.7, Caddy 2.6 and HAProxy 2.6."""

import json
import signal
import socket
import subprocess
from contextlib import ExitStack, closing

import pytest

from engine.agents.recording.host_redaction import HostRedactor
from engine.observe.checks.sites.read.probes import probe_page
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.host.readings import reading
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.model import Address, RouteKind, Router
from engine.observe.walk.model import LogLine, Refusal, WalkedService
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.refusals import REFUSALS, _likeliest_label, _refusal_of, refusals_in
from engine.observe.walk.walker import walk_site
from tests.programs import require
from tests.replayed import record, replay
from tests.unit.checks.sites.test_real_verdicts import NGINX, Application, reply
from tests.until import wait_until

ID, TIME = "5e" * 32, "2026-03-01T10:00:00Z"


@reading("log.sample_refusals", key=lambda _: ())
def read_refusals(line: str) -> list[Refusal]:
    return parsed("traefik", line)


def parsed(program, *lines):
    dated = [LogLine(len(lines) - at, it) for at, it in enumerate(lines)]
    return [it._replace(age_s=0) for it in refusals_in(dated, REFUSALS.of(program))]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            f'{TIME} ERR error="field not found, node: rul" container=app-wiki-{ID} providerName=docker',
            Refusal("field not found, node: rul", "docker", "", (ID[:12],)),
        ),
        (
            f'\x1b[90m{TIME}\x1b[0m \x1b[31mERR\x1b[0m error="middleware \\"a@docker\\" does not exist" routerName=Wiki@docker',
            Refusal('middleware "a@docker" does not exist', "docker", "wiki"),
        ),
        (
            f'time="{TIME}" level=error msg="a new reason" routerName=wiki@file entryPointName=web',
            Refusal("a new reason", "file", "wiki"),
        ),
        (
            json.dumps({"level": "error", "providerName": "docker", "error": "403\n", "message": "Provider error"}),
            Refusal("Provider error: 403", "docker"),
        ),
        (f'{TIME} ERR Unable to obtain ACME certificate error="x" providerName=le.acme routerName=wiki@docker', None),
        (f'{TIME} ERR Cannot retrieve data error="context canceled" providerName=docker', None),
        (f'192.0.2.1 - - [x] "GET / HTTP/1.1" 404 19 "-" "{TIME} ERR error=x routerName=wiki@docker"', None),
        ('{"level":"error","a":' + "[" * 9_000, None),
    ],
    ids=range(8),
)  # fmt: skip
def test_each_format_of_traefik_is_read(line, expected):
    assert parsed("traefik", line) == ([expected] if expected else [])


def test_apaches_refusal_names_the_line():
    lines = (
        "AH00526: Syntax error on line 4 of /etc/apache2/shop.conf:",
        "Invalid command 'ProxyPas', perhaps misspelled or defined by a module not included",
        '192.0.2.1 - - [x] "GET / HTTP/1.1" 404 19 "-" "AH00526: Syntax error on line 1 of /x:"',
    )
    assert parsed("apache", *lines) == [Refusal("Syntax error on line 4 of /etc/apache2/shop.conf")]


def test_a_malformed_login_is_not_quoted():
    line = f'{TIME} ERR error="error parsing BasicUser: ann:open:sesame" routerName=wiki@docker'
    assert [it.reason for it in parsed("traefik", line)] == ["error parsing BasicUser: <login>"]


def test_a_recording_keeps_the_container_that_an_error_names():
    line = f"{TIME} ERR error=unknown container=app-{'0f3a9c71be42d856' * 4} providerName=docker"
    found, recording = record(lambda: read_refusals(line))
    replayed, _ = replay(HostRedactor().recording(recording), lambda: read_refusals(line))
    assert replayed[0].containers == found[0].containers != ()


def test_a_successful_load_ends_the_refusals_of_caddy():
    error = '{"level":"error","logger":"admin.api","error":"loading config: open /a.crt"}'
    loaded = '{"level":"info","logger":"admin.api","msg":"load complete"}'
    assert parsed("caddy", loaded, error, error) == [Refusal("loading config: open /a.crt")]
    assert parsed("caddy", error, loaded) == []


def test_the_reason_of_haproxy_is_not_its_closing_line():
    reason = "Proxy 'a': unable to find required default_backend: 'no'."
    lines = (
        f"[ALERT]    (7) : config : {it}" for it in (reason, "Fatal errors found in configuration.")
    )
    assert parsed("haproxy", *lines) == [Refusal(reason)]


LABELS = {
    "traefik.enable": "true",
    "traefik.http.routers.wiki.rule": "Host(`wiki.test`)",
    "traefik.http.routers.wiki.middlewares": "limit",
    "traefik.http.middlewares.limit.ratelimit.averag": "5",
}
RECORD = ContainerRecord(name="wiki", id=ID, labels=LABELS)
ROUTER = Router(name="wiki", provider="docker", hosts=(), path="/", labels=tuple(LABELS))


@pytest.mark.parametrize(
    ("reason", "label"),
    [
        ("field not found, node: averag", "traefik.http.middlewares.limit.ratelimit.averag"),
        ("error while parsing rule Host(`wiki.test`)", "traefik.http.routers.wiki.rule"),
        ("port is missing", ""),
    ],
)
def test_a_label_is_named_only_if_the_error_has_its_words(reason, label):
    assert _likeliest_label(ROUTER, RECORD, Refusal(reason)) == label


def test_an_error_about_another_router_or_an_earlier_container_does_not_count():
    others = [
        Refusal("a", "docker", "blog"),
        Refusal("b", "file", "wiki"),
        Refusal("c", "docker", "wiki", age_s=900),
        Refusal("d", "docker", "", ("ab" * 6,)),
    ]
    assert _refusal_of(ROUTER, RECORD, others, 60) is None
    own = Refusal("e", "docker", "wiki", age_s=59)
    assert _refusal_of(ROUTER, RECORD, [own, *others, Refusal("f", "docker")], 60) == own


class Proxy:
    def __init__(self, directory, stack):
        self.directory, self.stack, self.log = directory, stack, directory / "error.log"
        self.app = stack.enter_context(closing(Application()))
        self.upstream = Address("127.0.0.1", self.app.server_port)
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = Address(*free.getsockname())
        route = Route("/", RouteKind.UPSTREAM, (self.upstream,), protocol="http")
        site = Site("a.test", "proxy", ("a.test",), self.address, routes=(route,))
        self.page = PageTarget(site, "/", route)

    def start(self, *argv):
        require(argv[0])
        self.process = self.stack.enter_context(subprocess.Popen(argv, cwd=self.directory))
        self.stack.callback(self.process.terminate)
        wait_until(lambda: probe_page(self.page, 0).status)

    def traefik(self, **router):
        service = {"loadBalancer": {"servers": [{"url": f"http://{self.upstream}"}]}}
        router = {"rule": "Host(`a.test`)", "service": "app", **router}
        routes = {"http": {"routers": {"wiki": router}, "services": {"app": service}}}
        (self.directory / "routes.yml").write_text(json.dumps(routes))
        self.start(
            "traefik",
            "--global.checkNewVersion=false",
            f"--entrypoints.web.address={self.address}",
            "--providers.file.filename=routes.yml",
            f"--log.filepath={self.log}",
        )

    def logs(self, text):
        wait_until(lambda: self.log.exists() and text in self.log.read_text())

    def walk(self):
        proxy = WalkedService(name="proxy", pids=(self.process.pid,), log_files=(str(self.log),))
        return walk_site(self.page, {"proxy": proxy}, LocalSystem({"proxy": proxy}, 60))


@pytest.fixture
def proxy(tmp_path, monkeypatch):
    monkeypatch.setattr("engine.observe.checks.sites.read.probes.OPTIONAL_TIMEOUT_S", 60)
    with ExitStack() as stack:
        yield Proxy(tmp_path, stack)


@pytest.mark.parametrize(
    ("router", "subject", "quote"),
    [
        ({"middlewares": ["gone"]}, "router", "gone@file"),
        ({"rule": "Host(`a.test`) &&"}, "router", "parsing rule"),
        ({"precedence": 1}, "provider", "precedence"),
    ],
)
def test_the_refusal_of_a_real_traefik_is_quoted(proxy, router, subject, quote):
    proxy.traefik(**router)
    proxy.logs(quote)
    walk = proxy.walk()
    assert (walk.state, walk.cause.is_confirmed, walk.cause.object.kind) == ("down", True, subject)
    assert quote in walk.cause.summary


@pytest.mark.parametrize("body", [b"no such page", b"404 page not found\n"])
def test_the_404_of_an_application_is_no_missing_route(proxy, body):
    proxy.traefik()
    wait_until(lambda: probe_page(proxy.page, 0).status == 200)
    proxy.app.pages["/"] = reply(404, body)
    walk = proxy.walk()
    assert (walk.state, walk.cause) == ("unknown", None)


def test_a_refused_reload_of_a_real_nginx_explains_why_its_files_do_not_apply(proxy):
    def configure(rules):
        text = NGINX.replace("master_process off;", f"error_log {proxy.log};").replace(
            "RULES", rules
        )
        text = text.replace("PORT", str(proxy.address.port)).replace("DIR", str(proxy.directory))
        (proxy.directory / "conf").write_text(text)

    configure("return 503;")
    proxy.start("nginx", "-e", proxy.log, "-c", proxy.directory / "conf")
    configure(f"location / {{ proxy_pas http://{proxy.upstream}; }}")
    proxy.process.send_signal(signal.SIGHUP)
    proxy.logs("[emerg]")
    cause = proxy.walk().cause
    assert (cause.check, cause.is_confirmed) == ("walk.refused", False)
    assert "proxy_pas" in cause.summary
