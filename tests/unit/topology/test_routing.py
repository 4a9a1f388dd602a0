"""Which route serves a path, and what the configuration states about that route."""

import random
import re

import pytest

from engine.observe.topology.patterns import search_pattern
from engine.observe.topology.proxy.model import MAX_LOCATIONS
from engine.observe.topology.routing import route_for
from tests.unit.topology.test_builder import build, proxy
from tests.unit.topology.test_proxy_config import MAIN, read

FILES = {
    "nginx": MAIN, "apache2": "etc/apache2/apache2.conf", "caddy": "Caddyfile",
    "haproxy": "etc/haproxy/haproxy.cfg", "envoy": "etc/envoy/envoy.yaml",
}  # fmt: skip
ENVOY = """static_resources:
  clusters:
  - {name: c, health_checks: [http_health_check: {path: /ready}], transport_socket: {name: tls},
     load_assignment: {socket_address: {address: b, port_value: 81}}}
  listeners:
  - address: {socket_address: {address: 0.0.0.0, port_value: 443}}
    filter_chains:
    - transport_socket: {typed_config: {require_client_certificate: true}}
      filters:
      - typed_config:
          http_filters: [name: envoy.filters.http.cache]
          route_config:
            virtual_hosts:
            - domains: [wiki]
              routes:
              - match: {safe_regex: {regex: /staff/.*}}
                route: {cluster: c}
                typed_per_filter_config:
                  envoy.filters.http.rbac: {rbac: {rules: {policies: {a: {principals: [remote_ip: {}]}}}}}
              - {match: {prefix: /}, route: {cluster: c}}"""


def site_of(tmp_path, text, program="nginx"):
    text = f"http {{ server {{ server_name wiki; {text} }} }}" if program == "nginx" else text
    [site] = build(proxy(*read(tmp_path, {FILES[program]: text}, program).hosts)).system_map.sites
    return site


def expression(rng, depth=0):
    def term():
        if depth < 2 and rng.random() < 0.3:
            return f"({rng.choice(['', '?:', '?!', '?='])}{expression(rng, depth + 1)})"
        return rng.choice(["a", "b", "/", ".", "[^/]", r"\w", "[a-b]"])

    repeats = ["", "", "*", "+", "?", "{2}", "{1,2}", "+?", "$", "|", "|^"]
    return "".join(term() + rng.choice(repeats) for _ in range(rng.randint(1, 3)))


def test_the_bounded_search_agrees_with_python():
    rng = random.Random(1)
    for _ in range(2_000):
        pattern, text = f"^(?:{expression(rng)})$", "".join(rng.choices("ab/", k=rng.randint(0, 5)))
        assert search_pattern(pattern, text) is bool(re.search(pattern, text)), (pattern, text)


@pytest.mark.parametrize(
    ("pattern", "result"),
    [("^(a+)+$", False), (r"(a)\1", None), ("(a", None), ("((a?){9999}){9999}", None), ("(" * 999, None)],
)  # fmt: skip
def test_a_hard_pattern_ends_with_a_result_or_as_unknown(pattern, result):
    assert search_pattern(pattern, "a" * 60 + "!") is result


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/a.png", "= /a.png"), ("/b.PNG?c", r"~* \.png$"), ("/raw/b.png", "/raw/"), ("/b", "~ ^/b"),
        ("/x/..//%72aw/", "/raw/"), ("/raw/c.txt", "~ txt$ in /raw/"), ("/c.txt", "/"), ("/in", "internal /in"),
    ],
)  # fmt: skip
def test_routes_have_the_precedence_of_nginx(tmp_path, path, expected):
    text = r"""location = /a.png {} location ~* \.png$ {} location ~ ^/b { proxy_pass http://b; }
        location ^~ /raw/ { location ~ txt$ {} } location /in { internal; }"""
    assert route_for(site_of(tmp_path, text).routes, path).path == expected


@pytest.mark.parametrize("count", [50, MAX_LOCATIONS + 1])
def test_no_limit_opens_a_restricted_path(tmp_path, count):
    text = "".join(f"location /p{it} {{ proxy_pass http://b; }}" for it in range(count))
    routes = site_of(tmp_path, text + "location /z { allow ::1; deny all; }").routes
    assert [route_for(routes, it).is_restricted for it in ("/", "/z")] == [False, True]


def test_apache_restricts_the_paths_of_a_directory(tmp_path):
    text = """Listen 80\n<Directory />\nRequire all denied\n</Directory>\nDocumentRoot /www
        AddHandler proxy:fcgi://b:9000 .php\n<Directory /www/tools>\nRequire local\n</Directory>
        <Files job.php>\nRequire ip 10.0.0.0/8\n</Files>
        <Directory /www/up>\n<Files *>\nRequire local\n</Files>\n</Directory>"""
    routes = site_of(tmp_path, text, "apache2").routes
    paths = ("/", "/a.php", "/tools/a.php", "/b/job.php", "/up/a")
    assert [route_for(routes, it).is_restricted for it in paths] == [False, False, True, True, True]


@pytest.mark.parametrize(
    ("program", "text"),
    [
        ("nginx", """listen 443 ssl; ssl_verify_client on; proxy_cache a; location /staff { internal; }
            location / { proxy_pass https://b; health_check uri=/ready; }"""),
        ("apache2", """Listen 443\nServerName wiki\nSSLEngine on\nSSLVerifyClient require\nCacheEnable disk /
            <Proxy balancer://a>\nBalancerMember https://b hcmethod=GET hcuri=/ready\n</Proxy>
            <Proxy http://c>\nRequire local\n</Proxy>\nProxyPass /staff http://c/\nProxyPass / balancer://a/"""),
        ("caddy", """wiki {\ntls {\nclient_auth {\nmode require\n}\n}\ncache\nrespond /staff/* 403
            reverse_proxy https://b {\nhealth_uri /ready\n}\n}"""),
        ("haproxy", """defaults\nmode http\noption httpchk GET /ready\nfrontend a\nbind :443 ssl verify required
            use_backend b if { hdr(host) wiki }\nbackend b\nserver b b:81 ssl\nhttp-request cache-use c
            http-request allow if LOCALHOST\nhttp-request deny if { path_dir staff }"""),
        ("envoy", ENVOY),
    ],
    ids=FILES,
)  # fmt: skip
def test_a_site_has_the_same_facts_in_each_syntax(tmp_path, program, text):
    site = site_of(tmp_path, text, program)
    front = route_for(site.routes, "/")
    assert (site.name, site.needs_client_certificate) == ("wiki", True)
    assert (front.is_cached, front.protocol, front.health_path) == (True, "https", "/ready")
    assert (front.is_restricted, route_for(site.routes, "/staff/a").is_restricted) == (False, True)


@pytest.mark.parametrize(("listen", "expected"), [("80 http2", True), ("443 ssl http2", False)])
def test_only_cleartext_http2_excludes_older_clients(tmp_path, listen, expected):
    assert site_of(tmp_path, f"listen {listen};").is_http2_only is expected


def test_an_unsupported_pattern_that_denies_files_leaves_the_front_page_open(tmp_path):
    text = r"location / { proxy_pass http://b; } location ~ (?<!index)\.php$ { deny all; }"
    routes = site_of(tmp_path, text).routes
    assert [route_for(routes, it).is_restricted for it in ("/", "/job.php")] == [False, True]
