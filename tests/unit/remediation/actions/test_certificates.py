"""Finding a valid certificate for a service, and making a real nginx serve it."""

import asyncio
import os
import socket
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from engine.core.clock import SystemClock
from engine.core.types import ChangeKind, InstanceId, ReloadService, RenewCertificate
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.changes.observer import Part
from engine.observe.changes.service_files import service_files
from engine.observe.checks.collector import CheckContext, ServiceFiles, ServiceTarget
from engine.observe.checks.fix_readings import CertificateSource
from engine.observe.checks.synthetic.certificates import TlsEndpoint
from engine.observe.checks.synthetic.read import certificate_files, tls
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.certificates import (
    CertificateAccess,
    FreshReading,
    ReloadServiceHandler,
    RenewCertificateHandler,
)
from tests.programs import require
from tests.unit.checks.synthetic.servers import PEM, issue

ROOT, SITE = issue("Root", 3_000, 3_650), "shop.example.org"
EXPIRING = issue(SITE, 0.1, by=ROOT)
KEY = EXPIRING[1]
RENEWED, EXPIRED = (issue(SITE, it, by=ROOT, key=KEY) for it in (80, -5))
PROCESS_INSTANCE = InstanceId(1, 1, "")
CLOCK = SystemClock()


def pem(issued) -> bytes:
    return issued[0].public_bytes(PEM)


def install(directory: Path, issued) -> tuple[str, ...]:
    """Write a certificate and ``KEY``, and return their paths."""
    (directory / "site.crt").write_bytes(pem(issued))
    plain = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    (directory / "site.key").write_bytes(KEY.private_bytes(PEM, *plain))
    return str(directory / "site.crt"), str(directory / "site.key")


@pytest.fixture(autouse=True)
def certbot_directory(tmp_path, monkeypatch):
    monkeypatch.setattr(certificate_files, "CERTBOT_DIRECTORY", tmp_path)


def manage_with_certbot(directory: Path, monkeypatch, script: str, authenticator="webroot") -> None:
    (directory / "renewal").mkdir(exist_ok=True)
    (directory / "renewal/shop.conf").write_text(
        f"cert = {directory}/site.crt\n[renewalparams]\nauthenticator = {authenticator}\n"
    )
    (directory / "certbot").write_text(f'#!/bin/sh\ncd {directory}; echo "$@" >>calls; {script}\n')
    (directory / "certbot").chmod(0o755)
    monkeypatch.setenv("PATH", f"{directory}:{os.environ['PATH']}")


def source(directory: Path, served, on_disk, earlier=None) -> CertificateSource | None:
    found = certificate_files.find_replacement(
        tls.parse_certificates(pem(served)),
        tls.parse_certificates(pem(earlier)) if earlier else (),
        ServiceTarget(name="proxy"),
        ServiceFiles(certificates=install(directory, on_disk)),
        CLOCK.unix_ms(),
    )
    return found and found.fix.source


@pytest.mark.parametrize(
    ("on_disk", "expected"),
    [
        (RENEWED, CertificateSource.DISK),
        (issue("*.example.org", 80, by=ROOT, key=KEY), CertificateSource.DISK),
        (EXPIRING, None),
        (EXPIRED, None),
        (issue(SITE, 100, by=ROOT, key=KEY), None),
        (issue(SITE, 80, by=ROOT), None),
        (issue(SITE, 80, key=KEY), None),
        (issue("other.example.org", 80, by=ROOT, key=KEY), None),
    ],
    ids=[
        "renewed",
        "wildcard",
        "same",
        "expired",
        "future",
        "other-key",
        "self-signed",
        "other-name",
    ],
)
def test_a_replacement_is_valid_covers_the_names_and_matches_its_key(tmp_path, on_disk, expected):
    assert source(tmp_path, EXPIRING, on_disk) is expected


def test_an_earlier_certificate_replaces_only_an_expired_one(tmp_path):
    assert source(tmp_path, EXPIRED, EXPIRED, RENEWED) is CertificateSource.EARLIER
    assert source(tmp_path, EXPIRING, EXPIRING, RENEWED) is None
    assert source(tmp_path, EXPIRED, EXPIRED, issue(SITE, 80, by=ROOT)) is None


def test_certbot_is_used_only_if_it_can_renew_this_certificate_alone(tmp_path, monkeypatch):
    manage_with_certbot(tmp_path, monkeypatch, "true")
    assert source(tmp_path, EXPIRING, EXPIRING) is CertificateSource.CERTBOT
    (tmp_path / "other").mkdir()
    assert source(tmp_path / "other", EXPIRED, EXPIRED) is None
    manage_with_certbot(tmp_path, monkeypatch, "true", "manual")
    assert source(tmp_path, EXPIRING, EXPIRING) is None


def test_a_new_certificate_is_no_unfinished_edit_but_a_configuration_file_is():
    def part(kind, name, content=b"", **more):
        return Part(service="proxy", kind=kind, name=name, content=content, is_loaded=False, **more)

    mounted = {"docker": "mounted file"}
    files = service_files(
        "proxy",
        [
            part(ChangeKind.CERTIFICATE, "/tls/fullchain"),
            part(ChangeKind.CONFIG, "/srv/tls/a.pem", restore=mounted),
            part(ChangeKind.CONFIG, "/srv/a.conf", b"ssl_certificate /in/a.pem;", restore=mounted),
            part(ChangeKind.UNIT, "/etc/proxy.service"),
        ],
    )
    assert (files.certificates, files.unloaded) == (
        ("/tls/fullchain", "/in/a.pem"),
        ("/srv/a.conf",),
    )


class Nginx:
    """A real nginx on loopback, with the collector and the handlers of its certificate."""

    def __init__(self, directory: Path, first) -> None:
        self.directory, self.unloaded = directory, ()
        with socket.create_server(("127.0.0.1", 0)) as unused:
            port = unused.getsockname()[1]
        self.endpoint = TlsEndpoint(host="127.0.0.1", port=port, server_name=SITE, service="proxy")
        self.paths = install(directory, first)
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        (directory / "nginx.conf").write_text(
            "daemon off; pid pid; events {} http { access_log off; "
            + "".join(f"{it}_temp_path temp; " for it in kinds)
            + f"server {{ listen 127.0.0.1:{port} ssl; ssl_certificate site.crt; ssl_certificate_key site.key; }} }}"
        )
        self.command = ("nginx", "-p", str(directory), "-c", "nginx.conf", "-e", "stderr")
        self.process = subprocess.Popen(self.command)
        self.target = ServiceTarget(name="proxy", pids=(self.process.pid,))
        self.collector = CertificateCollector([self.endpoint], None, is_site_tls=False)
        bindings = {"proxy": Supervisord(socket="/nonexistent", program="proxy")}
        access = CertificateAccess(lambda: self.collector, self.read, bindings, directory, CLOCK)
        self.handlers = {
            ReloadService: ReloadServiceHandler(access),
            RenewCertificate: RenewCertificateHandler(access),
        }

    def files(self, _service: str = "") -> ServiceFiles:
        revision = hash(Path(self.paths[0]).read_bytes())
        test = (*self.command, "-t")
        return ServiceFiles(
            certificates=self.paths, unloaded=self.unloaded, validate=test, revision=revision
        )

    async def read(self, _service: str) -> FreshReading:
        return FreshReading(self.target, self.files(), PROCESS_INSTANCE)

    def wait_for(self, issued) -> None:
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            with suppress(OSError):
                if all(
                    tls.read_chain(self.endpoint, 0)[0][0].pem == pem(issued).decode()
                    for _ in range(10)
                ):
                    return
            time.sleep(0.05)
        raise AssertionError("nginx does not serve the certificate")

    def findings(self):
        context = CheckContext(now_ms=CLOCK.unix_ms(), services=(self.target,), files_of=self.files)
        return self.collector.collect(context).findings

    def planned(self):
        (fix,) = (it.certificate_fix for it in self.findings())
        if fix.source is CertificateSource.CERTBOT:
            return RenewCertificate("proxy", fix.served)
        return ReloadService("proxy", PROCESS_INSTANCE, fix.replacement)

    def perform(self, action) -> str:
        handler = self.handlers[type(action)]
        asyncio.run(handler.dry_run(action))
        assert self.verify(action)
        context = ActionContext("id", self.directory, lambda: None, lambda _: None)
        return asyncio.run(handler.apply(action, context))

    def verify(self, action) -> str:
        return asyncio.run(self.handlers[type(action)].verify(action))


@pytest.fixture
def nginx(tmp_path, request):
    require("nginx")
    first = getattr(request, "param", EXPIRING)
    server = Nginx(tmp_path, first)
    try:
        server.wait_for(first)
        yield server
    finally:
        server.process.terminate()
        server.process.wait()


@pytest.mark.fleet
def test_a_reload_serves_the_certificate_on_disk(nginx):
    install(nginx.directory, RENEWED)
    action = nginx.planned()
    assert nginx.perform(action) == ""
    nginx.wait_for(RENEWED)
    assert (nginx.verify(action), nginx.findings()) == ("", ())


@pytest.mark.fleet
def test_a_reload_is_refused_for_an_edit_an_error_or_another_certificate(nginx):
    install(nginx.directory, RENEWED)
    action = nginx.planned()
    install(nginx.directory, EXPIRED)
    with pytest.raises(ActionRefusedError, match="has changed"):
        nginx.perform(action)
    install(nginx.directory, RENEWED)
    (nginx.directory / "nginx.conf").write_text("half an edit")
    with pytest.raises(ActionRefusedError, match="own test"):
        nginx.perform(action)
    nginx.unloaded = ("nginx.conf",)
    with pytest.raises(ActionRefusedError, match="would activate"):
        nginx.perform(action)
    (finding,) = nginx.findings()
    assert finding.certificate_fix is None
    assert "nginx.conf has an edit" in finding.details[-1]
    nginx.wait_for(EXPIRING)


@pytest.mark.fleet
@pytest.mark.parametrize("nginx", [RENEWED], indirect=True)
def test_an_overwritten_certificate_is_put_back(nginx):
    assert not nginx.findings()
    install(nginx.directory, EXPIRED)
    nginx.process.send_signal(1)
    nginx.wait_for(EXPIRED)
    action = nginx.planned()
    nginx.unloaded = ("nginx.conf",)
    with pytest.raises(ActionRefusedError, match="would activate"):
        nginx.perform(action)
    assert Path(nginx.paths[0]).read_bytes() == pem(EXPIRED)
    nginx.unloaded = ()
    assert nginx.perform(action) == ""
    nginx.wait_for(RENEWED)
    copies = (nginx.directory / "replaced").rglob("site.crt")
    assert {it.read_bytes() for it in copies} == {pem(EXPIRED)}


@pytest.mark.fleet
def test_a_renewal_is_followed_by_a_reload(nginx, monkeypatch):
    (nginx.directory / "new").write_bytes(pem(RENEWED))
    manage_with_certbot(nginx.directory, monkeypatch, "cp new site.crt")
    action = nginx.planned()
    assert nginx.perform(action) == ""
    nginx.wait_for(RENEWED)
    assert nginx.verify(action) == ""


@pytest.mark.fleet
def test_a_failed_renewal_is_not_repeated_within_a_day(nginx, monkeypatch):
    manage_with_certbot(nginx.directory, monkeypatch, "exit 1")
    action = nginx.planned()
    assert "certbot failed" in nginx.perform(action)
    with pytest.raises(ActionRefusedError, match="within a day"):
        nginx.perform(action)
    (call,) = (nginx.directory / "calls").read_text().splitlines()
    assert call.startswith("renew --cert-name=shop ")
