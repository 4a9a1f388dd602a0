"""Each real proxy passes a request to the upstream that the model of its configuration names."""

import http.client
import os
import socket
import subprocess
import threading
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from engine.observe.topology.proxy.read import config_of_processes
from engine.observe.topology.routing import route_for
from tests.programs import require
from tests.unit.topology.test_real_proxies import MODULES, NGINX, wait_until

APACHE_MODULES = ("mpm_prefork", "authz_core", "alias", "rewrite", "proxy", "proxy_http", "proxy_balancer", "slotmem_shm", "lbmethod_byrequests")  # fmt: skip
CADDYFILE = """{\nadmin off\nauto_https off\n}
(site) {\nbind 127.0.0.1\nlog {\noutput file DIR/{args.0}.log\n}\n}
import sites/*"""
CADDY_SITES = """http://a.test:PORT {\nimport site a\nreverse_proxy FIRST
    handle_path /api/* {\nreverse_proxy {\nto {$UNSET:SECOND}\n}\n}\n}
    http://b.test:PORT,\nhttp://c.test:PORT {\nimport site b\nreverse_proxy SECOND # }
    @old host c.test\nredir @old https://c.test{uri}\n}"""
SERVERS = {
    "nginx -e stderr -c DIR/main": (
        NGINX,
        """upstream app { server FIRST; }
        server { listen 127.0.0.1:PORT; server_name a.test; root DIR; set $api SECOND;
            location / { try_files $uri @app; } location @app { proxy_pass http://app; }
            location /api/ { proxy_pass http://$api; } }
        server { listen 127.0.0.1:PORT; server_name b.test; location / { proxy_pass http://SECOND; } }
        server { listen 127.0.0.1:PORT; server_name c.test; return 301 https://$host; }""",
    ),
    "nginx -c DIR/main -e stderr": (
        NGINX,
        """server { listen 127.0.0.1:PORT; server_name a.test; root DIR; error_page 404 = @app;
            location /api/ { error_page 418 = @api; return 418; }
            location @app { proxy_pass http://FIRST; } location @api { proxy_pass http://SECOND; } }
        server { listen 127.0.0.1:PORT; server_name b.test; error_page 550 = @app; return 550;
            location @app { proxy_pass http://SECOND; } }
        server { listen 127.0.0.1:PORT; server_name c.test; return 301 https://$host; }""",
    ),
    "apache2 -X -f DIR/main": (
        "".join(f"LoadModule {it}_module {MODULES}/mod_{it}.so\n" for it in APACHE_MODULES)
        + """ServerName localhost\nListen 127.0.0.1:PORT\nPidFile DIR/pid\nErrorLog DIR/errors
        DefaultRuntimeDir DIR\nProxyPass /api/ http://SECOND/\nInclude DIR/sites""",
        """<VirtualHost *:PORT>\nServerName a.test\nProxyPass / balancer://app/
        <Proxy balancer://app>\nBalancerMember http://FIRST\n</Proxy>\n</VirtualHost>
        <VirtualHost *:PORT>\nServerName b.test\nRewriteEngine on
        RewriteRule ^/(.*)$ http://SECOND/$1 [P]\n</VirtualHost>
        <VirtualHost *:PORT>\nServerName c.test\nRedirect permanent / https://c.test/\n</VirtualHost>""",
    ),
    "caddy run --config main --adapter caddyfile": (CADDYFILE, CADDY_SITES),
    "caddy run --config main.json": (CADDYFILE, CADDY_SITES),
    "haproxy -f main -f sites/site": (
        """global\nmaxconn 20\ndefaults\nmode http\nfrontend web\nbind 127.0.0.1:PORT
        acl a hdr(host) -i a.test\nredirect scheme https if { hdr(host) c.test } !{ ssl_fc }
        use_backend two if a { path_beg /api/ } || { req.hdr(host) -m str b.test }
        use_backend one if a""",
        'backend one\nserver s FIRST\nbackend two\nserver s "${UNSET-SECOND}" # comment',
    ),
    "traefik --global.checkNewVersion=false --entryPoints.Web.address=127.0.0.1:PORT "
    "--providers.file.filename=DIR/main.yml": (
        """http:
          routers:
            a: {rule: Host(`a.test`), service: Both}
            b: {rule: (Host(`a.test`) && PathPrefix(`/api/`)) || Host(`b.test`), service: two}
            c: {rule: Host(`c.test`), service: one, middlewares: [secure@file]}
          middlewares: {secure: {redirectScheme: {scheme: https}}}
          services:
            Both: {weighted: {services: [{name: one, weight: 1}]}}
            one: {loadBalancer: {servers: [url: "http://FIRST"]}}
            two: {loadBalancer: {servers: [url: "http://SECOND"]}}""",
        "",
    ),
}


class OwnAddress(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"127.0.0.1:{self.server.server_port}".encode())


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


def observed(port, name, path):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.request("GET", path, headers={"Host": name})
        with client.getresponse() as response:
            return "redirect" if response.getheader("Location") else response.read().decode()


def predicted(config, port, name, path):
    [host] = (it for it in config.hosts if name in it.names)
    assert [(it.port, it.is_tls) for it in host.bindings] == [(port, False)]
    found = route_for(host.locations, path)
    return " ".join(map(str, found.upstreams)) or found.kind


@pytest.fixture
def values(tmp_path):
    with (
        serving(ThreadingHTTPServer(("127.0.0.1", 0), OwnAddress)) as first,
        serving(ThreadingHTTPServer(("127.0.0.1", 0), OwnAddress)) as second,
    ):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        yield {
            "PORT": port,
            "FIRST": f"127.0.0.1:{first.server_port}",
            "SECOND": f"127.0.0.1:{second.server_port}",
            "DIR": tmp_path,
        }


@contextmanager
def running(texts, tmp_path, values):
    """Start a proxy from its command, its main file and its file of sites."""
    for key, value in values.items():
        texts = [it.replace(key, str(value)) for it in texts]
    words = texts[0].split()
    require(words[0])
    (tmp_path / "sites").mkdir()
    for name, text in (("main", texts[1]), ("main.yml", texts[1]), ("sites/site", texts[2])):
        (tmp_path / name).write_text(text + "\n")
    options = {"cwd": tmp_path, "env": {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}}
    if "main.json" in words:
        adapt = ["caddy", "adapt", "--config", "main", "--adapter", "caddyfile"]
        (tmp_path / "main.json").write_bytes(subprocess.check_output(adapt, **options))
    with subprocess.Popen(words, start_new_session=True, **options) as server:
        try:
            yield server
        finally:
            server.kill()


@pytest.mark.parametrize("command", SERVERS, ids=lambda it: it.split()[0])
def test_the_model_predicts_where_a_request_goes(command, tmp_path, values):
    port = values["PORT"]
    with running((command, *SERVERS[command]), tmp_path, values) as server:
        wait_until(lambda: server.poll() is not None or observed(port, "c.test", "/") == "redirect")
        config = config_of_processes([server.pid])
        requests = [(port, f"{name}.test", path) for name in "abc" for path in ("/x", "/api/x")]
        assert [predicted(config, *it) for it in requests] == [observed(*it) for it in requests]
        assert not config.problems
        assert "caddy" not in command or all(it.access_logs for it in config.hosts)
