"""Each real proxy refuses an outside client exactly where the model of its configuration predicts."""

import http.client
import re
from contextlib import closing

import pytest

from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.read import config_of_processes
from engine.observe.topology.routing import route_for
from tests.unit.topology.test_real_proxies import MODULES, NGINX, wait_until
from tests.unit.topology.test_real_routes import CADDYFILE, running, values

__all__ = ["values"]
APACHE_MODULES = ("mpm_prefork", "authz_core", "authz_host", "authz_user", "authn_core", "auth_basic", "access_compat", "rewrite", "proxy", "proxy_http")  # fmt: skip
CADDY = """http://*.a.test:PORT {\nbind 127.0.0.1\nreverse_proxy FIRST
    @outside {\npath /staff/* *.job\nnot remote_ip 127.0.0.1\n}\nrespond @outside 403
    @banned remote_ip 192.0.2.9\nabort @banned
    handle /ops/* {\n@own remote_ip 127.0.0.1\nhandle @own {\nreverse_proxy SECOND\n}\nrespond 403\n}
    basicauth /login/* {\nu $2a$04$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n}
    handle /moved/* {\nrewrite * /other/\nreverse_proxy SECOND\n}\n}"""
SERVERS = {
    "nginx -e stderr -c DIR/main": (
        NGINX,
        r"""map $own $refused { default yes; 1 ""; } geo $own { 127.0.0.1 1; }
        geo $banned { default 0; 192.0.2.9 1; }
        server { listen 127.0.0.1:PORT; server_name *.a.test; deny 192.0.2.8;
          if ($banned) { return 403; } if ($remote_addr ~ "^192\.0") { return 403; }
          location / { proxy_pass http://FIRST; }
          location /staff/ { allow 127.0.0.1; deny all; location /staff/x { proxy_pass http://FIRST; } }
          location /ops/ { if ($refused = yes) { return 403; } proxy_pass http://SECOND; }
          location ~ \.job$ { set $ok 0; if ($remote_addr = 127.0.0.1) { set $ok 1; } if ($ok != 1) { return 403; } }
          location /login/ { auth_basic a; auth_basic_user_file /dev/null; proxy_pass http://FIRST; }
          location /moved/ { proxy_pass http://SECOND/other/; } }""",
    ),
    "apache2 -X -f DIR/main": (
        "".join(f"LoadModule {it}_module {MODULES}/mod_{it}.so\n" for it in APACHE_MODULES)
        + """ServerName localhost\nListen 127.0.0.1:PORT\nPidFile DIR/pid\nErrorLog DIR/errors
        DefaultRuntimeDir DIR\n<Directory />\nRequire all denied\n</Directory>
        <Location />\n<RequireAll>\nRequire all granted\nRequire not ip 192.0.2.9\n</RequireAll>\n</Location>
        <Location /staff>\nRequire ip 127.0.0.1\n</Location>\nInclude DIR/sites""",
        """<VirtualHost *:PORT>\nServerAlias *.a.test
        ProxyPass /moved/ http://SECOND/other/\nProxyPass / http://FIRST/
        <LocationMatch job$>\nOrder deny,allow\nDeny from all\nAllow from 127.0.0.1\n</LocationMatch>
        RewriteEngine on\nRewriteCond %{REMOTE_ADDR} !=127.0.0.1\nRewriteRule ^/ops/ - [F]
        <Location /login>\nAuthType Basic\nAuthName a\nRequire valid-user\n</Location>\n</VirtualHost>""",
    ),
    "caddy run --config main --adapter caddyfile": (CADDYFILE, CADDY),
    "caddy run --config main.json": (CADDYFILE, CADDY),
    "haproxy -f main -f sites/site": (
        """global\nmaxconn 20\ndefaults\nmode http\nfrontend web\nbind 127.0.0.1:PORT
        acl own src 127.0.0.1\nacl private path_beg /staff/\nacl private path_end .job
        http-request deny if private !own\nhttp-request deny if { src 192.0.2.9 }
        http-request auth if { path_beg /login/ }\nuse_backend ops if { path_beg /ops/ }
        use_backend moved if { path_beg /moved/ }\nuse_backend one if { hdr_end(host) .a.test }""",
        """backend one\nserver s FIRST\nbackend moved\nhttp-request set-path /other/\nserver s SECOND
        backend ops\nhttp-request deny unless { src 127.0.0.1 }\nserver s SECOND""",
    ),
    "traefik --global.checkNewVersion=false --entryPoints.web.address=127.0.0.1:PORT "
    "--providers.file.filename=DIR/main.yml": (
        """http:
          routers:
            a: {rule: HostRegexp(`a.test$`), service: one, priority: 1}
            b: {rule: PathPrefix(`/staff/`) || PathRegexp(`job$`), service: one, middlewares: [own]}
            c: {rule: PathPrefix(`/ops/`), service: one, middlewares: [both]}
            d: {rule: PathPrefix(`/login/`), service: one, middlewares: [login]}
            e: {rule: PathPrefix(`/moved/`), service: one, middlewares: [moved]}
          middlewares:
            own: {ipAllowList: {sourceRange: [127.0.0.1]}}
            both: {chain: {middlewares: [own]}}
            login: {basicAuth: {users: ["u:x"]}}
            moved: {replacePath: {path: /other/}}
          services: {one: {loadBalancer: {servers: [url: "http://FIRST"]}}}""",
        "",
    ),
}
STATUSES = {
    "/": 200,
    "/moved/": 200,
    "/staff/x": 403,
    "/ops/x": 403,
    "/b/c.job": 403,
    "/login/": 401,
}


def status(port, path):
    with closing(http.client.HTTPConnection("127.0.0.1", port, 60, ("127.0.0.2", 0))) as client:
        client.request("GET", path, headers={"Host": "x.a.test"})
        with client.getresponse() as response:
            return response.status


@pytest.mark.parametrize("command", SERVERS, ids=lambda it: it.split()[0])
@pytest.mark.parametrize(
    ("admitted", "audience"), [("127.0.0.1", Audience.LOOPBACK), ("10.1.2.3", Audience.LISTED)]
)
def test_the_model_predicts_who_is_refused(command, admitted, audience, tmp_path, values):
    files = (re.sub(r"(?<!bind )127\.0\.0\.1(?!:)", admitted, it) for it in SERVERS[command])
    with running((command, *files), tmp_path, values) as server:
        wait_until(lambda: server.poll() is not None or status(values["PORT"], "/") == 200)
        assert {it: status(values["PORT"], it) for it in STATUSES} == STATUSES
        [host] = (it for it in config_of_processes([server.pid]).hosts if it.name_patterns)
    routes = {it: route_for(host.locations, it) for it in STATUSES}
    assert {
        path: 403 if it.is_restricted else 401 if it.needs_login else 200
        for path, it in routes.items()
    } == STATUSES
    assert (routes["/moved/"].protocol, routes["/moved/"].upstream_path) == ("http", "/other/")
    assert {it.audience for it in routes.values() if it.is_restricted} == {audience}
