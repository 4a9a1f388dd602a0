"""Parses the configuration of nginx. No I/O.

``nginx -T`` would only join the files, and it creates the log files that they name.
"""

import posixpath
import re
from collections.abc import Iterator
from itertools import pairwise

from msgspec.structs import replace

from engine.integrations.nginx.access import NginxAccess
from engine.integrations.nginx.routes import locations, servers_at, upstream_groups
from engine.observe.topology.proxy.directives import ConfigSource, Directive, require_depth
from engine.observe.topology.proxy.model import (
    AccessLog,
    Binding,
    Location,
    ProxyConfig,
    VirtualHost,
    binding_of,
    root_paths,
    tls_paths,
    with_names,
)

COMBINED = (
    '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent '
    '"$http_referer" "$http_user_agent"'
)
_QUOTED = r""""(?:[^"\\]|\\.)*+"?|'(?:[^'\\]|\\.)*+'?"""
_TOKEN = re.compile(rf"#[^\n]*|[;{{}}]|{_QUOTED}|(?:\$\{{|\\.|[^\s;{{])++", re.DOTALL)
_LUA_TOKEN = re.compile(rf"(?:--)?\[\[.*?(?:\]\]|\Z)|--[^\n]*|{_QUOTED}|[{{}}]", re.DOTALL)
_ESCAPE = re.compile(r"""\\(["'\\trn])""")
_CONTROLS = {"t": "\t", "r": "\r", "n": "\n"}


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the HTTP servers and the upstreams of the TCP servers.

    Raises:
        Malformed: The syntax is invalid.
    """
    root, base = Directive("", [], []), posixpath.dirname(source.main_files[0])
    for text in source.include(source.main_files[0]):
        _parse(text, root, source, 0)
    streams = ((it, upstream_groups(it)) for it in root.blocks("stream"))
    tcp_upstreams = (
        it
        for stream, groups in streams
        for server in stream.blocks("server")
        if any("udp" not in each for each in server.values("listen"))
        for it in servers_at(server.value("proxy_pass"), groups)
    )
    hosts = tuple(it for http in root.blocks("http")[:1] for it in _hosts(root, http, source))
    return ProxyConfig(
        hosts=hosts,
        tcp_upstreams=tuple(dict.fromkeys(tcp_upstreams)),
        tls_files=tls_paths(base, root.all_words(), (it for at in hosts for it in at.certificates)),
        document_roots=root_paths(source.directory or base, root.all_words("root")),
    )


def _hosts(root: Directive, http: Directive, source: ConfigSource) -> Iterator[VirtualHost]:
    formats = {"combined": COMBINED} | {
        name: "".join(it for it in parts if not it.startswith("escape="))
        for name, *parts in http.values("log_format")
    }
    servers = http.blocks("server")
    # One server's "ssl" or "proxy_protocol" applies to all servers on that address.
    bindings = [it for each in servers for it in _bindings(each)]
    secure = {(it.host, it.port) for it in bindings if it.is_tls}
    proxied = {(it.host, it.port) for it in bindings if it.has_proxy_protocol}
    access_logs, certificates = http.values("access_log"), http.values("ssl_certificate")
    error_logs = http.values("error_log") or root.values("error_log")
    groups, directory = upstream_groups(http), http.value("root")
    error_pages = http.values("error_page")
    http2 = {(it.host, it.port) for it in bindings if it.is_http2_only} - secure
    access, verification = NginxAccess().enter(http), http.value("ssl_verify_client")
    # Without a server, the logs are still declared.
    for server in servers or [Directive("server", [], [])]:
        names = [it.removeprefix(".") for it in server.words("server_name")]
        names += (f"*{it}" for it in server.words("server_name") if it.startswith("."))
        verifies = (server.value("ssl_verify_client") or verification) == "on" or any(
            "$ssl_client_" in "".join(it.arguments) and it.blocks("return")
            for it in server.blocks("if")
        )
        addresses = dict.fromkeys((it.host, it.port) for it in _bindings(server) if servers)
        served = server.values("ssl_certificate") or (
            [] if secure.isdisjoint(addresses) else certificates
        )
        host = VirtualHost(
            bindings=tuple(
                Binding(*it, it in secure, it in proxied, verifies and it in secure, it in http2)
                for it in addresses
            ),
            access_logs=tuple(
                AccessLog(path, formats.get(options[0], "") if options else COMBINED)
                for path, *options in _logs(server, "access_log", access_logs)
                if path != "off"
            ),
            locations=tuple(
                _below(source.directory, it)
                for it in locations(server, groups, directory, error_pages, access)
            ),
            error_logs=_files(source.directory, _logs(server, "error_log", error_logs)),
            certificates=_files(posixpath.dirname(source.main_files[0]), served),
        )
        yield with_names(host, names)


def _below(prefix: str, location: Location) -> Location:
    """Resolve a relative ``root`` or ``alias`` against the prefix of nginx, if that is known."""
    directory = location.directory and posixpath.join(prefix, location.directory)
    return replace(location, directory=directory)


def _logs(server: Directive, name: str, inherited: list[list[str]]) -> list[list[str]]:
    inner = [it for each in server.descendants() for it in each.values(name)]
    return (server.values(name) or inherited) + inner


def _files(base: str, values: list[list[str]]) -> tuple[str, ...]:
    paths = (it[0] for it in values if not re.search(r"^stderr$|^/dev/|^\w+:|\$", it[0]))
    return tuple(dict.fromkeys(posixpath.join(base, it) for it in paths))


def _bindings(server: Directive) -> Iterator[Binding]:
    for address, *options in server.values("listen") or [["80"]]:
        found = binding_of(
            address, is_tls="ssl" in options, has_proxy_protocol="proxy_protocol" in options
        )
        if found and "quic" not in options:
            yield replace(found, is_http2_only="http2" in options)


def _parse(text: str, parent: Directive, source: ConfigSource, depth: int) -> None:
    """Add the directives in ``text``, and in the files that it includes, to ``parent``."""
    stack, base = [parent], posixpath.dirname(source.main_files[0])
    for words, end in _statements(text, source):
        require_depth(depth + len(stack))
        if end == "}" and not words and len(stack) > 1:
            stack.pop()
        elif end == "}" or not words:
            source.reject(f"a file has an unexpected {end!r}")
        elif words[0] != "include" or len(words) != 2:
            stack[-1].children.append(directive := Directive(words[0], words[1:], []))
            if end == "{":
                stack.append(directive)
        # A missing semicolon joins an include to its neighbour.
        if source.is_lenient or len(words) == 2:
            for pattern in (it for before, it in pairwise(words) if before == "include"):
                for included in source.include(posixpath.join(base, pattern)):
                    _parse(included, stack[-1], source, depth + len(stack))
    if len(stack) > 1:
        source.reject("a block is not closed")


def _statements(text: str, source: ConfigSource) -> Iterator[tuple[list[str], str]]:
    """Yield the words of each statement, and the character that ends it."""
    words, position = list[str](), 0
    while found := _TOKEN.search(text, position):
        token, position = found[0], found.end()
        if token == "{" and words and words[0].endswith("_by_lua_block"):  # noqa: S105
            words, position = [], _end_of_lua(text, position, source)
        elif token in (";", "{", "}"):
            yield words, token
            words = []
        elif not token.startswith("#"):
            word = token[1:-1] if token[0] in "\"'" else token
            words.append(_ESCAPE.sub(lambda it: _CONTROLS.get(it[1], it[1]), word))
    if words:
        source.reject("a file ends within a statement")


def _end_of_lua(text: str, start: int, source: ConfigSource) -> int:
    depth = 1
    for found in _LUA_TOKEN.finditer(text, start):
        depth += (found[0] == "{") - (found[0] == "}")
        if not depth:
            return found.end()
    source.reject("a block of Lua is not closed")
    return len(text)
