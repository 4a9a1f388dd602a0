import os
import time

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.synthetic.collectors import SyntheticInputs, synthetic_collectors
from engine.observe.checks.synthetic.settings import CertificateConfig
from engine.observe.topology.model import Site, SystemMap
from engine.observe.topology.proxy.model import Address
from tests.unit.checks.synthetic.servers import PEM, issue, presenting, serving

INFO, WARNING, CRITICAL = FindingSeverity
EXPIRING, EXPIRED = "certificate.expiring", "certificate.expired"
ROOT = issue("Root", 3_000, 3_650)
SITE = "shop.example.org"
TLS_PORTS = range(20_443, 32_000, 1_000)
PROXY = (ServiceTarget(name="proxy", pids=(os.getpid(),)),)


def collector(url="", services=(), config=None, ca_file=""):
    inputs = SyntheticInputs(
        probe_url=url, probe_host=SITE, entry_service="web", probe_ca_file=ca_file
    )
    return next(synthetic_collectors(services, config or ChecksConfig(), inputs))


def run(checker, later_s=0, **context):
    return checker.collect(CheckContext(now_ms=int(1_000 * (time.time() + later_s)), **context))


def found(checker, later_s=0, **context):
    result = run(checker, later_s, **context)
    assert not result.unavailable
    return [(it.check, it.severity, it.object.name, it.service) for it in result.findings]


@pytest.mark.parametrize(
    ("left", "lifetime", "expected"),
    [
        (29, 90, None),
        (2, 6, None),
        (0.16, 0.5, None),
        (25, 397, None),
        (10, 90, (EXPIRING, WARNING)),
        (0.5, 6, (EXPIRING, WARNING)),
        (1, 90, (EXPIRING, CRITICAL)),
        (-1, 90, (EXPIRED, CRITICAL)),
    ],
)
def test_the_thresholds_scale_with_the_lifetime(tmp_path, left, lifetime, expected):
    with serving(tls=presenting(tmp_path, issue(SITE, left, lifetime, ROOT))) as server:
        assert found(collector(server.url)) == ([(*expected, SITE, "web")] if expected else [])


def test_an_expired_intermediate_counts_and_an_unrelated_certificate_does_not(tmp_path):
    middle = issue("Middle", -1, 900, ROOT)
    chain = issue(SITE, 60, by=middle), issue("Other", -5), middle
    with serving(tls=presenting(tmp_path, *chain)) as server:
        assert found(collector(server.url)) == [(EXPIRED, CRITICAL, "Middle", "web")]


def test_an_expired_cross_signature_of_a_trusted_root_is_ignored(tmp_path, monkeypatch):
    crossed = issue("Root", -9, 900, by=issue("Old", -9, 900), key=ROOT[1])
    (tmp_path / "ca.pem").write_bytes(ROOT[0].public_bytes(PEM))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    with serving(tls=presenting(tmp_path, issue(SITE, 60, by=ROOT), crossed)) as server:
        assert found(collector(server.url)) == []


def test_a_private_root_that_the_server_does_not_send_is_checked(tmp_path):
    root = issue("Private", 10, 3_650)
    (tmp_path / "ca.pem").write_bytes(root[0].public_bytes(PEM))
    with serving(tls=presenting(tmp_path, issue(SITE, 60, by=root))) as server:
        checker = collector(server.url, ca_file=str(tmp_path / "ca.pem"))
        assert found(checker) == [(EXPIRING, WARNING, "Private", "web")]


@pytest.mark.parametrize(("has_plain_site", "severity"), [(False, CRITICAL), (True, 0)])
def test_an_expired_self_signed_certificate_is_critical_if_all_visitors_get_it(
    tmp_path, has_plain_site, severity
):
    with serving(tls=presenting(tmp_path, issue(SITE, -400)), ports=TLS_PORTS) as server:
        secure = Site("a", "proxy", address=Address("127.0.0.1", server.server_port), is_tls=True)
        sites = (secure, Site("b", "proxy")) if has_plain_site else (secure,)
        context = {"services": PROXY, "system_map": SystemMap(sites=sites), "once": True}
        assert found(collector(services=PROXY), **context) == [(EXPIRED, severity, SITE, "proxy")]


def test_an_expired_self_signed_certificate_of_only_one_port_shuts_out_no_other_site(tmp_path):
    with (
        serving(tls=presenting(tmp_path, issue(SITE, -400)), ports=TLS_PORTS) as old,
        serving(tls=presenting(tmp_path, issue(SITE, 400)), ports=TLS_PORTS) as new,
    ):
        addresses = (Address("127.0.0.1", it.server_port) for it in (old, new))
        sites = tuple(Site(str(it), "proxy", address=it, is_tls=True) for it in addresses)
        context = {"services": PROXY, "system_map": SystemMap(sites=sites), "once": True}
        assert found(collector(services=PROXY), **context) == [(EXPIRED, INFO, SITE, "proxy")]


def test_handshakes_are_rare_until_an_incident_and_the_listener_is_blamed(tmp_path):
    with serving(tls=presenting(tmp_path, issue(SITE, 60, by=ROOT)), ports=TLS_PORTS) as server:
        checker = collector(server.url, PROXY)
        assert found(checker, services=PROXY) == []
        before, server.tls = server.connections, presenting(tmp_path, issue(SITE, -1, by=ROOT))
        assert found(checker, 600, services=PROXY) == []
        assert server.connections == before
        assert found(checker, 601, services=PROXY, deep=True) == [
            (EXPIRED, CRITICAL, SITE, "proxy")
        ]
        server.tls = presenting(tmp_path, issue(SITE, 89, by=ROOT))
        assert found(checker, 610, services=PROXY, deep=True) == []


@pytest.mark.parametrize(
    ("by", "left", "once", "severity"),
    [
        (None, -1, True, INFO),
        (ROOT, -1, False, WARNING),
        (ROOT, -1, True, CRITICAL),
        (ROOT, -80, True, WARNING),
    ],
)
def test_a_discovered_certificate_is_critical_only_if_it_may_have_users(
    tmp_path, by, left, once, severity
):
    with serving(tls=presenting(tmp_path, issue(SITE, left, by=by)), ports=TLS_PORTS):
        assert found(collector(), services=PROXY, once=once) == [(EXPIRED, severity, SITE, "proxy")]


def test_a_default_certificate_beside_the_site_does_not_page(tmp_path):
    site = presenting(tmp_path, issue(SITE, 60, by=ROOT))
    default = presenting(tmp_path, issue("old.example.org", -1, by=ROOT))
    default.sni_callback = lambda link, name, _: setattr(
        link, "context", site if name == SITE else default
    )
    with serving(tls=default, ports=TLS_PORTS) as server:
        findings = found(collector(server.url), services=PROXY, once=True)
    assert findings == [(EXPIRED, WARNING, "old.example.org", "proxy")]


def test_other_ports_get_no_handshake():
    with serving(ports=range(23_306, 23_400)) as server:
        assert found(collector(), services=PROXY, once=True) == []
        assert server.connections == 0


def test_redirects_health_checks_and_settings_name_servers(tmp_path):
    with serving(tls=presenting(tmp_path, issue(SITE, 10, by=ROOT))) as server:
        location = {"Location": f"https://{SITE}:{server.server_port}/"}
        with serving(lambda _: (301, location, b"")) as plain:
            checker = collector(
                plain.url,
                [ServiceTarget(name="api", health_url=server.url)],
                ChecksConfig(certificate=(CertificateConfig(f"127.0.0.1:{server.server_port}"),)),
            )
            assert {it[3] for it in found(checker)} == {"web", "api", ""}


def test_a_server_without_tls_is_not_healthy():
    with serving() as server:
        (status,) = run(collector(server.url.replace("http", "https"))).unavailable
    assert status.service == "web"
    assert status.error
