"""Which sites have a PHP or embedded application, and at which paths it is probed."""

import time

import pytest

from engine.observe.checks.sites.targets import page_targets
from engine.observe.topology.proxy import contents
from engine.observe.topology.tree import tree_of
from tests.unit.topology.test_builder import build, reading
from tests.unit.topology.test_proxy_config import MAIN, read
from tests.unit.topology.test_proxy_routes import routes

PATTERN, FPM = r"~ .+\.ph(?:ar|p|tml)$", "127.0.0.1:9000"
HANDLER = f"<FilesMatch {PATTERN[2:]}>\nSetHandler proxy:fcgi://{FPM}\n</FilesMatch>"
MOD_PHP = f"<FilesMatch {PATTERN[2:]}>\nSetHandler application/x-httpd-php\n</FilesMatch>"
FILES = ("www/index.html", "wiki/doku.php", "blog/index.php", "rails/config.ru", "rails/public/a.css", "cgi/a", "bugs/index.cgi")  # fmt: skip


def apache(root, site, shared=HANDLER):
    text = f"""Listen 80\nPassengerRoot /passenger\n{shared}
    <VirtualHost *:80>\nServerName a.test\nDocumentRoot /www\n{site}\n</VirtualHost>"""
    files = dict.fromkeys(FILES, "") | {"etc/apache2/apache2.conf": text}
    return read(root, files, "apache2")


def reread(root):
    return routes(read(root, {}, "apache2").hosts[0])


def mapped(config):
    readings = reading("web", 80, proxy=config), reading("php", 9000), reading("pool", 9001)
    return build(*readings).system_map


def probes(config, visited=()):
    pages = page_targets(mapped(config).sites[0], (), list(visited))
    return {it.path: "".join(it.callees) for it in pages}


@pytest.mark.parametrize(
    ("site", "expected"),
    [
        ("", {"/": "/www"}),
        ("DocumentRoot /blog", {"/": "/blog", PATTERN: FPM}),
        ("DocumentRoot /absent", {"/": "/absent", PATTERN: FPM}),
        ("Alias /all /", {"/": "/www", "/all": "/", f"{PATTERN} in /all": FPM}),
        (HANDLER, {"/": "/www", PATTERN: FPM}),
    ],
)
def test_a_server_wide_php_handler_needs_php_files(tmp_path, site, expected):
    assert routes(apache(tmp_path, site).hosts[0]) == expected


def test_a_php_handler_on_another_host_needs_no_local_files(tmp_path):
    [host] = apache(tmp_path, "", HANDLER.replace("127.0.0.1", "php")).hosts
    assert routes(host)[PATTERN] == "php:9000"


def test_new_php_files_add_the_route_and_their_loss_keeps_it_for_a_while(tmp_path, monkeypatch):
    monkeypatch.setattr("engine.observe.topology.proxy.files.CLOCK_TICK_NS", -1)
    apache(tmp_path, "")
    (tmp_path / "www/app").symlink_to("/blog")
    assert PATTERN in reread(tmp_path)
    (tmp_path / "www/app").unlink()
    assert PATTERN in reread(tmp_path)
    monkeypatch.setattr(contents, "REMEMBER_S", 0)
    assert PATTERN not in reread(tmp_path)


def test_the_search_ends_in_a_loop_of_links_and_ignores_dangling_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(contents, "MAX_ENTRIES", 50)
    (tmp_path / "www").mkdir()
    for name, target in (("a", "."), ("b", "/www"), ("c", "/absent"), ("d", "d")):
        (tmp_path / "www" / name).symlink_to(target)
    assert routes(apache(tmp_path, "").hosts[0]) == {"/": "/www"}


@pytest.mark.parametrize(
    ("site", "shared"),
    [
        ("DocumentRoot /rails/public", HANDLER),
        ("PassengerAppRoot /rails", HANDLER),
        ("WSGIScriptAlias / /wiki/app.wsgi", HANDLER),
        ("DocumentRoot /blog", MOD_PHP),
    ],
)
def test_an_embedded_application_is_served_by_the_proxy(tmp_path, site, shared):
    found = mapped(apache(tmp_path, site, shared))
    assert not found.connections
    assert [it.name for it in tree_of(found)[0].children if it.kind == "service"] == ["web"]


@pytest.mark.parametrize(
    ("site", "shared", "expected"),
    [
        ("Alias /wiki /wiki\nAlias /static /cgi", HANDLER, {"/": "", "/wiki/": "php"}),
        ("", f"{HANDLER}\nAlias /wiki /wiki", {"/": "", "/wiki/": "php"}),
        ("DocumentRoot /blog\nAlias /wiki /wiki", HANDLER, {"/": "php", "/wiki/": "php"}),
        ("DocumentRoot /rails/public", f"{HANDLER}\nAlias /wiki /wiki\nWSGIScriptAlias /a /a", {"/": ""}),
        ("Alias /wiki /wiki/doku.php", HANDLER, {"/": "", "/wiki": "php"}),
        ("Alias /wiki /wiki", MOD_PHP, {"/": "", "/wiki/": ""}),
        ("WSGIScriptAlias /apps/trac /trac.wsgi", "", {"/": "", "/apps/trac": ""}),
        ("Alias /r /rails/public\n<Location /r>\nPassengerBaseURI /r\nPassengerAppRoot /rails\n</Location>", "", {"/": "", "/r": ""}),
        ("ScriptAlias /bugs/ /bugs/\nScriptAlias /git /cgi/git.cgi/", "ScriptAlias /cgi-bin/ /cgi/", {"/": "", "/bugs/": "", "/git": ""}),
        ("Alias /hooks /wiki\nScriptAlias /go /cgi/deploy.sh", HANDLER, {"/": ""}),
        ("".join(f"Alias /{it} /wiki\n" for it in "abcd") + "ProxyPass /z/ http://127.0.0.1:9001/", HANDLER, {"/": "", "/z/": "pool", "/a/": "php", "/b/": "php"}),
    ],
)  # fmt: skip
def test_the_mounts_of_apache_are_probed_once_visited(tmp_path, site, shared, expected):
    assert probes(apache(tmp_path, site, shared), expected) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("location /a { alias /a; PHP } location /b/c { location ~ \\.php$ { POOL } }", {"/": "", "/a/": "php", "/b/c/": "pool"}),
        ("PHP location /a { try_files $uri /a/index.php; }", {"/": "php", "/a/": "php"}),
        ("location /a { alias /a; } location ~ ^/a/.+\\.php$ { POOL }", {"/": "", "/a/": "pool"}),
        ("location / { try_files $uri /index.php; } location /admin { PHP } PHP", {"/": "php"}),
        ("location /cron { PHP } location /img { alias /img; }", {"/": ""}),
    ],
)  # fmt: skip
def test_the_mounts_of_nginx_are_probed_once_visited(tmp_path, text, expected):
    text = text.replace("PHP", f"location ~ \\.php$ {{ fastcgi_pass {FPM}; }}")
    text = text.replace("POOL", "fastcgi_pass 127.0.0.1:9001;")
    text = f"http {{ server {{ server_name a.test; root /www; {text} }} }}"
    assert probes(read(tmp_path, {MAIN: text}), expected) == expected


@pytest.mark.parametrize(
    "mount",
    [
        "/go /cgi/tor.cgi",
        "/go /cgi/deploy.sh/",
        "/go /cgi/purge.rb",
        "/go /cgi/open-gate.sh",
        "/reboot /cgi/a.cgi",
        "/go /cgi/send-newsletter.php",
    ],
)
def test_a_program_without_visitors_is_not_probed(tmp_path, mount):
    assert probes(apache(tmp_path, f"ScriptAlias {mount}")) == {"/": ""}


def test_the_only_probe_of_a_backend_counts_although_it_gets_no_page(tmp_path):
    mounts = "".join(f"location /{it}/ {{ fastcgi_pass {FPM}; }}" for it in ("api", "more"))
    text = f"http {{ server {{ server_name a.test; root /www; {mounts} }} }}"
    targets = page_targets(mapped(read(tmp_path, {MAIN: text})).sites[0], ())
    assert [it.path for it in targets if not it.is_mount] == ["/", "/api/"]


def test_long_chains_of_links_do_not_hold_up_the_map(tmp_path):
    (tmp_path / "www/d").mkdir(parents=True)
    for number in range(20):
        (tmp_path / f"www/{number}").symlink_to("d/../" * 800 + str(number + 1))
    for number in range(200):
        (tmp_path / f"www/link-{number}").symlink_to("0")
    started_s = time.thread_time()
    assert PATTERN in routes(apache(tmp_path, "").hosts[0])
    assert time.thread_time() - started_s < 3
