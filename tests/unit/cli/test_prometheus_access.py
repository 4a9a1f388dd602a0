"""Tenants and passwords of a Prometheus server, in ``doctor`` and in the backtest."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import main
from engine.cli.doctor import format_finding
from engine.cli.doctor_settings import examine_settings
from engine.cli.finding import DoctorStatus
from engine.core.net.url_passwords import mask_url_passwords

PASSWORD = "made-up-password"


class Mimir(BaseHTTPRequestHandler):
    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        has_tenant = self.headers["X-Scope-OrgID"] == "team-a"
        self.send_response(200 if has_tenant else 401)
        self.end_headers()
        self.wfile.write(b'{"status": "success", "data": []}' if has_tenant else b"no org id\n")

    do_GET = do_POST = respond  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def address():
    with HTTPServer(("127.0.0.1", 0), Mimir) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def finding(tmp_path, url, more=""):
    file = tmp_path / "fleet.toml"
    file.write_text(
        f'name = "t"\n[[service]]\nname = "billing"\n[[prometheus]]\nurl = "{url}"\n{more}\n'
        'query = [{ metric = "up", promql = "up" }]\n'
    )
    return next(it for it in examine_settings(file) if it.name == "Prometheus")


def test_doctor_names_a_missing_tenant_and_sends_a_configured_one(tmp_path, address):
    missing = finding(tmp_path, f"http://{address}")

    assert missing.status is DoctorStatus.MISSING
    assert "tenant" in missing.detail
    assert finding(tmp_path, f"http://{address}", 'tenant = "team-a"').status is DoctorStatus.OK


@pytest.mark.parametrize("more", ["", 'tenant = "team-a"', 'token_file = "token"'])
def test_doctor_prints_no_password(tmp_path, address, more):
    found = finding(tmp_path, f"http://reader:{PASSWORD}@{address}", more)

    assert "reader:<secret>@" in format_finding(found, plain=True)
    assert PASSWORD not in format_finding(found, plain=True)


@pytest.mark.parametrize(
    ("more", "said"), [((), "--tenant"), (("--tenant", "team-a"), "no samples")]
)
def test_the_backtest_asks_for_a_tenant_and_sends_it(
    tmp_path, address, monkeypatch, capsys, more, said
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))

    assert main.main(["hindsight", "--prometheus", f"http://{address}", *more]) == 1
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "masked"),
    [
        ("at redis://:p@ss/w0rd@cache:6379/0 now", "at redis://:<secret>@cache:6379/0 now"),
        ("https://ana@example.org:tiger@prom/api", "https://ana@example.org:<secret>@prom/api"),
        ("https://tiger@prom/api", "https://<secret>@prom/api"),
        ("ana:tiger@prom:9090 is no URL", "ana:<secret>@prom:9090 is no URL"),
        ("http://ana:123/tiger@prom:9090", "http://ana:<secret>@prom:9090"),
        ("http://web/health?token=tiger&full=1", "http://web/health?token=<secret>&full=1"),
        ("ssh://git@example.org:22/a.git", "ssh://git@example.org:22/a.git"),
        ("mailto:ana@example.org", "mailto:ana@example.org"),
        ("https://example.org:8443/@ana", "https://example.org:8443/@ana"),
        ("http://[::1]:9090/?mail=a@b.org", "http://[::1]:9090/?mail=a@b.org"),
    ],
)
def test_only_passwords_are_masked(text, masked):
    assert mask_url_passwords(text) == masked
