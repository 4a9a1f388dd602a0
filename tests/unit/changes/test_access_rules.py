"""Which edits of a configuration may be undone without approval."""

import os
import subprocess

import pytest

from engine.core.types import ChangeKind
from engine.observe.changes.access_rules import lifts_restriction
from engine.observe.changes.observer import Part, WriteAccess
from engine.observe.changes.read.files import FileContent, FileReader
from engine.observe.changes.read.host.writers import ServiceWriters
from engine.observe.changes.undo_risks import (
    ACCESS_RULE,
    DATA_LOCATION,
    SERVICE_DATA,
    granting_options,
    undo_risks,
)
from engine.observe.host.users import User

NGINX = "server {\n listen 80;\n location /ops { allow 10.0.0.0/8; deny all; }\n location / {\n %s\n }\n}"
APACHE = "<VirtualHost *:80>\n<Location />\n%s\n</Location>\n</VirtualHost>"
CADDY = "(staff) {\n @out not remote_ip 10.0.0.0/8\n abort @out\n}\nwiki.test {\n %s\n}"
HAPROXY = "frontend web\n bind :80\n %s\nbackend shut\n http-request deny\nbackend app\n"
TRAEFIK = (
    "http:\n middlewares:\n  staff:\n   ipAllowList:\n    sourceRange:\n    - 10.0.0.0/8\n"
    " routers:\n  wiki:\n   %s\n"
)
UNIT = "[Service]\nProtectSystem=full\n%s"


def part(text, access=WriteAccess.NONE):
    return Part(
        service="a", kind=ChangeKind.CONFIG, name="a", content=text.encode(), write_access=access
    )


@pytest.mark.parametrize(
    ("file", "before", "after"),
    [
        (NGINX, "", "deny all;"),
        (NGINX, "# deny all;", "deny all;"),
        (NGINX, "allow 10.1.0.0/16; deny all;", "allow 10.1.1.0/24; deny all;"),
        (NGINX, "allow all; deny 10.0.0.9;", "deny 10.0.0.9; allow all;"),
        (NGINX, "", 'auth_basic "Staff";'),
        (NGINX, "auth_request off;", ""),
        (NGINX, "", "if (-f /srv/closed) { return 503; }"),
        (
            NGINX,
            "set $shut 0; if ($shut) { return 503; }",
            "set $shut 1; if ($shut) { return 503; }",
        ),
        (NGINX, "", "try_files /maintenance.html $uri;"),
        (NGINX, "", "ssl_verify_client on;"),
        ("geo $bad {\n default 0;\n%s}", "", "192.0.2.7 1;"),
        (APACHE, "Require all granted", "Require ip 10.1"),
        (APACHE, "Require ip 10.1\nRequire ip 10.2", "Require ip 10.1"),
        (APACHE, "", "AuthType Basic"),
        (APACHE, "", "SSLVerifyClient require"),
        (APACHE, "", "RewriteRule ^ - [R=503,L]"),
        (APACHE, "", "RewriteRule ^/ops - [F]"),
        (CADDY, "", "import staff"),
        (CADDY, "", "forward_auth gate:9091"),
        (CADDY, "", 'respond "Back soon" 503'),
        (CADDY, "", "bind 127.0.0.1"),
        (HAPROXY, "", "http-request deny if !{ src 10.0.0.0/8 }"),
        (HAPROXY, "", "tcp-request connection reject"),
        (HAPROXY, "default_backend app", "default_backend shut"),
        (HAPROXY % "acl ops path %s\n http-request deny if ops", "/a", "/a /b"),
        (TRAEFIK, "", "middlewares:\n   - staff"),
        (TRAEFIK, "", "middlewares: [staff@file]"),
        ("ipAllowList:\n sourceRange:\n - 10.0.0.1\n%s", " - 10.0.0.2", ""),
        ("%s", "", "Labels.traefik.http.middlewares.a.ipallowlist.sourcerange: 10.0.0.1"),
        ("host all all %s", "0.0.0.0/0 md5", "10.0.0.0/8 md5"),
        ("local all all %s", "trust", "peer"),
        ("%s\nlocal all all trust", "", "local shop all md5"),
        ("listen_addresses = '%s'", "*", "localhost"),
        ("listen 80; listen %s;", "81", "127.0.0.1:81"),
        ("[mysqld]\n%s", "", "bind-address = 10.0.0.2"),
        ("HOST=%s", "0.0.0.0", "127.0.0.1"),
        (UNIT % "ExecStart=/bin/gunicorn -b %s app", ":8000", "127.0.0.1:8000"),
        (UNIT, "", "IPAddressDeny=any"),
        (UNIT, "", "User=shop"),
        (UNIT, "", 'Environment="MAINTENANCE_MODE=1"'),
        ("ALLOWED_HOSTS = [\n %s\n]", "'*',", "'wiki.test',"),
        ("[auth.anonymous]\nenabled = %s", "true", "false"),
        ('{"port":1,"auth":{"enabled":%s}}', "false", "true"),
        ("$CONFIG = array (\n 'maintenance' => %s,\n);", "false", "true"),
        ("REQUIRE_SIGNIN_VIEW = %s", "false", "true"),
    ],
)
def test_the_undo_of_a_restriction_needs_approval(file, before, after):
    assert ACCESS_RULE in undo_risks(part(file % after), part(file % before))


@pytest.mark.parametrize(
    ("file", "before", "after"),
    [
        (NGINX, "proxy_pass http://auth:81;", "proxy_pass http://auth:82;"),
        (NGINX, "proxy_pass http://login:81;", "proxy_pass http://login:82;"),
        (NGINX, "deny all;", "deny all"),
        (NGINX, "deny all;", ""),
        (NGINX, "", "# deny all;\nproxy_set_header X-Real-IP $remote_addr;"),
        (NGINX, "", "include missing.conf;"),
        (NGINX, "", "try_files $uri =404;"),
        (APACHE, "ProxyPass http://a:1/", "ProxyPass http://a:2/"),
        (CADDY, "reverse_proxy :3000", "reverse_proxy :3001"),
        (HAPROXY, "default_backend app", "default_backend ap"),
        (TRAEFIK, "service: wiki", "service: wik"),
        ("listen %s;", "80", "81"),
        ("listen = %s", "/run/a.sock", "/run/b.sock"),
        ("database:\n host: %s", "10.0.0.2", "localhost"),
        ("DB_HOST=%s", "10.0.0.2", "127.0.0.1"),
        ("AUTH_URL=%s", "http://a:1", "http://a:2"),
        ("maintenance_work_mem = %s", "1MB", "1TB"),
        ("local all all peer\n%s", "", "host all all 10.0.0.0/8 md5"),
        (UNIT % "ExecStart=/bin/gunicorn --bind 127.0.0.1:%s app", "8000", "8001"),
        (UNIT, "", "MemoryMax=10M"),
    ],
)
def test_an_ordinary_edit_lifts_no_restriction(file, before, after):
    # Without a file's name, each of these may name a data store.
    may_move_data = file is TRAEFIK or file.startswith(("database", "DB_", "AUTH_URL", "local"))
    expected = (DATA_LOCATION,) if may_move_data else ()
    assert undo_risks(part(file % after), part(file % before)) == expected


def test_a_new_file_with_a_restriction_is_not_deleted_without_approval():
    assert ACCESS_RULE in undo_risks(part("Deny from all"), None)


@pytest.mark.parametrize(
    ("uid", "path", "owner", "mode", "access"),
    [
        (70, "/srv/stock.toml", (70, 0), 0o644, WriteAccess.DATA),
        (70, "/etc/config.yml", (0, 70), 0o664, WriteAccess.DATA),
        (70, "/srv/stock.toml", (0, 70), 0o644, WriteAccess.NONE),
        (70, "/srv/wiki.conf", (70, 70), 0o600, WriteAccess.SETTINGS),
        (70, "/srv/stock.ini", (70, 70), 0o600, WriteAccess.DATA),
        (70, "/srv/.env", (70, 70), 0o600, WriteAccess.SETTINGS),
        (0, "/srv/stock.toml", (0, 0), 0o644, WriteAccess.DATA),
        (0, "/srv/config.toml", (0, 0), 0o644, WriteAccess.SETTINGS),
    ],
)
def test_write_access_follows_the_permissions(uid, path, owner, mode, access):
    ids = {"uid": owner[0], "gid": owner[1]}
    file = FileContent(real_path=path, data=b"", is_complete=True, mode=mode, changed_ms=0, **ids)
    assert ServiceWriters((), User(uid, uid)).access(path, file, WriteAccess.NONE) is access


def test_a_file_that_is_open_for_writing_is_data_whatever_its_name(tmp_path):
    path = os.fspath(tmp_path / "settings.py")
    with (
        (tmp_path / "settings.py").open("w") as file,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=file) as service,
    ):
        access = ServiceWriters([service.pid]).access(
            path, FileReader().read(path), WriteAccess.NONE
        )
    assert access is WriteAccess.DATA


@pytest.mark.parametrize(
    ("access", "text", "risks"),
    [
        (WriteAccess.DATA, "a: 2", (SERVICE_DATA,)),
        (WriteAccess.SETTINGS, "a: 2\nb: 1", ()),
        (WriteAccess.SETTINGS, "a: 1\nb: 1\nc: 1\nd: 1", (SERVICE_DATA,)),
        (WriteAccess.NONE, "a: 1\nb: 1\nc: 1\nd: 1", ()),
    ],
)
def test_an_undo_that_may_lose_data_needs_approval(access, text, risks):
    assert undo_risks(part(text, access), part("a: 1")) == risks


@pytest.mark.parametrize(
    "form",
    [
        b"location %b { if ($is_guest) { return 403; } }",
        b"location %b { limit_except GET { deny all; } }",
        b"<Location %b>\n<IfModule a>\n<RequireAll>\nRequire local\n</RequireAll>\n</IfModule>\n</Location>",
    ],
)
def test_a_nested_rule_belongs_to_the_path_around_it(form):
    assert lifts_restriction(form % b"/staff", form % b"/staff/pay")
    assert not lifts_restriction(b"location /unclosed {\n" + form % b"/staff", form % b"/staff")


@pytest.mark.parametrize(
    ("site", "rule"),
    [
        (b"server { server_name %b; location /ops { %b } }\n", b"deny all;"),
        (
            b"<VirtualHost *:80>\nServerName %b\n<Location />\n%b\n</Location>\n</VirtualHost>\n",
            b"Require local",
        ),
        (b"%b {\nhandle /ops {\n%b\n}\n}\n", b"abort"),
    ],
)
def test_a_rule_belongs_to_its_virtual_host(site, rule):
    saved = site % (b"a.test", rule) + site % (b"b.test", b"")
    assert lifts_restriction(site % (b"a.test", b"") + site % (b"b.test", rule), saved)
    assert lifts_restriction(site % (b"a.test", b"") + site % (b"c.test", rule), saved)
    assert not lifts_restriction(saved.replace(b"a.test", b"typo.test"), saved)
    assert not lifts_restriction(site % (b"new.test", b"") + saved, saved)


@pytest.mark.parametrize(
    ("line", "is_rule"),
    [
        (b"192.0.2.0/24 1;", True),
        (b"2001:db8::/32 banned; # a", True),
        (b"192.0.2.7", True),
        (b"# 192.0.2.7 1;", False),
        (b"10.0.0.5 db", False),
        (b"server 10.0.0.5;", False),
    ],
)
def test_a_line_in_a_bare_list_of_clients_is_a_rule(line, is_rule):
    saved = b"198.51.100.1 1;\n"
    assert lifts_restriction(saved + line, saved) is is_rule


@pytest.mark.parametrize("option", ["-u 1000", "-g1000", "--uid=1000", "--user 0"])
def test_a_numeric_user_in_a_command_grants_rights(option):
    assert granting_options(["gunicorn", option, "--workers 4"]) == [option]
