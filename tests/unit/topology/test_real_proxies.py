"""The checks read the logs and the certificates of a real nginx and a real Apache."""

import http.client
import socket
import subprocess
import time
from contextlib import closing, suppress
from pathlib import Path

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.host.http_exchange import client_context
from tests.programs import installed, require
from tests.unit.checks.synthetic.servers import issue, presenting

MODULES = Path("/usr/lib/apache2/modules")
NGINX = """daemon off; master_process off; pid DIR/pid; events {}
http {
    log_format own '$status ~ $time_local ~ $host ~ $request_time ~ $remote_addr ~ $request';
    access_log DIR/visits own;
    client_body_temp_path DIR; proxy_temp_path DIR; fastcgi_temp_path DIR;
    uwsgi_temp_path DIR; scgi_temp_path DIR;
    include */site;
}"""
NGINX_SITE = """server { listen 127.0.0.1:PORT ssl; server_name NAME; return 302 /;
    ssl_certificate DIR/NAME/chain.pem; ssl_certificate_key DIR/NAME/chain.pem; }"""
APACHE = (
    "".join(
        f"LoadModule {it}_module {MODULES}/mod_{it}.so\n" for it in ("mpm_prefork", "ssl", "alias")
    )
    + """ServerName localhost\nListen 127.0.0.1:PORT\nPidFile DIR/pid\nErrorLog DIR/errors
DefaultRuntimeDir DIR\nCustomLog DIR/visits "%>s ~ %t ~ %v ~ %D ~ %h ~ %r"\nInclude DIR/*/site"""
)
APACHE_SITE = """<VirtualHost *:PORT>\nServerName NAME\nSSLEngine on\nRedirect / https://NAME/
SSLCertificateFile DIR/NAME/chain.pem\n</VirtualHost>"""
SERVERS = {
    "nginx": (("-e", "stderr", "-c"), NGINX, NGINX_SITE),
    "apache2": (("-X", "-f"), APACHE, APACHE_SITE),
}
CERTIFICATES = {
    "a.example.org": ("*.example.org", 60),
    "b.test": ("b.test", -1),
    "c.test": ("d.test", 60),
}


def wait_until(condition):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with suppress(ConnectionError):
            if found := condition():
                return found
        time.sleep(0.05)
    pytest.fail("the server did not get there in time")


def visit(port, name):
    with closing(http.client.HTTPConnection(name)) as client:
        plain = socket.create_connection(("127.0.0.1", port), 60)
        client.sock = client_context(verify=False).wrap_socket(plain, server_hostname=name)
        client.request("GET", "/")
        return client.getresponse().read()


@pytest.fixture(params=SERVERS)
def context(request, tmp_path):
    require(request.param)
    program = installed(request.param)
    options, main, site = SERVERS[request.param]
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    files, authority = {"main": main}, issue("Root", 3_000, 3_650)
    for name, (subject, days) in CERTIFICATES.items():
        (tmp_path / name).mkdir()
        presenting(tmp_path / name, issue(subject, days, by=authority))
        files[f"{name}/site"] = site.replace("NAME", name)
    for name, text in files.items():
        (tmp_path / name).write_text(text.replace("PORT", str(port)).replace("DIR", str(tmp_path)))
    with subprocess.Popen([program, *options, tmp_path / "main"], start_new_session=True) as server:
        try:
            wait_until(lambda: server.poll() is not None or visit(port, "a.example.org"))
            visit(port, "b.test")
            wait_until(lambda: "b.test" in (tmp_path / "visits").read_text())
            services = (ServiceTarget(name="proxy", pids=(server.pid,)),)
            yield CheckContext(
                now_ms=int(1_000 * time.time()) + 20_000, services=services, once=True
            )
        finally:
            server.kill()


def test_a_log_of_any_name_and_layout_is_read_by_site(context):
    with closing(TrafficCollector(TrafficConfig())) as collector:
        result = collector.collect(context)
    assert {it.route for it in result.routes} == {"GET / on a.example.org", "GET / on b.test"}
    assert all(it.p95_ms is not None for it in result.routes)
    assert not result.unavailable


def test_the_certificate_of_each_site_is_checked(context, monkeypatch):
    monkeypatch.setattr("engine.observe.checks.synthetic.read.tls.TIMEOUT_S", 60)
    result = CertificateCollector([], None, is_site_tls=False).collect(context)
    assert {(it.check, it.object.name) for it in result.findings} == {
        ("certificate.expired", "b.test"),
        ("certificate.wrong_name", "c.test"),
    }
    assert not result.unavailable


def test_a_certificate_that_had_expired_before_monitoring_began_is_a_warning(context, monkeypatch):
    monkeypatch.setattr("engine.observe.checks.synthetic.read.tls.TIMEOUT_S", 60)
    collector = CertificateCollector([], None, is_site_tls=False)
    for later_ms in (0, 60_000):
        result = collector.collect(
            CheckContext(now_ms=context.now_ms + later_ms, services=context.services)
        )
        assert [it.severity.name for it in result.findings if it.object.name == "b.test"] == [
            "WARNING"
        ]


@pytest.mark.programs("nginx")
def test_a_certificate_is_read_behind_the_proxy_protocol(tmp_path, monkeypatch):
    monkeypatch.setattr("engine.observe.checks.synthetic.read.tls.TIMEOUT_S", 60)
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    (tmp_path / "a.test").mkdir()
    presenting(tmp_path / "a.test", issue("a.test", 60))
    site = NGINX_SITE.replace("PORT", f"{address[1]} proxy_protocol").replace("NAME", "a.test")
    (tmp_path / "main").write_text(
        NGINX.replace("include */site;", site).replace("DIR", str(tmp_path))
    )
    collector = CertificateCollector([], None, is_site_tls=False)
    with subprocess.Popen(["nginx", "-e", "stderr", "-c", tmp_path / "main"]) as server:
        try:
            wait_until(lambda: socket.create_connection(address)).close()
            services = (ServiceTarget(name="proxy", pids=(server.pid,)),)
            collector.collect(CheckContext(now_ms=int(1_000 * time.time()), services=services))
        finally:
            server.kill()
    assert {it.chain[0].name for it in collector.served} == {"a.test"}
