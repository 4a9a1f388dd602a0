"""A server with a proxy, two applications and remote dependencies, as one inspection sees it."""

import json
import os
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.inspection import decide_inspection, with_met_calls
from engine.core.codec import Malformed
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.sites.collectors import ProbedSite, SiteCollector
from engine.observe.checks.sites.targets import page_targets
from engine.observe.topology.health import Availability, ExternalHealth, SiteHealth
from engine.observe.topology.model import Connection, ExternalDependency, Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, ProxyConfig, RouteKind
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.listeners import walk_closed_port
from engine.observe.walk.model import ChangedFile, LogLine, WalkedService
from engine.observe.walk.printing import walk_lines
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.walker import walk_service
from engine.server import inspection
from engine.server.walks.inspected_walks import InspectedWalks
from engine.server.walks.walked_services import described, with_failed_calls
from tests.unit.checks.sites.test_real_verdicts import Application, reply

OWN, DATABASE = (os.getpid(),), "db.test:5432"


def test_a_stopped_program_of_supervisord_is_found_by_the_port_in_its_command(monkeypatch):
    async def call(_binding, _method):
        return [{"name": "reviews", "group": "reviews", "command": "gunicorn -b 127.0.0.1:8002 a"}]

    monkeypatch.setattr("engine.integrations.supervisord.client.call_supervisord", call)
    resource = {"type": "supervisord", "socket": "/run/s.sock", "program": "reviews"}
    service = described(ServiceTarget(name="reviews"), resource, ())
    services = {"reviews": replace(service, is_running=False, was_stopped=True)}
    cause = walk_closed_port(Address("127.0.0.1", 8002), services, LocalSystem(services, 1)).cause
    assert (cause.check, cause.is_confirmed, cause.is_repair) == ("walk.stopped", True, True)
    assert cause.next_command == "supervisorctl -s unix:///run/s.sock start reviews"


@pytest.fixture
def caddy(tmp_path):
    """A running Caddy that has refused a reload."""
    error = f"loading config: open {tmp_path}/new.pem: no such file or directory"
    line = json.dumps({"level": "error", "logger": "admin.api", "error": error})
    (log := tmp_path / "caddy.log").write_text(f"{line}\n")
    listeners = (Address("", 443),)
    return WalkedService(name="caddy", pids=OWN, listeners=listeners, log_files=(str(log),))


def test_the_error_of_a_refused_reload_is_no_failure_of_a_running_proxy(caddy):
    walk = walk_service("caddy", {"caddy": caddy}, LocalSystem({"caddy": caddy}, 1))
    assert (walk.state, walk.cause) == ("unknown", None)


@pytest.fixture
def app():
    with closing(Application()) as it:
        it.address, it.pages["/"] = Address("127.0.0.1", it.server_port), reply()
        yield it


def report_of(app):
    routes = (Route("/api/", RouteKind.UPSTREAM, (app.address,), ("shop",)),)
    site = Site("a.test", "caddy", ("a.test",), app.address, routes=routes)
    health = SiteHealth("a.test", Availability.UP, "HTTP 200")
    return CheckReport(at_ms=10**6, system_map=SystemMap(sites=(site,)), sites=(health,))


def inspect(report, *services, target=""):
    known = {it: WalkedService(name=it, pids=OWN) for it in ("caddy", "shop")}
    known |= {it.name: it for it in services}
    sites = report.system_map.sites if report.system_map else ()
    probes = Mock(
        SiteCollector, probed={it.name: ProbedSite(page_targets(it, ())[0]) for it in sites}
    )
    return list(InspectedWalks([], known, report, (), (), [probes], set()).run(target))


def test_a_refused_reload_is_a_warning_of_its_own_until_a_reload_succeeds(app, caddy, monkeypatch):
    monkeypatch.setattr(LocalSystem, "proxy_config", lambda *_: ProxyConfig(program="caddy"))
    monkeypatch.setattr(LocalSystem, "loaded_s", lambda *_: 10**6)
    [warning] = inspection._walk_findings(inspect(report_of(app), caddy), ())
    assert (warning.check, warning.severity) == ("walk.configuration", FindingSeverity.WARNING)
    with Path(caddy.log_files[0]).open("a") as log:
        print(json.dumps({"logger": "admin.api", "msg": "load complete"}), file=log)
    assert inspect(report_of(app), caddy) == []


@pytest.mark.parametrize("url", ["https://a.test/api/list?key=1", "a.test/api/list"])
def test_the_page_in_the_url_of_a_site_is_requested(app, url):
    app.pages["/api/list"] = reply(500)
    [walk] = inspect(report_of(app), target=url)
    assert (walk.state, app.probed) == ("down", {"/api/list"})


@pytest.mark.parametrize("target", ["db.test", DATABASE, "postgres://db.test/shop"])
def test_the_name_of_a_dependency_shows_its_test(target):
    system_map = SystemMap(connections=(Connection("shop", DATABASE, ()),))
    health = ExternalHealth(DATABASE, Availability.UP, "accepts new connections")
    report = CheckReport(at_ms=0, system_map=system_map, externals=(health,))
    [walk] = inspect(report, target=target)
    assert (walk.target, walk.state, [it.result for it in walk.steps]) == (
        DATABASE,
        "up",
        ["passed"],
    )


@pytest.mark.parametrize(
    ("url", "part"),
    [
        ("http://127.0.0.1:99999/", "port"),
        ("localhost:0", "port"),
        ("http://[::1", "IPv6"),
        ("http:///a", "no host"),
    ],
)
def test_the_error_about_a_malformed_url_names_the_wrong_part(url, part):
    with pytest.raises(Malformed, match=f"not a valid URL: .*{part}"):
        inspect(CheckReport(at_ms=0), target=url)


COLUMN = 'psycopg.errors.UndefinedColumn: column "price" does not exist'
LIMITED = (
    "requests.exceptions.HTTPError: 429 Client Error: Too Many Requests for url: https://b.test/"
)
FAILING = (
    "requests.exceptions.HTTPError: 503 Server Error: Service Unavailable for url: https://b.test/"
)


@pytest.fixture
def log(monkeypatch):
    """Lets shop, which has run for a day, log an error at the given ages."""
    lines = []
    monkeypatch.setattr(LocalSystem, "recent_lines", lambda _, it: lines if it == "shop" else [])
    monkeypatch.setattr(LocalSystem, "uptime_s", lambda *_: 86_400)
    monkeypatch.setattr(LocalSystem, "changed_files", lambda *_: [])
    return lambda text, *ages_s: lines.extend(LogLine(it, text) for it in ages_s)


def test_each_current_error_is_listed_with_the_advice_for_its_code(app, log):
    log(COLUMN, 3, 2, 1)
    log(LIMITED, 3, 2, 1)
    [walk] = inspect(report_of(app))
    migration, rate = (it for it in walk_lines(walk) if it.startswith("Fix: "))
    assert ("migration" in migration, "fewer requests" in rate) == (True, True)


def test_an_error_that_has_ended_gives_way_to_a_current_one(app, log):
    log(COLUMN, 15, 14, 13, 12, 11)
    log(LIMITED, 3, 2, 1)
    [walk] = inspect(report_of(app))
    assert ("429" in walk.cause.summary, walk.further) == (True, ())


@pytest.mark.parametrize(
    ("error", "age_s", "is_named"),
    [(COLUMN, 60, True), (COLUMN, 1_260, False), (FAILING, 60, False)],
)
def test_another_servers_error_leads_only_to_a_change_that_can_explain_it(
    app, log, monkeypatch, error, age_s, is_named
):
    changed = [ChangedFile("/srv/shop.py", "", age_s)]
    monkeypatch.setattr(LocalSystem, "changed_files", lambda *_: changed)
    log(error, 3, 2, 1)
    [walk] = inspect(report_of(app))
    assert ("shop.py" in walk.cause.summary) is is_named


REFUSED = 'psycopg.OperationalError: connection to server at "192.0.2.2", port 5432 failed: Connection refused'
UNRESOLVED = (
    "OperationalError: failed to resolve host '{}': [Errno -3] Temporary failure in name resolution"
)
TIMED_OUT = (
    "requests.exceptions.ConnectTimeout: HTTPSConnectionPool(host='b.test', port=443): timed out"
)


def with_failed_test(report, check, name):
    subject = CheckedObject("external", name)
    found = CheckFinding(
        check=check, severity=FindingSeverity.WARNING, object=subject, service="shop", summary="No."
    )
    externals = (ExternalDependency(DATABASE, kind="postgres"),)
    report = replace(
        report, findings=(found,), system_map=replace(report.system_map, externals=externals)
    )
    return report, with_failed_calls(WalkedService(name="shop", pids=OWN), report)


@pytest.mark.parametrize(
    ("error", "check", "name", "is_critical"),
    [
        (REFUSED, "external.unresponsive", DATABASE, True),
        (UNRESOLVED.format("db.test"), "dns.resolver", "192.0.2.53:53", True),
        (UNRESOLVED.format("updates.test"), "dns.resolver", "192.0.2.53:53", False),
        (TIMED_OUT, "external.unresponsive", "b.test:443", False),
        (COLUMN, "external.unresponsive", DATABASE, False),
    ],
    ids=["database", "resolver", "optional lookup", "optional API", "another error"],
)
def test_the_loss_of_a_store_is_critical_if_the_log_and_a_fresh_connection_agree(
    app, log, resolver, error, check, name, is_critical
):
    resolver["db.test"] = ("192.0.2.2",)
    log(error, 3, 2, 1)
    report, shop = with_failed_test(report_of(app), check, name)
    walks = inspect(report, shop)
    findings = (*with_met_calls(report.findings, walks), *inspection._walk_findings(walks, ()))
    causes = decide_inspection(replace(report, findings=findings), walks, ())
    assert {it.severity is FindingSeverity.CRITICAL for it in findings} == {is_critical}
    assert [(it.id, it.strength.name) for it in causes] == [(check, "CONFIRMED")] * is_critical


def test_a_failed_call_keeps_the_hosts_entry_of_its_name(app, log, resolver, monkeypatch):
    resolver["db.test"] = ("192.0.2.2",)
    log(REFUSED, 3, 2, 1)
    monkeypatch.setattr(LocalSystem, "hosts_entry", lambda _, __, host: f"{host} is listed.")
    _, shop = with_failed_test(report_of(app), "external.unresponsive", DATABASE)
    symptom = Symptom(is_failing=True, lines={"shop": [REFUSED]})
    cause = Inquiry({"shop": shop}, LocalSystem({"shop": shop}, 1), symptom).ask("shop")
    assert (cause.check, cause.evidence) == ("external.unresponsive", "db.test is listed.")


def test_an_open_port_is_no_passed_test_of_a_dependency_with_a_bad_certificate(app):
    _, shop = with_failed_test(report_of(app), "external.certificate", str(app.address))
    inquiry = Inquiry({"shop": shop}, LocalSystem({"shop": shop}, 1), Symptom(is_failing=True))
    assert inquiry.connect("shop", app.address) == 0
    assert [it.result for it in inquiry.steps] == ["unknown"]


def test_one_trace_names_the_api_whose_certificate_a_fresh_connection_rejects(app, log):
    inner = "[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: certificate has expired"
    log(f"ssl.SSLCertVerificationError: {inner}", 1)
    log(f"SSLError: HTTPSConnectionPool(host='b.test', port=443): (Caused by '{inner}')", 1)
    [walk] = inspect(*with_failed_test(report_of(app), "external.certificate", "b.test:443"))
    assert (walk.state, walk.cause.check) == ("unknown", "external.certificate")


def test_two_lost_dependencies_are_two_confirmed_causes(app, log, resolver):
    resolver["db.test"] = ("192.0.2.2",)
    log(REFUSED, 3, 2, 1)
    log(TIMED_OUT, 3, 2, 1)
    report, _ = with_failed_test(report_of(app), "external.unresponsive", DATABASE)
    api = replace(report.findings[0], object=CheckedObject("external", "b.test:443"))
    report = replace(report, findings=(api, *report.findings))
    walks = inspect(report, with_failed_calls(WalkedService(name="shop", pids=OWN), report))
    findings = (*with_met_calls(report.findings, walks), *inspection._walk_findings(walks, ()))
    causes = decide_inspection(replace(report, findings=findings), walks, ())
    assert [(it.object.name, it.strength.name) for it in causes] == [
        (DATABASE, "CONFIRMED"),
        ("b.test:443", "CONFIRMED"),
    ]


@pytest.mark.parametrize(
    "error",
    ["ERROR KeyError: 'lang' in a request from 192.0.2.2", LIMITED.replace("b.test", "db.test")],
)
def test_an_error_that_only_names_the_host_of_a_store_does_not_confirm_its_loss(
    app, log, resolver, error
):
    resolver["db.test"] = ("192.0.2.2",)
    log(error, 3, 2, 1)
    [walk] = inspect(*with_failed_test(report_of(app), "external.unresponsive", DATABASE))
    assert (walk.state, walk.cause.is_confirmed) == ("unknown", False)


def test_a_pause_in_the_errors_about_a_lost_store_does_not_end_the_outage(app, log, resolver):
    resolver["db.test"] = ("192.0.2.2",)
    log(REFUSED, 12, 11, 10)
    log(LIMITED, 3, 2, 1)
    [walk] = inspect(*with_failed_test(report_of(app), "external.unresponsive", DATABASE))
    assert (walk.state, walk.cause.check) == ("down", "external.unresponsive")


def test_the_name_of_a_database_is_not_requested_from_a_site_with_the_same_host(app):
    inspect(report_of(app), target="postgres://a.test/shop")
    assert "/shop" not in app.probed


@pytest.mark.parametrize(("edited_s", "warnings"), [(10**7, 0), (600, 1)])
def test_a_second_start_of_nginx_is_no_refused_reload(app, caddy, monkeypatch, edited_s, warnings):
    config = ProxyConfig(program="nginx", files=("/etc/nginx/nginx.conf",))
    monkeypatch.setattr(LocalSystem, "proxy_config", lambda *_: config)
    monkeypatch.setattr(LocalSystem, "loaded_s", lambda *_: 10**6)
    monkeypatch.setattr(LocalSystem, "test_path", lambda *_, **__: Mock(age_s=edited_s))
    Path(caddy.log_files[0]).write_text("nginx: [emerg] still could not bind()\n")
    assert len(inspect(report_of(app), caddy)) == warnings
