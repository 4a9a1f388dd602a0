"""The change log finds the files of a reverse proxy with the map's parsers, also when they are broken."""

import http.client
import os
import shutil
import socket
import subprocess
from contextlib import closing
from typing import NamedTuple

import pytest

from engine.core.types import ChangeKind
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.observer import PartsReading
from engine.observe.changes.read.host import proxies
from engine.observe.changes.read.host.observer import HostObserver
from engine.observe.changes.tracker import ChangeTracker
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.read import config_of_processes
from engine.remediation.restore.files import FileRestore
from engine.remediation.restore.validation import validate
from tests.programs import installed, require
from tests.unit.changes.test_host_observer import Machine
from tests.unit.checks.synthetic.servers import issue, presenting
from tests.unit.remediation.restore.conftest import root as root
from tests.unit.remediation.restore.trees import UID, needs_root, shell
from tests.unit.topology.test_real_proxies import MODULES, wait_until


class Proxy(NamedTuple):
    arguments: str
    main: str
    site: str
    broken: str
    suffix: str = ".conf"


PROXIES = {
    "nginx": Proxy(
        "-e stderr -c ROOT/etc/main.conf",
        """daemon off; master_process off; pid ROOT/pid; events {}
        http { access_log off; client_body_temp_path ROOT/t; proxy_temp_path ROOT/t;
        fastcgi_temp_path ROOT/t; uwsgi_temp_path ROOT/t; scgi_temp_path ROOT/t; include "my sites/*"; }""",
        """server { listen 127.0.0.1:PORT; return 204;
        ssl_certificate ../tls/chain.pem; ssl_certificate_key ../tls/site.key; }""",
        "server {",
    ),
    "apache2": Proxy(
        "-X -f ROOT/etc/main.conf",
        "".join(f"LoadModule {it}_module {MODULES}/mod_{it}.so\n" for it in ("mpm_prefork", "ssl"))
        + """ServerName localhost\nListen 127.0.0.1:PORT\nPidFile ROOT/pid\nErrorLog ROOT/errors
        DefaultRuntimeDir ROOT\nDefine BASE ROOT\nIncludeOptional "${BASE}/etc/my sites/*.conf"\n""",
        """<VirtualHost *:PORT>\nSSLCertificateFile ${BASE}/tls/chain.pem
        SSLCertificateKeyFile ${BASE}/tls/site.key\n</VirtualHost>""",
        "<VirtualHost *:1>",
    ),
    "caddy": Proxy(
        "run --adapter caddyfile --config ROOT/etc/main.conf",
        '{\nadmin off\nauto_https off\n}\nimport "my sites/*"',
        """http://:PORT {\nbind 127.0.0.1\nrespond 204\n}
        a.test:OTHER {\nbind 127.0.0.1\ntls ROOT/tls/chain.pem ROOT/tls/site.key\n}""",
        "b.test {",
    ),
    "haproxy": Proxy(
        "-f ROOT/etc/main.conf -f 'ROOT/etc/my sites'",
        "global\nmaxconn 20\ncrt-base ROOT/tls\ndefaults\nmode http",
        "frontend web\nbind 127.0.0.1:PORT\nbind 127.0.0.1:OTHER ssl crt chain.pem",
        "no-such-keyword",
        ".cfg",
    ),
    "traefik": Proxy(
        "--configFile=ROOT/etc/main.yml",
        """global: {checkNewVersion: false}\nentryPoints: {web: {address: "127.0.0.1:PORT"}}
providers: {file: {directory: ROOT/etc/my sites}}""",
        "tls: {certificates: [{certFile: ROOT/tls/chain.pem, keyFile: ROOT/tls/site.key}]}",
        "http: {routers: [",
        ".yml",
    ),
}


@pytest.fixture
def machine(root):
    found = Machine(root)
    yield found
    found.stop()


def responds(port):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.request("GET", "/")
        return client.getresponse().status


@pytest.fixture(params=PROXIES)
def proxy(request, machine):
    """Run a real proxy that has one included site with a certificate."""
    require(request.param)
    program = installed(request.param)
    it = PROXIES[request.param]
    with (
        socket.create_server(("127.0.0.1", 0)) as one,
        socket.create_server(("127.0.0.1", 0)) as two,
    ):
        port, other = one.getsockname()[1], two.getsockname()[1]
    (machine.root / "tls").mkdir()
    presenting(machine.root / "tls", issue("a.test", 60))
    shutil.copy(machine.root / "tls/chain.pem", machine.root / "tls/site.key")
    main = "etc/main.yml" if it.suffix == ".yml" else "etc/main.conf"
    for name, text in ((main, it.main), (f"etc/my sites/a{it.suffix}", it.site)):
        machine.write(name, text.replace("PORT", str(port)).replace("OTHER", str(other)) + "\n")
    machine.unit(f"ExecStart={program} {it.arguments}")
    command = f"exec {program} {it.arguments}".replace("ROOT", str(machine.root))
    variables = {"PATH": os.environ["PATH"], "HOME": str(machine.root)}
    machine.process = subprocess.Popen(
        ["sh", "-c", command], cwd="/", env=variables, start_new_session=True
    )
    wait_until(lambda: machine.process.poll() is not None or responds(port))
    assert machine.process.poll() is None
    return it


def names(machine, kind):
    machine.read()
    found = (it.name for it in machine.known.values() if it.kind is kind)
    return {it for it in found if it.startswith(f"{machine.root}/")}


@pytest.mark.parametrize("has_unit", [True, False])
def test_the_change_log_watches_the_files_that_the_map_reads(proxy, machine, has_unit):
    machine.observe(HostService(unit="shop.service" if has_unit else ""))
    config = config_of_processes([machine.process.pid])
    assert len(config.files) == 2
    assert names(machine, ChangeKind.CONFIG) == set(config.files)
    tls_files = ("chain.pem", "site.key")[: 1 + ("site.key" in proxy.site)]
    assert names(machine, ChangeKind.CERTIFICATE) == {
        f"{machine.root}/tls/{it}" for it in tls_files
    }
    assert not any(b"PRIVATE KEY" in it.content for it in machine.known.values())


@pytest.mark.parametrize("is_down", [True, False])
def test_a_new_file_with_a_syntax_error_is_recorded_and_undone(proxy, machine, is_down, tmp_path):
    machine.read()
    if is_down:
        machine.stop()
    added = [f"etc/my sites/{it}{proxy.suffix}" for it in "0z"]
    paths = [machine.write(it, f"{proxy.broken}\n") for it in added]
    found = machine.read()
    assert list(found) == added
    assert not any(it.is_read_only for it in found.values())
    changes = [PartChange(it, None) for it in found.values()]
    if proxy is not PROXIES["traefik"]:  # It has no command that tests a configuration.
        with pytest.raises(ActionRefusedError, match="rejects"):
            validate(changes, [], 60)
    for change in changes:
        FileRestore(change).apply(tmp_path)
    assert not any(it.exists() for it in paths)
    validate(changes, [], 60)


def test_files_that_an_earlier_release_did_not_find_are_no_changes(proxy, machine):
    def read(tracker, now_ms, is_wanted):
        context = CheckContext(now_ms=now_ms, services=(ServiceTarget(name="shop"),))
        reading = machine.observer.read(context, tracker.known())
        parts = tuple(it for it in reading.parts if is_wanted(it.name))
        tracker.update({"files": PartsReading(parts=parts)}, now_ms)

    tracker = ChangeTracker(b"key", lambda it: it)
    machine.read()
    now_ms = max(it.changed_ms for it in machine.known.values()) + 1_000
    read(tracker, now_ms, lambda it: "/main." in it)
    machine.observe(HostService(unit="shop.service"))
    machine.observer.resume(now_ms, ["shop"])
    read(tracker, now_ms + 1_000, bool)
    assert (len(tracker.known()) > 2, tracker.output.changes) == (True, [])


def test_the_map_does_not_make_an_edit_count_as_loaded(machine):
    main = machine.write("Caddyfile", ":1\n")
    os.utime(main, (1, 1))
    assert list(ConfigFiles(machine.root).include("/Caddyfile")) == [":1\n"]
    assert main.stat().st_atime == 1


@pytest.mark.parametrize(
    ("command", "main"),
    [
        ("nginx -c", "http { } } include sites/*;"),
        ("nginx -c", "http { gzip on\ninclude sites/*; }"),
        ("nginx -c", "http { include main\ninclude sites/*;"),
        ("apachectl -f", "</Directory>\n<Location />\nInclude sites"),
        ("caddy --config", "}\nimport sites/*\na.test {"),
    ],
)
def test_the_files_behind_a_syntax_error_are_found(machine, command, main):
    machine.unit(f"ExecStart=/none/{command} ROOT/etc/main")
    machine.write("etc/main", main)
    machine.write("etc/sites/a", "")
    assert "etc/sites/a" in machine.read()


def test_a_map_file_of_haproxy_is_found_through_a_variable_of_its_unit(machine):
    machine.unit("Environment=MAPS=ROOT/maps", "ExecStart=/none/haproxy -f ROOT/etc/main")
    machine.write("etc/main", 'frontend web\nuse_backend "%[req.hdr(host),map(${MAPS}/hosts)]"')
    machine.write("maps/hosts", "a.test one")
    assert machine.read()["maps/hosts"].restore


def test_certificates_that_caddy_renews_by_itself_are_no_parts(machine):
    machine.unit("Environment=HOME=ROOT", "ExecStart=/none/caddy run --config ROOT/Caddyfile")
    machine.write("Caddyfile", "a.test")
    machine.write(".local/share/caddy/certificates/issuer/a.test/a.test.crt", "")
    assert set(machine.read()) == {"units/shop.service", "Caddyfile"}


@pytest.mark.parametrize(
    ("command", "main"),
    [
        ("nginx -c", "http { server { root ROOT/www; location / { fastcgi_pass unix:/a; } } }"),
        ("httpd -f", "DocumentRoot ROOT/www\n<Files a>\nSetHandler proxy:fcgi://a\n</Files>"),
        ("caddy --config", "a.test\nroot * ROOT/www\nphp_fastcgi unix//a"),
    ],
)
def test_the_document_roots_of_php_are_found(machine, command, main):
    machine.unit(f"ExecStart=/none/{command} ROOT/main")
    machine.write("main", main)
    machine.read()
    search = machine.observer._scans["shop"].search
    assert (search.document_roots, search.passes_to_php) == ([f"{machine.root}/www"], True)


def test_files_that_include_each_other_are_read_up_to_a_limit(machine, monkeypatch):
    monkeypatch.setattr(proxies, "MAX_PARSED_BYTES", 100_000)
    machine.unit("ExecStart=/none/nginx -c ROOT/etc/0")
    for number in range(20):
        machine.write(f"etc/{number}", "include *;")
    assert len(names(machine, ChangeKind.CONFIG)) == 20
    assert machine.observer._scans["shop"].search.is_truncated


def private(machine, name, text="private"):
    machine.write(name, text).chmod(0o600)


def is_withheld(part):
    return b"private" not in part.content and not part.restore


@needs_root
@pytest.mark.parametrize(
    ("command", "main", "users"),
    [
        ("nginx -c", "include ROOT/app/site;", "include ROOT/secret/a;"),
        ("httpd -f", "Include ROOT/app/site\nInclude ${DIR}/a", "Define DIR ROOT/secret"),
        ("httpd -f", "Include ROOT/app/site\nInclude a", "ServerRoot ROOT/secret"),
        ("caddy --config", "(s) {\nimport {args.0}\n}\nimport ROOT/app/site", "import s ROOT/secret/a"),
        ("haproxy -f ROOT/app/site -f", "", "frontend a\nuse_backend %[hdr(host),map(ROOT/secret/a)]"),
    ],
)  # fmt: skip
def test_a_path_that_a_users_file_decides_has_only_that_users_rights(machine, command, main, users):
    machine.unit(f"ExecStart=/none/{command} ROOT/etc/main")
    machine.write("etc/main", main)
    private(machine, "secret/a")
    site = machine.write("app/site", users)
    assert not is_withheld(machine.part("secret/a"))
    os.chown(site, UID, UID)
    assert is_withheld(machine.part("secret/a"))


@needs_root
def test_a_users_site_leaves_the_other_files_to_their_own_authors(machine):
    machine.unit("ExecStart=/none/nginx -c ROOT/etc/main")
    machine.write("etc/main", "include sites/*;")
    for name, uid in (("a", UID), ("b", UID + 1), ("c", 0)):
        private(machine, f"etc/sites/{name}", f"include ROOT/{name}/own; include ROOT/c/own;")
        private(machine, f"{name}/own")
        shell(machine.root, f"chown -R {uid}:{uid} etc/sites/{name} {name}")
    parts = [machine.part(f"{it}/own") for it in "abc"]
    assert [it.chosen_by.partition(":")[0] for it in parts] == [str(UID), str(UID + 1), ""]
    assert not any(is_withheld(it) or it.is_read_only for it in parts)


@needs_root
@pytest.mark.parametrize("choice", ["ln -s ../secret/a app/link", "echo include ROOT/secret/a\\; >app/a"])  # fmt: skip
def test_a_private_file_that_a_user_selects_is_not_parsed(machine, choice):
    machine.unit("ExecStart=/none/nginx -c ROOT/etc/main")
    machine.write("etc/main", "include ROOT/app/*;")
    private(machine, "secret/a", "include ROOT/secret/b;")
    private(machine, "secret/b")
    shell(machine.root, f"mkdir app; chown {UID} app")
    shell(machine.root, choice.replace("ROOT", str(machine.root)), UID)
    assert "secret/b" not in machine.read()


@needs_root
def test_variables_that_a_user_sets_have_only_that_users_rights(machine):
    machine.unit("EnvironmentFile=ROOT/vars", "ExecStart=/none/caddy --config ROOT/etc/main")
    machine.write("etc/main", "import {$DIR}/a\nimport b")
    os.chown(machine.write("vars", "DIR=ROOT/secret"), UID, UID)
    private(machine, "secret/a")
    private(machine, "etc/b")
    assert [is_withheld(machine.part(it)) for it in ("secret/a", "etc/b")] == [True, False]


@needs_root
def test_the_arguments_of_a_users_process_have_only_that_users_rights(machine):
    machine.observe(HostService())
    private(machine, "secret/a.yml")
    shell(machine.root, "cp $(command -v sh) traefik")
    flag = f"--providers.file.directory={machine.root}/secret"
    argv = ("./traefik", "-c", "kill -STOP $$", flag)
    machine.process = subprocess.Popen(argv, cwd=machine.root, user=UID, group=UID)
    os.waitid(os.P_PID, machine.process.pid, os.WSTOPPED)
    assert is_withheld(machine.part("secret/a.yml"))


def php_parts(machine, author):
    """Return the parts of nginx and PHP-FPM, for a site file of ``author`` that serves ``www``."""
    site = "http { server { root ROOT/www; location / { fastcgi_pass unix:/a; } } }"
    os.chown(machine.write("app/site", site), author, author)
    machine.write("etc/main", "include ROOT/app/site;")
    machine.write("units/web.service", "[Service]\nExecStart=/none/nginx -c ROOT/etc/main")
    machine.write("units/php.service", "[Service]\nExecStart=/none/php-fpm -y ROOT/etc/php")
    services = {it: HostService(unit=f"{it}.service") for it in ("web", "php")}
    observer = HostObserver(services, [f"{machine.root}/units"])
    context = CheckContext(now_ms=1, services=tuple(ServiceTarget(name=it) for it in services))
    observer.read(context, {})
    return {it.name.replace(f"{machine.root}/", ""): it for it in observer.read(context, {}).parts}


@needs_root
@pytest.mark.parametrize("owner", [0, UID + 1])
def test_a_document_root_that_a_user_names_has_only_that_users_rights(machine, owner):
    private(machine, "www/wp-config.php")
    machine.write("www/index.php", "")
    shell(machine.root, f"chown -R {owner}:{owner} www; chmod 700 www")

    by_root, by_user = (php_parts(machine, it) for it in (0, UID))

    assert not is_withheld(by_root["www/wp-config.php"])
    assert is_withheld(by_user["www/wp-config.php"])
    assert ["code in www" in it for it in (by_root, by_user)] == [True, False]


@needs_root
def test_a_users_own_document_root_is_recorded_and_can_be_restored(machine):
    private(machine, "www/wp-config.php")
    machine.write("www/index.php", "")
    shell(machine.root, f"chown -R {UID}:{UID} www; chmod 700 www")

    parts = php_parts(machine, UID)

    assert not is_withheld(parts["www/wp-config.php"])
    assert not parts["www/wp-config.php"].is_read_only
    assert "code in www" in parts


@needs_root
def test_roots_release_link_is_not_moved_for_a_user_who_serves_it(machine):
    for release in "12":
        machine.write(f"releases/{release}/index.php", "")
    machine.link("www", "releases/2")

    assert [php_parts(machine, it)["www"].is_read_only for it in (0, UID)] == [False, True]
