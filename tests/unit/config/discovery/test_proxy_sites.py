"""Discovery finds the host name behind common proxies, or falls back to the application's own port."""

import asyncio
import shutil
import ssl
from pathlib import Path

import pytest
from aiohttp import web
from msgspec.structs import replace

from engine.cli.connect.command import _configured_probe
from engine.config.discovery import site_requests
from engine.config.discovery.http_endpoints import choose_probe, pages_of
from engine.config.discovery.processes import with_processes
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.proxy_settings import ProxyProcess, read_proxy_settings
from engine.config.discovery.scan import ScanResult
from engine.config.discovery.settings_text import new_settings_text
from engine.integrations.docker import inventory
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
)
from tests.tls_sites import NAME, Application, Authority, redirects_to_https, responds, site


@pytest.fixture(autouse=True)
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    file = tmp_path / "hosts"
    file.write_text("127.0.0.1 localhost other.invalid\n")
    monkeypatch.setattr(site_requests, "HOSTS_FILE", file)
    return file


def _service(name: str, *ports: int) -> DiscoveredService:
    return DiscoveredService(name=name, location="p", resource={}, program=name, ports=ports)


async def _probe_for(
    proxy: DiscoveredService, *backends: DiscoveredService
) -> DiscoveredEntryPoint:
    services = (proxy, *backends)
    calls = [DiscoveredCall(proxy.name, it.name, CallEvidence.SOCKETS) for it in backends]
    found = await choose_probe(services, calls, await pages_of(services), ())
    assert found is not None
    return found


def _requiring_name(authority: Authority) -> ssl.SSLContext:
    def check(_connection: object, name: str | None, _context: object) -> int | None:
        return None if name == NAME else ssl.ALERT_DESCRIPTION_INTERNAL_ERROR

    authority.context.sni_callback = check
    return authority.context


def _write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.mark.parametrize(
    ("command", "files"),
    [
        ("caddy run", {"srv/Caddyfile": "{\n email a@b.test\n}\nshop.test {\n tls a.pem a.key\n}"}),
        (
            "caddy run",
            {
                "etc/caddy/Caddyfile": "import sites/*",
                "etc/caddy/sites/a": "https://shop.test:8443, :80 {\ntls /srv/a.pem k\n}",
            },
        ),
        ("caddy run --config site", {"srv/site": "{$DOMAIN}\ntls a.pem a.key"}),
        (
            "caddy run --config c.json",
            {
                "srv/c.json": '{"apps": {"http": {"servers": {"a": {"listen": [":443"], "routes": '
                '[{"match": [{"host": ["shop.test"]}], "handle": [{"handler": "file_server"}]}]}}},'
                '"tls": {"certificates": {"load_files": [{"certificate": "a.pem"}]}}}}'
            },
        ),
        (
            "traefik",
            {
                "etc/traefik/traefik.yml": "providers: {file: {directory: /routes}}",
                "routes/a.yml": "http: {routers: {a: {rule: Host(`shop.test`), tls: {}}}}\n"
                "tls: {certificates: [certFile: a.pem]}",
            },
        ),
        (
            "traefik --providers.file.filename=r.toml",
            {
                "srv/r.toml": '[http.routers.a]\nrule = "Host(`shop.test`)"\ntls = {}\n'
                '[[tls.certificates]]\ncertFile = "a.pem"'
            },
        ),
        (
            "haproxy",
            {
                "etc/haproxy/haproxy.cfg": "frontend a\nmode http\nuse_backend b if a\n"
                "bind :443 ssl crt /srv/\nacl a hdr(host) -i shop.test"
            },
        ),
        (
            "httpd",
            {
                "etc/httpd/conf/httpd.conf": 'ServerRoot "/etc/httpd"\nIncludeOptional conf.d/*.conf',
                "etc/httpd/conf.d/a.conf": "ServerName shop.test:443\nSSLCertificateFile /srv/a.pem",
            },
        ),
        (
            "nginx -p /opt -c n.conf",
            {
                "opt/n.conf": "http { server { server_name shop.test; ssl_certificate /srv/a.pem; } }"
            },
        ),
        (
            "envoy -c e.yaml",
            {
                "srv/e.yaml": "static_resources: {listeners: [filter_chains: [{filters: [typed_config: "
                "{route_config: {virtual_hosts: [domains: [shop.test, '*']]}}], transport_socket: "
                "{typed_config: {common_tls_context: {tls_certificates: "
                "[certificate_chain: {filename: a.pem}]}}}}]]}"
            },
        ),
    ],
)
def test_names_and_certificates_are_read_from_the_configuration(
    tmp_path: Path, command: str, files: dict[str, str]
) -> None:
    _write(tmp_path, files | {"srv/a.pem": ""})
    words = command.split()

    found = read_proxy_settings(
        ProxyProcess(words[0], words, {"DOMAIN": "shop.test"}, Path("/srv"), tmp_path)
    )

    assert (found.sites, found.certificates) == (("shop.test",), (str(tmp_path / "srv/a.pem"),))


@pytest.mark.parametrize("kind", ["supervisord", "docker"])
def test_the_caddyfile_of_a_process_is_found_in_its_working_directory(
    tmp_path: Path, kind: str
) -> None:
    _write(tmp_path, {"7/cmdline": "caddy\0run\0", "srv/Caddyfile": "shop.test {\n}"})
    for link, target in {"exe": "/usr/bin/caddy", "cwd": tmp_path / "srv", "root": "/"}.items():
        (tmp_path / "7" / link).symlink_to(target)

    found = with_processes(replace(_service("web"), pid=7, resource={"type": kind}), tmp_path)

    assert found.sites == ("shop.test",)


@pytest.mark.parametrize("has_redirect", [True, False])
@pytest.mark.parametrize("source", ["configuration", "certificate", "hosts"])
async def test_a_server_that_refuses_unknown_names_is_probed_over_tls(
    tmp_path: Path, hosts: Path, source: str, has_redirect: bool
) -> None:
    authority = Authority(tmp_path)
    if source == "hosts":
        hosts.write_text(f"127.0.0.1 localhost other.invalid {NAME} # the shop\n")
    async with (
        site(Application().handle, _requiring_name(authority)) as secure,
        site(redirects_to_https(secure)) as plain,
    ):
        caddy = replace(
            _service("caddy", *([plain] if has_redirect else []), secure),
            sites=("old.invalid", NAME) if source == "configuration" else (),
            certificates=(str(authority.site_file),) if source == "certificate" else (),
        )
        found = await _probe_for(caddy)

    assert (found.url, found.warning) == (f"https://127.0.0.1:{secure}/", "")
    assert found.host.partition(":")[0] == NAME


async def test_a_certificate_of_caddys_own_authority_is_verified_with_its_root(
    tmp_path: Path,
) -> None:
    authority = Authority(tmp_path)
    root = tmp_path / "data/caddy/pki/authorities/local/root.crt"
    stored = tmp_path / f"data/caddy/certificates/local/{NAME}/{NAME}.crt"
    for source, copy in ((authority.ca_file, root), (authority.site_file, stored)):
        copy.parent.mkdir(parents=True)
        shutil.copy(source, copy)
    process = ProxyProcess("caddy", ["caddy"], {"XDG_DATA_HOME": str(tmp_path / "data")}, tmp_path)
    async with site(Application().handle, _requiring_name(authority)) as secure:
        certificates = read_proxy_settings(process).certificates
        found = await _probe_for(replace(_service("caddy", secure), certificates=certificates))

    assert (found.host, found.ca_file, found.verify_tls) == (NAME, str(root), True)


async def test_of_several_sites_the_one_of_the_application_is_probed() -> None:
    async def by_name(request: web.Request) -> web.Response:
        return web.Response(text={NAME: "Shop", "blog.invalid": "Blog"}.get(request.host, ""))

    async with site(by_name) as front, site(responds(200, "Shop")) as behind:
        caddy = replace(_service("caddy", front), sites=("blog.invalid", NAME))
        found = await _probe_for(caddy, _service("app", behind))

    assert (found.service, found.host, found.warning) == ("caddy", NAME, "")


@pytest.mark.parametrize(
    ("status", "headers"), [(404, {}), (200, {}), (308, {"Location": "https://192.0.2.1/login"})]
)
async def test_the_application_is_probed_directly_if_the_proxy_does_not_lead_to_it(
    status: int, headers: dict[str, str]
) -> None:
    async with site(responds(status, **headers)) as front, site(responds(200, "Shop")) as behind:
        services = _service("caddy", front), _service("app", behind)
        found = await _probe_for(*services)

    assert (found.url, found.service) == (f"http://127.0.0.1:{behind}/", "app")
    assert "will not detect a failure of caddy" in found.warning


async def test_connect_prints_the_settings_to_use_instead_of_a_probe_that_fails(
    tmp_path: Path,
) -> None:
    file = tmp_path / "settings.toml"
    async with site(responds(404)) as front, site(responds(200, "Shop")) as behind:
        services = _service("caddy", front), _service("app", behind)
        failing = DiscoveredEntryPoint(f"http://127.0.0.1:{front}/", "caddy")
        file.write_text(new_settings_text("shop", "ask", 4400, services, [], Metrics(""), failing))
        found = ScanResult(services, (), Metrics(""), await _probe_for(*services))
        shown, _ = await asyncio.to_thread(_configured_probe, file, found)

    assert shown is not None
    assert f'url = "http://127.0.0.1:{behind}/"\nservice = "app"' in shown.warning


def test_traefik_gets_the_names_in_the_labels_of_other_containers() -> None:
    rule = {"traefik.http.routers.shop.rule": "Host(`shop.test`) && !Path(`/robots.txt`)"}
    containers = [
        {"Name": "/proxy", "Config": {"Image": "traefik:v3"}},
        {"Name": "/shop", "Config": {"Image": "shop", "Labels": rule}},
    ]

    assert [it.sites for it in inventory.services(containers)] == [("shop.test",), ()]
