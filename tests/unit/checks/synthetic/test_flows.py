import gzip
import time
import tomllib
from urllib.parse import parse_qs

import msgspec
import pytest

from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.synthetic.flows import USER_AGENT
from engine.observe.checks.synthetic.read.flows import FlowCollector
from engine.observe.checks.synthetic.settings import FlowConfig
from tests.unit.checks.synthetic.servers import PEM, issue, presenting, serving

PASSWORD = "c0rrect h&rse"
LOGIN = """
secrets.password = { env = "FLOW_PASSWORD" }
[[step]]
url = "/login"
capture.csrf = { input = "csrf" }
[[step]]
name = "sign in"
url = "/login"
form = { password = "${password}", csrf = "${csrf}" }
expect = { text = "Grüße" }
"""


def shop(request):
    cookie = request.headers.get("Cookie", "")
    if request.command == "POST":
        is_valid = parse_qs(request.body) == {"password": [PASSWORD], "csrf": ["a&b"]}
        if is_valid and cookie == "id=1":
            return 302, {"Location": "/home", "Set-Cookie": "id=2"}, b""
        return 403, {}, request.body.encode()
    if request.path == "/home" and cookie == "id=2":
        headers = {"Content-Encoding": "gzip", "Content-Type": "text/html; charset=latin-1"}
        return 200, headers, gzip.compress("Grüße".encode("latin-1"))
    return 200, {"Set-Cookie": "id=1"}, b"<input value='a&amp;b' type=hidden name=csrf>"


@pytest.fixture(autouse=True)
def _password(monkeypatch):
    monkeypatch.setenv("FLOW_PASSWORD", PASSWORD)


def run(url, text=LOGIN, state_dir=None):
    flow = msgspec.convert({"name": "login", "url": url, **tomllib.loads(text)}, FlowConfig)
    return FlowCollector(flow, "web", state_dir, 0).collect(CheckContext(now_ms=0)).findings


def test_a_flow_is_critical_only_after_it_has_worked_even_across_restarts(tmp_path):
    def broken(request):
        return (500, {}, request.body.encode()) if request.body else shop(request)

    with serving(broken) as server:
        assert run(server.url, state_dir=tmp_path)[0].severity is FindingSeverity.WARNING
        server.respond = shop
        assert run(server.url, state_dir=tmp_path) == ()
        server.respond = broken
        (finding,) = run(server.url, state_dir=tmp_path)
    assert (finding.severity, finding.service) == (FindingSeverity.CRITICAL, "web")
    assert "step 2 (sign in, POST /login): HTTP status 500" in finding.summary
    assert "c0rrect" not in repr(finding)
    assert {it.headers["User-Agent"] for it in server.requests} == {USER_AGENT}


def test_one_failure_is_retried():
    with serving(lambda it: shop(it) if it.server.requests[1:] else (502, {}, b"")) as server:
        assert run(server.url) == ()


def test_https_with_a_private_authority_and_a_fixed_address(tmp_path):
    root = issue("Root", 900, 1_000)
    (tmp_path / "ca.pem").write_bytes(root[0].public_bytes(PEM))
    with serving(shop, presenting(tmp_path, issue("shop.example.org", 60, by=root))) as server:
        url, text = (
            f"https://shop.example.org:{server.server_port}",
            f'connect_to = "127.0.0.1"{LOGIN}',
        )
        assert run(url, f'ca_file = "{tmp_path}/ca.pem"\n{text}') == ()
        assert "TLS certificate rejected" in run(url, text)[0].summary


@pytest.mark.parametrize("path", ["/redirect", "${next}"])
def test_credentials_never_reach_another_origin(path):
    text = f"""
    secrets.password = {{ env = "FLOW_PASSWORD" }}
    step = [{{ url = "/", capture.next.json = "next" }}, {{ url = "{path}", json = "${{password}}" }}]
    """
    with serving() as other:
        body = msgspec.json.encode({"next": other.url.removeprefix("http:")})
        with serving(lambda it: (307 if it.body else 200, {"Location": other.url}, body)) as server:
            assert "another" in run(server.url, text)[0].summary
    assert other.connections == 0


def test_a_response_that_trickles_ends_at_the_timeout():
    def trickle():
        for _ in range(600):
            time.sleep(0.1)
            yield b"x"

    with serving(lambda _: (200, {}, trickle())) as server:
        began_s = time.monotonic()
        assert "timeout" in run(server.url, 'timeout = "1s"\nstep = [{url = "/"}]')[0].summary
        assert time.monotonic() - began_s < 50


def test_a_secret_file_must_be_private(tmp_path):
    (path := tmp_path / "password").write_text(PASSWORD + "\n")
    text = LOGIN.replace('env = "FLOW_PASSWORD"', f'file = "{path}"')
    with serving(shop) as server:
        path.chmod(0o644)
        with pytest.raises(CheckUnavailableError, match="chmod 600"):
            run(server.url, text)
        path.chmod(0o600)
        assert run(server.url, text) == ()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('flow = [{name="a", url="http://a", step=[{url="/${x}"}]}]', "x} has no value"),
        ('flow = [{name="a", url="a.org", step=[{url="/"}]}]', "url is not an HTTP URL"),
        ('flow = [{name="a", url="http://a"}]', "has 0 steps"),
        ('heartbeat = [{name="a", period="daily"}]', "period: 'daily' is not a duration"),
        ('heartbeat = [{name="a", period="1d"}, {name="a", period="1h"}]', "listed twice"),
        ('heartbeat_listen = "4390"', "is not HOST:PORT"),
        ('certificate = [{address="a:b"}]', "address: 'a:b'"),
    ],
)
def test_a_settings_error_names_the_key(text, message):
    with pytest.raises(msgspec.ValidationError, match=message):
        msgspec.convert(tomllib.loads(text), ChecksConfig)
