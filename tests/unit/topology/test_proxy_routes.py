"""What serves each path of a site, and when a configuration is read again."""

import json
from http.server import BaseHTTPRequestHandler
from socketserver import UnixStreamServer

import pytest

from engine.observe.topology.proxy.model import Address, Binding
from tests.replayed import record, replay
from tests.unit.topology.test_proxy_config import MAIN, read
from tests.unit.topology.test_real_routes import serving


def routes(host):
    return {
        it.path: " ".join(map(str, it.upstreams)) or it.directory or it.kind
        for it in host.locations
    }


def test_nginx_resolves_groups_variables_and_fallbacks(tmp_path):
    text = r"""error_log /errors warn;
    stream { upstream db { server db:5432; } server { listen 5432; proxy_pass db; } }
    http { root /www; ssl_certificate all.pem;
      upstream App { server unix:/run/a.sock; server [::1]:81 backup; server b:1 down; }
      server { listen 443 ssl proxy_protocol; set $name api; set $port 82;
        location / { try_files $uri @app; }
        location @app { proxy_pass http://app; }
        location @unused { proxy_pass http://old; }
        location ^~ /api { proxy_pass http://$name:${port}$request_uri; }
        location /any { proxy_pass http://$http_target; }
        location /s { proxy_pass http://unix:/run/s.sock:/x; }
        location /img { alias /images; }
        location /blog { try_files $uri /blog/index.php?$args;
          location ~ \.php$ { fastcgi_pass 127.0.0.1:9000; } } }
      server { if ($host = a.test) { return 301 https://$host; } return 404; error_log /own; }
      server { rewrite ^/old$ /new permanent; } }"""
    found = read(tmp_path, {MAIN: text})
    site, redirect, static = found.hosts
    assert routes(site) == {
        "/": "unix:/run/a.sock [::1]:81", "/api": "api:82", "/any": "upstream", "/img": "/images",
        "/s": "unix:/run/s.sock", "/blog/": "127.0.0.1:9000",
    }  # fmt: skip
    assert site.bindings == (Binding("", 443, is_tls=True, has_proxy_protocol=True),)
    assert (site.certificates, site.error_logs) == (("/etc/nginx/all.pem",), ("/errors",))
    assert (redirect.certificates, redirect.error_logs) == ((), ("/own",))
    assert (routes(redirect), routes(static)) == ({"/": "redirect"}, {"/": "/www"})
    assert found.tcp_upstreams == (Address("db", 5432),)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("location / { try_files $uri =404; error_page 403 404 = @app; }", {"/": "app:81"}),
        ("error_page 500 502 503 @app;", {"/": "/www"}),
        ("error_page 502 = @app; location / { proxy_pass http://b; }", {"/": "b:80"}),
        ("error_page 404 @app;", {"/": "/www", "@app": "app:81"}),
        ("error_page 404 = @app; location / { error_page 500 /e; }", {"/": "/www", "@app": "app:81"}),
        ("error_page 418 = @app; location / { return 418 tea; }", {"/": "response", "@app": "app:81"}),
        ("error_page 550 = @app; if ($arg_a) { return 550; }", {"/": "/www", "@app": "app:81"}),
    ],
)  # fmt: skip
def test_an_nginx_error_page_is_a_route_only_if_it_takes_over_requests(tmp_path, text, expected):
    text = f"http {{ server {{ root /www; {text} location @app {{ uwsgi_pass app:81; }} }} }}"
    assert routes(read(tmp_path, {MAIN: text}).hosts[0]) == expected


def test_apache_hosts_inherit_the_global_rules_that_they_do_not_hide(tmp_path):
    text = """LoadModule proxy_fcgi_module x.so\nListen 80\nErrorLog ${LOGS}/errors
    <IfModule !mod_php8.c>\n<IfModule mod_proxy_fcgi.c>\n<FilesMatch php$>
      SetHandler "proxy:unix:/run/php.sock|fcgi://localhost"
    </FilesMatch>\n</IfModule>\n</IfModule>
    <IfDefine CGI>\nInclude absent\nScriptAlias /cgi /cgi\n</IfDefine>
    Alias /wiki /usr/share/wiki
    <Proxy balancer://all>\nBalancerMember ajp://a\nBalancerMember http://b:81\n</Proxy>
    <VirtualHost *>\nDocumentRoot /www
      <Location /app>\nProxyPass unix:/run/a.sock|uwsgi://localhost/\n</Location>
    </VirtualHost>
    <VirtualHost *:80>\nDocumentRoot /www\nProxyPass /static !\nProxyPass / balancer://all/
      RewriteEngine on\nRewriteRule ^/ws/(.*) ws://c:82/$1 [P,L]
    </VirtualHost>
    <VirtualHost *:80>\nServerName a.test\nRewriteEngine on\nRewriteCond %{SERVER_NAME} =a.test
      RewriteRule ^ https://%{SERVER_NAME}%{REQUEST_URI} [END,NE,R=permanent]
    </VirtualHost>"""
    found = read(tmp_path, {"etc/apache2/apache2.conf": text}, "apache2")
    assert list(map(routes, found.hosts)) == [
        {
            "/": "/www",
            "/wiki": "/usr/share/wiki",
            "/app": "unix:/run/a.sock",
            "~ php$": "unix:/run/php.sock",
        },
        {"/": "a:8009 b:81", "/static": "/www", "/ws/": "c:82"},
        {"/": "redirect"},
    ]
    assert {(it.bindings, it.error_logs) for it in found.hosts} == {
        ((Binding("", 80),), ("/logs/errors",))
    }
    assert not found.problems


def test_a_configuration_is_parsed_again_only_after_a_change(tmp_path, monkeypatch):
    read(tmp_path, {MAIN: "http { include /sites/*; }"})
    for name, port, ports in (("a", 81, [81]), ("b", 82, [81, 82]), ("a", 83, [83, 82])):
        found = read(tmp_path, {f"sites/{name}": f"server {{ listen {port}; }}"})
        assert [it.bindings[0].port for it in found.hosts] == ports
    monkeypatch.setattr("engine.observe.topology.proxy.files.CLOCK_TICK_NS", -1)
    assert read(tmp_path, {}) is found
    (tmp_path / "sites/a").unlink()
    assert len(read(tmp_path, {}).hosts) == 1


def test_caddy_adds_https_with_its_stored_certificate_and_a_redirect(tmp_path):
    stored = "/var/lib/caddy/.local/share/caddy/certificates/acme/a.test/a.test.crt"
    text = "a.test\nroot * /www\nfile_server\nphp_fastcgi unix//run/php.sock"
    secure, plain = read(tmp_path, {"Caddyfile": text, stored[1:]: ""}, "caddy").hosts
    assert (secure.bindings, secure.certificates) == ((Binding("", 443, is_tls=True),), (stored,))
    assert (routes(secure), routes(plain)) == ({"/": "unix:/run/php.sock"}, {"/": "redirect"})


def test_haproxy_has_maps_tcp_servers_and_redirects_only_without_tls(tmp_path):
    text = """listen db\nbind :5432\nserver a db:5433\ndefaults\nmode http
    frontend web\nbind :80\nbind :::443 ssl crt /a.pem accept-proxy
    http-request redirect scheme https unless { ssl_fc }
    use_backend %[req.hdr(host),lower,map(/hosts)]\nbackend app\nserver a unix@/run/a.sock"""
    found = read(tmp_path, {"etc/haproxy/haproxy.cfg": text, "hosts": "a.test app"}, "haproxy")
    assert [(it.bindings, routes(it)) for it in found.hosts if it.names == ("a.test",)] == [
        ((Binding("", 80),), {"/": "redirect"}),
        ((Binding("", 443, is_tls=True, has_proxy_protocol=True),), {"/": "unix:/run/a.sock"}),
    ]
    assert found.tcp_upstreams == (Address("db", 5433),)


def test_a_labelled_container_is_an_upstream_also_while_it_is_stopped(tmp_path, monkeypatch):
    rule = "traefik.http.routers.a.rule"
    shop = {
        "Id": "1", "Names": ["/shop"], "State": "running", "Ports": [{"PrivatePort": 81}],
        "Labels": {"traefik.enable": "true", rule: "Host(`a.test`) || Host(`www.a.test`)"},
        "NetworkSettings": {"Networks": {"db": {"IPAddress": "10.0.0.2"}, "web": {"IPAddress": "10.1.0.2"}}},
    }  # fmt: skip
    listed = [
        shop,
        shop
        | {
            "Id": "2",
            "Names": ["/b"],
            "Labels": {rule: "Host(`b.test`)", "traefik.enable": "false"},
        },
    ]

    def response(path):
        for it in (it for it in listed if path == f"/containers/{it['Id']}/json"):
            state = {"Status": it["State"], "Running": it["State"] == "running"}
            config = {"ExposedPorts": {"81/tcp": {}}, "Labels": it["Labels"]}
            return it | {"Name": it["Names"][0], "Image": "", "State": state, "Config": config}
        return listed if path == "/containers/json?all=1" else {}

    class Docker(BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(response(self.path)).encode())

    text = "providers: {docker: {endpoint: 'unix:///docker.sock', network: web, exposedByDefault: false}}"
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("engine.observe.topology.proxy.containers.TIMEOUT_S", 60)
    with serving(UnixStreamServer("docker.sock", Docker)):
        [host] = read(tmp_path, {"traefik.yml": text}, "traefik").hosts
        assert (host.names, routes(host)) == (("a.test", "www.a.test"), {"/": "10.1.0.2:81"})
        shop.update(State="exited", Ports=None)
        assert routes(read(tmp_path, {}, "traefik").hosts[0]) == {"/": "shop:81"}
        stopped, recording = record(lambda: read(tmp_path, {}, "traefik"))
    assert replay(recording, lambda: read(tmp_path, {}, "traefik")) == (stopped, [])
    assert "labels of the containers" in read(tmp_path, {}, "traefik").problems[0]


@pytest.mark.parametrize(
    ("program", "text", "problem"),
    [
        ("caddy", "a.test {", "not closed"),
        ("caddy", "(a) {\nimport a\n}\nimport a", "nested"),
        ("caddy", '{"apps": ', "syntax"),
        ("traefik", "providers: {consul: {}}", "consul"),
        (
            "traefik",
            "a: &a0 x\n" + "".join(f"a{it}: &a{it + 1} [*a{it}, *a{it}]\n" for it in range(25)),
            "expands",
        ),
    ],
)
def test_what_is_not_understood_is_a_problem(tmp_path, program, text, problem):
    [found] = read(tmp_path, {"Caddyfile": text, "traefik.yml": text}, program).problems
    assert problem in found
