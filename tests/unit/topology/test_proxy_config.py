"""The configuration of nginx and Apache, as people lay it out."""

import os

import pytest

from engine.integrations.nginx.configuration import COMBINED
from engine.observe.topology.proxy.model import AccessLog, Binding
from engine.observe.topology.proxy.read import read_config

MAIN = "etc/nginx/nginx.conf"


def read(root, files, program="nginx"):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return read_config(program, [program], "/", {"LOGS": "/logs"}, root)


def test_nginx_servers_inherit_logs_and_links_stay_in_the_container(tmp_path):
    (tmp_path / "etc/nginx/enabled").mkdir(parents=True)
    (tmp_path / "etc/nginx/enabled/a").symlink_to("/../sites/a")
    main = """\ufeff# server { server_name old.test; }\r
        stream { server { listen 5432; } }
        http {
            log_format short escape=json '$status;'\r\n "\\t${host}#";
            access_log /all.log short buffer=4k;
            init_by_lua_block { t = { "}" } -- it's }
            }
            include enabled/*; include absent/*.conf;
            server { listen 443; server_name b.test; access_log off; location / { access_log b.log; } }
        }"""
    site = "server { listen 443 ssl; listen [::1]:81; server_name A.test *.a.test ~^x _; }"
    found = read(tmp_path, {MAIN: main, "sites/a": site})
    assert [(it.names, it.bindings, it.access_logs) for it in found.hosts] == [
        (
            ("a.test",),
            (Binding("", 443, is_tls=True), Binding("::1", 81)),
            (AccessLog("/all.log", "$status;\t${host}#"),),
        ),
        (("b.test",), (Binding("", 443, is_tls=True),), (AccessLog("b.log", COMBINED),)),
    ]
    assert (found.files, found.problems) == ((f"/{MAIN}", "/etc/nginx/enabled/a"), ())


def test_a_relative_nginx_root_starts_at_the_prefix(tmp_path):
    (tmp_path / "srv/site").mkdir(parents=True)
    (tmp_path / "srv/site/n.conf").write_text(
        """http { server { listen 80; root www;
            location ~ [.]php$ { fastcgi_pass 127.0.0.1:9000; }
            location /files/ { alias /data/; }
            location /api/ { proxy_pass http://127.0.0.1:8000; }
        } }"""
    )
    words = ["nginx", "-p", "/srv/site", "-c", "n.conf"]
    [host] = read_config("nginx", words, "/", {}, tmp_path).hosts
    assert {it.path: it.directory for it in host.locations} == {
        "/": "/srv/site/www",
        "~ [.]php$": "/srv/site/www",
        "/files/": "/data/",
        "/api/": "",
    }


def test_apache_hosts_have_variables_conditions_and_continued_lines(tmp_path):
    site = """<IfModule ssl_module>
        <VirtualHost _default_:443>
            servername https://a.test:443
            ServerAlias \\\n www.a.test
            SSLEngine On
            CustomLog ${LOGS}/a.log short
        </VirtualHost>
        </IfModule>"""
    main = 'LogFormat "\\"%r\\" %>s %{ms}T" short\nInclude sites/'
    files = {"etc/apache2/apache2.conf": main, "etc/apache2/sites/a": site}
    [host] = read(tmp_path, files, "apache2").hosts
    assert (host.names, host.bindings) == (
        ("a.test", "www.a.test"),
        (Binding("", 443, is_tls=True),),
    )
    assert host.access_logs == (AccessLog("/logs/a.log", '"${request}" ${status} ${duration_ms}'),)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("http {", "not closed"),
        ("}", "unexpected"),
        ('user "a;', "ends within"),
        ("include nginx.conf;", "nested"),
        ("include /pipe;", "not a regular file"),
        ("include /absent;", "No such file"),
        pytest.param("#" * (5 << 20), "larger than 4 MiB", id="large"),
    ],
)
def test_what_cannot_be_read_is_one_problem(tmp_path, text, problem):
    os.mkfifo(tmp_path / "pipe")
    [found] = read(tmp_path, {MAIN: text}).problems
    assert problem in found
