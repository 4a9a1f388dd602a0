"""Derives the sites of Caddy from a Caddyfile or from its JSON. No I/O."""

import posixpath
import re
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.topology.proxy.caddyfile import Caddyfile
from engine.topology.proxy.directives import ConfigSource, Directive
from engine.topology.proxy.documents import parse_document
from engine.topology.proxy.host_rules import HostRule, hosts_of, most_specific_first
from engine.topology.proxy.model import (
    MAX_LOCATIONS,
    AccessLog,
    Binding,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    host_names,
    root_paths,
    tls_paths,
)

_HANDLERS = {
    "redir": RouteKind.REDIRECT, "handle": None, "handle_path": None, "route": None,
    "respond": RouteKind.RESPONSE, "abort": RouteKind.RESPONSE, "error": RouteKind.RESPONSE,
    "reverse_proxy": RouteKind.UPSTREAM, "php_fastcgi": RouteKind.UPSTREAM,
    "file_server": RouteKind.FILES,
}  # fmt: skip
"""In the order in which Caddy applies them."""
_SITE = re.compile(r"(?:(https?)://)?(\[[^\]]*\]|[^:/]*)(?::(\d{1,5}))?(?:/.*)?")


class _Match(NamedTuple):
    """The requests that reach a handler, and their root directory."""

    hosts: tuple[str, ...] = ()
    paths: tuple[str, ...] = ("/",)
    directory: str = ""

    def narrow(self, matcher: Directive) -> "_Match":
        own = [_path(it) for it in matcher.words("path")[:MAX_LOCATIONS]]
        paths = own if own and own != ["/"] else list(self.paths)
        if other := sorted({it.name for it in matcher.children} - {"host", "path", "{"}):
            paths = [f"if {other[0]} {it}" for it in paths]
        return _Match(tuple(matcher.words("host")) or self.hosts, tuple(paths), self.directory)

    def rules(self, kind: RouteKind, targets: Iterable[str], directory: str) -> list[HostRule]:
        servers = addresses_of(
            re.sub(r"^unix(?:\+h2c)?/", "unix:", it).removeprefix("tcp/") for it in targets
        )
        directory = "" if "{" in directory else directory
        return [HostRule(self.hosts, Location(it, kind, servers, directory)) for it in self.paths]


def _path(pattern: str) -> str:
    if "*" in pattern[:-1]:
        return f"~ {pattern}"
    return (pattern[:-1] or "/") if pattern.endswith("*") else f"= {pattern}"


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the sites, and the redirects that automatic HTTPS adds.

    Raises:
        Malformed: The syntax is invalid.
    """
    path = source.main_files[0]
    text = "".join(source.include(path))
    if re.match(r'\s*\{\s*"', text):
        root = parse_document("", text)
        options, storage = root.at("apps", "http"), root.at("storage").value("root")
        hosts = [it for each in options.at("servers").children for it in _json_hosts(each, root)]
        automatic = [it.at("automatic_https") for it in options.at("servers").children]
        has_redirects = not any(
            "true" in (it.value("disable"), it.value("disable_redirects")) for it in automatic
        )
    else:
        blocks = Caddyfile(source).blocks(path, text)
        root = Directive("", [], blocks)
        options = root.at("")
        storage = options.at("storage").value("root") or "".join(options.words("storage")[1:2])
        hosts = [it for each in blocks if each.name for it in _site_hosts(each, options)]
        has_redirects = {"off", "disable_redirects"}.isdisjoint(options.words("auto_https"))
    stored = {
        posixpath.basename(it)[:-4]: it
        for it in source.find(stored_certificates(source.environment, storage))
    }
    named = (posixpath.join(source.directory, it) for at in hosts for it in at.certificates)
    tls_files = tls_paths(source.directory, root.all_words(), named)
    hosts = [_with_files(it, stored, source.directory) for it in hosts]
    if has_redirects and (plain := binding_of(options.value("http_port") or "80", is_tls=False)):
        hosts += _redirects(hosts, plain)
    roots = (it.directory for host in hosts for it in host.locations)
    return ProxyConfig(
        hosts=tuple(hosts), tls_files=tls_files, document_roots=root_paths(source.directory, roots)
    )


def stored_certificates(environment: Mapping[str, str], storage: str = "") -> str:
    """Return the pattern for the certificates that Caddy has obtained."""
    data = (
        environment.get("XDG_DATA_HOME")
        or f"{environment.get('HOME', '/var/lib/caddy')}/.local/share"
    )
    return (storage or f"{data}/caddy") + "/certificates/*/*/*.crt"


def _with_files(host: VirtualHost, stored: Mapping[str, str], directory: str) -> VirtualHost:
    paths = host.certificates or [stored[it] for it in host.names if it in stored]
    is_tls = any(it.is_tls for it in host.bindings)
    return replace(
        host,
        certificates=tuple(posixpath.join(directory, it) for it in paths if is_tls),
        error_logs=tuple(posixpath.join(directory, it) for it in host.error_logs),
    )


def _redirects(hosts: list[VirtualHost], plain: Binding) -> list[VirtualHost]:
    taken = {
        name
        for host in hosts
        for it in host.bindings
        if it.port == plain.port
        for name in host.names
    }
    return [
        VirtualHost(
            names=host.names,
            bindings=(replace(plain, host=it.host),),
            locations=(Location("/", RouteKind.REDIRECT),),
        )
        for host in hosts
        for it in host.bindings[:1]
        if it.is_tls and host.names and taken.isdisjoint(host.names)
    ]


def _site_hosts(site: Directive, options: Directive) -> Iterator[VirtualHost]:
    http, https = options.value("http_port") or "80", options.value("https_port") or "443"
    by_port: dict[tuple[str, bool], list[str]] = {}
    for word in " ".join((site.name, *site.arguments)).replace(",", " ").split():
        if found := _SITE.fullmatch(word):
            scheme, name, port = found.groups("")
            port = port or (http if scheme == "http" else https)
            is_tls = (
                scheme != "http"
                and port != http
                and bool(scheme or name or port == https or site.blocks("tls"))
            )
            by_port.setdefault((port, is_tls), []).append(name)
    rules = most_specific_first(_site_rules(site, _Match(), ChainMap()))
    addresses = site.words("bind") or options.words("default_bind") or ["*"]
    for (port, is_tls), names in by_port.items():
        # Caddy's wrapper for the PROXY protocol also accepts connections without a header.
        bindings = (binding_of(f"{it}:{port}", is_tls=is_tls) for it in addresses if "/" not in it)
        shared = VirtualHost(
            names=host_names(names),
            bindings=tuple(filter(None, bindings)),
            access_logs=tuple(AccessLog(it, "") for it in _log_files(site)),
            error_logs=_log_files(options),
            certificates=tuple(it[0] for it in site.values("tls") if len(it) == 2),
        )
        yield from hosts_of(shared, rules)


def _log_files(block: Directive) -> tuple[str, ...]:
    outputs = (it.words("output") for it in block.blocks("log"))
    return tuple(it[1] for it in outputs if it[1:] and it[0] == "file")


def _site_rules(
    block: Directive, outer: _Match, named: ChainMap[str, Directive]
) -> Iterator[HostRule]:
    named = named.new_child({it.name: it for it in block.children if it.name.startswith("@")})
    roots = [it[-1] for it in block.values("root") if it[:-1] in ([], ["*"])]
    outer = outer._replace(directory=roots[0]) if roots else outer
    handlers = [it for it in block.children if it.name in _HANDLERS]
    if block.name != "route":
        handlers.sort(key=lambda it: list(_HANDLERS).index(it.name))
    for it in handlers:
        match, words = _split_matcher(it, outer, named)
        if (kind := _HANDLERS[it.name]) is None:
            prefix = match.paths[0].rstrip("/") if it.name == "handle_path" else ""
            for hosts, inner in _site_rules(
                it, match._replace(paths=("/",)) if prefix else match, named
            ):
                yield HostRule(hosts, replace(inner, path=inner.path.replace("/", f"{prefix}/", 1)))
        else:
            targets = words + it.words("to") if kind is RouteKind.UPSTREAM else []
            has_files = it.name in ("file_server", "php_fastcgi")
            yield from match.rules(
                kind, targets, (it.value("root") or match.directory) if has_files else ""
            )


def _split_matcher(
    handler: Directive, outer: _Match, named: Mapping[str, Directive]
) -> tuple[_Match, list[str]]:
    first, *rest = handler.arguments or [""]
    if matcher := named.get(first):
        inline = [Directive(it, matcher.arguments[1:], []) for it in matcher.arguments[:1]]
        return outer.narrow(Directive("", [], inline or matcher.children)), rest
    if first.startswith(("/", "*")) and (rest or handler.name != "redir"):
        return outer.narrow(Directive("", [], [Directive("path", [first], [])])), rest
    return outer, handler.arguments


def _json_hosts(server: Directive, root: Directive) -> Iterator[VirtualHost]:
    http, automatic = root.at("apps", "http"), server.at("automatic_https")
    rules = list(_json_rules(server, _Match()))
    managed = {it for each in server.blocks("routes") for it in each.at("match").words("host")} - {
        *automatic.words("skip")
    }
    is_tls = bool(
        server.blocks("tls_connection_policies")
        or (managed and automatic.value("disable") != "true")
    )
    plain, secure = f":{http.value('http_port') or 80}", f":{http.value('https_port') or 443}"
    bindings = (
        binding_of(
            it.removeprefix("tcp/"),
            is_tls=it.endswith(secure) or (is_tls and not it.endswith(plain)),
        )
        for it in server.words("listen")
        if not it.startswith("unix")
    )
    logs = root.at("logging", "logs")
    files = {
        name: it.at("writer").value("filename")
        for it in logs.children
        for name in it.words("include")
    }
    loggers = {it.name: "".join(it.arguments) for it in server.at("logs", "logger_names").children}
    loggers |= {name.partition(":")[0]: it for name, it in loggers.items()}
    shared = VirtualHost(
        bindings=tuple(filter(None, bindings)),
        error_logs=tuple(logs.at("default", "writer").words("filename")),
        certificates=tuple(
            root.at("apps", "tls", "certificates", "load_files").words("certificate")
        ),
    )
    default = server.at("logs").value("default_logger_name")
    skipped = {it.partition(":")[0] for it in server.at("logs").words("skip_hosts")}
    has_log = bool(server.blocks("logs"))
    for host in hosts_of(shared, rules):
        name = "".join(host.names[:1])
        path = files.get(f"http.log.access.{loggers.get(name, default)}") or files.get(
            "http.log.access"
        )
        yield (
            replace(host, access_logs=(AccessLog(path, ""),))
            if path and has_log and name not in skipped
            else host
        )


def _json_rules(parent: Directive, outer: _Match) -> Iterator[HostRule]:
    for route in parent.blocks("routes"):
        match = outer.narrow(route.at("match"))
        for it in route.blocks("handle"):
            name, directory = it.value("handler"), it.value("root") or match.directory
            if name == "subroute":
                yield from _json_rules(it, match)
            elif name == "vars":
                match = match._replace(directory=directory)
                outer = outer if route.blocks("match") else match
            elif name == "reverse_proxy":
                is_php = it.at("transport").value("protocol") == "fastcgi"
                yield from match.rules(
                    RouteKind.UPSTREAM,
                    it.at("upstreams").words("dial"),
                    directory if is_php else "",
                )
            elif name == "file_server":
                yield from match.rules(RouteKind.FILES, (), directory)
            elif name in ("static_response", "error"):
                is_redirect = it.value("status_code").startswith("30")
                yield from match.rules(
                    RouteKind.REDIRECT if is_redirect else RouteKind.RESPONSE, (), ""
                )
