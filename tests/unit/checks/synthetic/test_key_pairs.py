"""A certificate that was installed without its key, in a real Traefik."""

import os
import time
from contextlib import contextmanager, suppress

import pytest
from cryptography.hazmat.primitives import serialization

from engine.agents.diagnosis.inspection import decide_inspection
from engine.agents.diagnosis.model import Strength
from engine.agents.recording.host_redaction import HostRedactor
from engine.core.redaction import redact_example
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.synthetic.certificates import TlsEndpoint
from engine.observe.checks.synthetic.key_pairs import KEY_MISMATCH
from engine.observe.checks.synthetic.read import tls
from engine.observe.checks.synthetic.read.certificates import RESCAN_MS, CertificateCollector
from engine.observe.checks.synthetic.read.key_pairs import find_mismatches
from engine.observe.host.recording import RecordingHost, ReplayingHost, observing
from engine.observe.topology.proxy.model import ProxyConfig, VirtualHost
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import headline
from tests.programs import installed, require
from tests.unit.agents.checked_site import CHECKS, PROXY
from tests.unit.agents.test_site_outages import server_with
from tests.unit.checks.datastores.servers import free_port, running, until
from tests.unit.checks.synthetic.servers import PEM, issue

SITES = ("a.example.test", "b.example.test")
AUTHORITY = issue("Root", 3_000, 3_650)
OLD, NEW = (issue("*.example.test", 60, by=AUTHORITY) for _ in range(2))
READY = issue("ready.test", 60, by=AUTHORITY)


def key_of(pair, password=b""):
    encryption = (
        serialization.BestAvailableEncryption(password)
        if password
        else serialization.NoEncryption()
    )
    return pair[1].private_bytes(PEM, serialization.PrivateFormat.PKCS8, encryption)


@pytest.fixture
def traefik(tmp_path, monkeypatch):
    require("traefik")
    program = installed("traefik")
    monkeypatch.setattr(tls, "TIMEOUT_S", 60)
    port = free_port()
    (tmp_path / "main.toml").write_text(
        f'global.checkNewVersion = false\nentryPoints.web.address = "127.0.0.1:{port}"\n'
        f'providers.file = {{ filename = "{tmp_path}/sites.toml", watch = false }}\n'
    )
    text = "".join(
        f'[http.routers.{it[0]}]\nrule = "Host(`{it}`)"\nservice = "noop@internal"\ntls = {{}}\n'
        for it in SITES
    )
    for name, pair in (("wildcard", OLD), ("ready", READY)):
        (tmp_path / f"{name}.crt").write_bytes(pair[0].public_bytes(PEM))
        (tmp_path / f"{name}.key").write_bytes(key_of(pair))
        text += f'[[tls.certificates]]\ncertFile = "{tmp_path}/{name}.crt"\nkeyFile = "{tmp_path}/{name}.key"\n'
    (tmp_path / "sites.toml").write_text(text)

    def has_loaded():
        with suppress(OSError):
            endpoint = TlsEndpoint(host="127.0.0.1", port=port, server_name="ready.test")
            return tls.read_chain(endpoint, 0)[0][0].name == "ready.test"

    @contextmanager
    def started():
        with running([program, f"--configFile={tmp_path}/main.toml"]) as process:
            until(has_loaded)
            yield (ServiceTarget(name="proxy", pids=(process.pid,)),)

    return started


def test_an_inspection_leads_with_both_files_and_records_no_key(traefik, tmp_path):
    (tmp_path / "wildcard.crt").write_bytes(NEW[0].public_bytes(PEM))
    with traefik() as services, observing(host := RecordingHost()):
        context = CheckContext(now_ms=int(1_000 * time.time()), services=services, once=True)
        [found] = CertificateCollector([], None, is_site_tls=False).collect(context).findings

    assert (found.service, found.cause_sites) == ("proxy", SITES)
    assert all(
        it in redact_example(found.summary.replace(str(tmp_path), "/certs"))
        for it in ("wildcard.crt", "wildcard.key")
    )
    [cause] = decide_inspection(CheckReport(at_ms=context.now_ms, findings=(found,)), (), services)
    assert (cause.id, cause.strength) == (KEY_MISMATCH.id, Strength.CONFIRMED)
    down = CheckFinding(
        check="site.down",
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("site", SITES[0]),
        service="proxy",
        summary="down",
    )
    [cause] = decide_inspection(
        CheckReport(at_ms=context.now_ms, findings=(down, found)), (), services
    )
    assert (cause.id, cause.explains) == (KEY_MISMATCH.id, SITES[:1])
    assert "PRIVATE KEY" not in repr(host.recording)
    with observing(replay := ReplayingHost(HostRedactor().recording(host.recording))):
        result = CertificateCollector([], None, is_site_tls=False).collect(context)
    assert (result.findings, replay.gaps) == ((found,), [])


def test_a_mismatch_is_a_warning_until_a_restart_and_ends_with_the_right_key(traefik, tmp_path):
    collector, start_ms = (
        CertificateCollector([], None, is_site_tls=False),
        int(1_000 * time.time()),
    )

    def found(services, later_ms):
        result = collector.collect(CheckContext(now_ms=start_ms + later_ms, services=services))
        return [(it.check, it.severity) for it in result.findings]

    with traefik() as services:
        assert found(services, 0) == []
        (tmp_path / "wildcard.crt").write_bytes(NEW[0].public_bytes(PEM))
        assert found(services, RESCAN_MS) == [(KEY_MISMATCH.id, FindingSeverity.WARNING)]
    with traefik() as services:
        assert found(services, RESCAN_MS + 10_000) == [(KEY_MISMATCH.id, FindingSeverity.CRITICAL)]
    (tmp_path / "wildcard.key").write_bytes(key_of(NEW))
    with traefik() as services:
        assert found(services, RESCAN_MS + 20_000) == []


@pytest.mark.parametrize(
    ("keys", "named"),
    [
        ({"privkey.pem": key_of(OLD)}, ["privkey.pem"]),
        ({"site.key": key_of(OLD), "other.key": key_of(NEW)}, []),
        ({"site.key": key_of(OLD), "other.key": key_of(NEW, b"made-up")}, []),
        ({}, []),
    ],
    ids=["another name", "in another file", "encrypted", "unknown file"],
)
def test_a_mismatch_needs_proof_that_no_file_has_the_key(tmp_path, keys, named):
    files = {"site.crt": NEW[0].public_bytes(PEM), **keys}
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    paths = tuple(str(tmp_path / it) for it in files)
    config = ProxyConfig(hosts=(VirtualHost(names=SITES, certificates=paths[:1]),), tls_files=paths)
    [served] = tls.parse_certificates(READY[0].public_bytes(PEM))

    found = find_mismatches(os.getpid(), config, {SITES[0]: served})

    assert [it.files[1] for it in found] == [str(tmp_path / it) for it in named]


def test_the_agents_open_one_incident_and_restart_nothing():
    server = server_with(CHECKS | {KEY_MISMATCH.id: KEY_MISMATCH})
    certificate = CheckedObject("certificate", "/certs/wildcard.crt")
    server.find(KEY_MISMATCH, PROXY, object=certificate, cause_sites=("shop.test", "wiki.test"))
    server.run(60, step_s=3)

    [incident] = server.incidents
    assert "private key" in headline(build_summary(incident, server.state_machine))
    assert not server.actions
