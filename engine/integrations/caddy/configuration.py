"""Derives the sites of Caddy from a Caddyfile or from its JSON. No I/O."""

import posixpath
import re
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.caddy.caddyfile import Caddyfile
from engine.observe.topology.patterns import glob_pattern
from engine.observe.topology.proxy.audience import Audience, audience_of
from engine.observe.topology.proxy.directives import ConfigSource, Directive
from engine.observe.topology.proxy.documents import parse_document
from engine.observe.topology.proxy.guards import Guard
from engine.observe.topology.proxy.host_rules import (
    HostGuard,
    HostRule,
    hosts_of,
    most_specific_first,
)
from engine.observe.topology.proxy.matching import matches_name
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    AccessLog,
    Address,
    Binding,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    protocol_of,
    root_paths,
    target_path,
    tls_paths,
    with_names,
)

_HANDLERS = {
    "redir": RouteKind.REDIRECT, "handle": None, "handle_path": None, "route": None,
    "respond": RouteKind.RESPONSE, "abort": RouteKind.RESPONSE, "error": RouteKind.RESPONSE,
    "reverse_proxy": RouteKind.UPSTREAM, "php_fastcgi": RouteKind.UPSTREAM,
    "file_server": RouteKind.FILES,
}  # fmt: skip
"""In the order in which Caddy applies them."""
_LOGINS = ("basicauth", "basic_auth", "forward_auth", "authorize", "authentication")
_CLIENT = re.compile(r"remote_ip|client_ip|remote[._]host")
_SITE = re.compile(r"(?:(https?)://)?(\[[^\]]*\]|[^:/]*)(?::(\d{1,5}))?(?:/.*)?")


class _Match(NamedTuple):
    """The requests that reach a handler, and their root directory."""

    hosts: tuple[str, ...] = ()
    paths: tuple[str, ...] = ("/",)
    directory: str = ""
    condition: str = ""
    """What else the requests have in common, as the start of a location's path."""
    is_listed: bool | None = None
    """Whether the clients are those on a list of addresses, or all others. None without a list."""
    stripped: str = ""
    """The prefix that has been removed from the path."""
    rewritten: str = ""
    listed: tuple[str, ...] = ()
    """The matchers that name the addresses."""

    def narrow(self, matcher: Directive) -> _Match:
        own = [
            _path(self.stripped + it)
            for it in matcher.words("path")[:MAX_LOCATIONS]
            if it not in ("*", "/*")
        ]
        expressions = (
            it.value("pattern") or "".join(it.arguments[-1:])
            for it in matcher.blocks("path_regexp")
        )
        own = own or ["~ " + it.replace("^/", f"^{self.stripped}/") for it in expressions]
        other = sorted({it.name for it in matcher.children} - {"host", "path", "path_regexp", "{"})
        is_listed, listed = self.is_listed, self.listed
        for it in matcher.children:
            text = " ".join(
                word for each in (it, *it.descendants()) for word in (each.name, *each.arguments)
            )
            if _CLIENT.search(text):
                is_listed = it.name != "not" and "!" not in text
                listed += (text,)
        return self._replace(
            hosts=tuple(matcher.words("host")) or self.hosts,
            paths=tuple(own) or self.paths,
            condition=f"if {re.sub(r'[^a-z_].*', '', other[0]) or 'expression'} "
            if other
            else self.condition,
            is_listed=is_listed,
            listed=listed,
        )

    def rules(self, served: Location, status: str = "") -> Iterator[HostRule | HostGuard]:
        """Yield ``served`` for each path. ``status`` is that of a fixed response."""
        admits = served.kind in (RouteKind.UPSTREAM, RouteKind.FILES)
        refuses_all = self.is_listed is None and not self.condition and status in ("403", "abort")
        for it in self.paths:
            rest = it.removeprefix("= ").removeprefix(self.stripped) if self.stripped else ""
            rest = rest if rest.startswith("/") or not self.stripped else "/"
            location = replace(
                served,
                path=self.condition + it,
                directory="" if "{" in served.directory else served.directory,
                upstream_path=(served.upstream_path or self.rewritten or rest)
                if served.upstreams
                else "",
                is_restricted=refuses_all,
                audience=Audience.NOBODY if refuses_all else Audience.LISTED,
            )
            yield HostRule(self.hosts, location)
            if self.is_listed is admits:
                yield HostGuard(
                    self.hosts, Guard(it, is_restricted=True, audience=audience_of(self.listed))
                )

    def guards(self, handler: str, targets: Iterable[str]) -> Iterator[HostGuard]:
        """Yield the rules of a handler that caches, or that authenticates with the help of ``targets``."""
        servers = _upstreams(targets)
        for it in self.paths:
            if handler == "cache":
                yield HostGuard(self.hosts, Guard(it, is_cached=True))
            else:
                yield HostGuard(
                    self.hosts,
                    Guard(
                        it, self.is_listed is False or None, needs_login=True, login_servers=servers
                    ),
                )


def _path(pattern: str) -> str:
    if "*" in pattern[:-1]:
        return f"~ ^{glob_pattern(pattern)}$".replace("^.*", "")
    return (pattern[:-1] or "/") if pattern.endswith("*") else f"= {pattern}"


def _upstreams(targets: Iterable[str]) -> tuple[Address, ...]:
    return addresses_of(
        re.sub(r"^unix(?:\+h2c)?/", "unix:", it).removeprefix("tcp/") for it in targets
    )


def _proxied(handler: Directive, targets: list[str], directory: str) -> Location:
    """Return what a reverse proxy does, which a Caddyfile and JSON state with similar words."""
    transport, active = handler.at("transport"), handler.at("health_checks", "active")
    first = "".join(targets[:1])
    if handler.name == "php_fastcgi" or "fastcgi" in (
        handler.value("transport"),
        transport.value("protocol"),
    ):
        protocol = "fastcgi"
    elif any(it.name.startswith("tls") for it in transport.children):
        protocol = "https"
    else:
        is_h2c = "h2c" in transport.words("versions") or first.startswith("unix+h2c")
        protocol = "h2c" if is_h2c else protocol_of(first)
    check = {
        it: handler.value(f"health_{it}") or active.value(it)
        for it in ("uri", "path", "port", "method")
    }
    is_plain = not check["port"] and check["method"] in ("", "GET", "HEAD")
    return Location(
        "/",
        RouteKind.UPSTREAM,
        _upstreams(targets),
        directory if protocol == "fastcgi" else "",
        protocol=protocol,
        upstream_path=target_path(handler.value("rewrite") or handler.at("rewrite").value("uri")),
        health_path=(check["uri"] or check["path"]) if is_plain else "",
    )


def _separated(found: Iterable[HostRule | HostGuard]) -> tuple[list[HostRule], list[HostGuard]]:
    both = list(found)
    return [it for it in both if isinstance(it, HostRule)], [
        it for it in both if isinstance(it, HostGuard)
    ]


def _with_verification(host: VirtualHost, settings: Directive) -> VirtualHost:
    """Mark the TLS bindings of ``host`` if ``settings`` require a client certificate."""
    if not settings.children or settings.value("mode") in ("request", "verify_if_given"):
        return host
    return replace(
        host,
        bindings=tuple(replace(it, needs_client_certificate=it.is_tls) for it in host.bindings),
    )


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
    rules, guards = _separated(_site_rules(site, _Match(), ChainMap()))
    addresses = site.words("bind") or options.words("default_bind") or ["*"]
    for (port, is_tls), names in by_port.items():
        # Caddy's wrapper for the PROXY protocol also accepts connections without a header.
        bindings = (binding_of(f"{it}:{port}", is_tls=is_tls) for it in addresses if "/" not in it)
        shared = VirtualHost(
            bindings=tuple(filter(None, bindings)),
            access_logs=tuple(AccessLog(it, "") for it in _log_files(site)),
            error_logs=_log_files(options),
            certificates=tuple(it[0] for it in site.values("tls") if len(it) == 2),
        )
        shared = _with_verification(with_names(shared, names), site.at("tls", "client_auth"))
        yield from hosts_of(shared, most_specific_first(rules), guards)


def _log_files(block: Directive) -> tuple[str, ...]:
    outputs = (it.words("output") for it in block.blocks("log"))
    return tuple(it[1] for it in outputs if it[1:] and it[0] == "file")


def _site_rules(
    block: Directive, outer: _Match, named: ChainMap[str, Directive]
) -> Iterator[HostRule | HostGuard]:
    named = named.new_child({it.name: it for it in block.children if it.name.startswith("@")})
    roots = [it[-1] for it in block.values("root") if it[:-1] in ([], ["*"])]
    outer = outer._replace(directory=roots[0]) if roots else outer
    for it in block.children:
        if it.name in (*_LOGINS, "cache"):
            match, targets = _split_matcher(it, outer, named)
            yield from match.guards(it.name, targets if it.name == "forward_auth" else ())
        elif it.name == "rewrite" and it.arguments[:-1] in ([], ["*"]):
            outer = outer._replace(rewritten=target_path("".join(it.arguments[-1:])))
        elif it.name == "uri" and it.arguments[:-1] == ["strip_prefix"]:
            outer = outer._replace(stripped=outer.stripped + it.arguments[-1].rstrip("/"))
    handlers = [it for it in block.children if it.name in _HANDLERS]
    if block.name != "route":
        handlers.sort(key=lambda it: list(_HANDLERS).index(it.name))
    for it in handlers:
        match, words = _split_matcher(it, outer, named)
        if (kind := _HANDLERS[it.name]) is None:
            if it.name == "handle_path":
                match = match._replace(stripped=match.paths[0].removeprefix("= ").rstrip("/"))
            yield from _site_rules(it, match, named)
        elif kind is RouteKind.UPSTREAM:
            yield from match.rules(
                _proxied(it, words + it.words("to"), it.value("root") or match.directory)
            )
        else:
            directory = (it.value("root") or match.directory) if kind is RouteKind.FILES else ""
            yield from match.rules(Location("/", kind, directory=directory), (it.name, *words)[-1])


def _split_matcher(
    handler: Directive, outer: _Match, named: Mapping[str, Directive]
) -> tuple[_Match, list[str]]:
    first, *rest = handler.arguments or [""]
    if matcher := named.get(first):
        inline = [
            Directive(it, matcher.arguments[1:], matcher.children) for it in matcher.arguments[:1]
        ]
        return outer.narrow(Directive("", [], inline or matcher.children)), rest
    if first.startswith(("/", "*")) and (rest or handler.name != "redir"):
        return outer.narrow(Directive("", [], [Directive("path", [first], [])])), rest
    return outer, handler.arguments


def _json_hosts(server: Directive, root: Directive) -> Iterator[VirtualHost]:
    http, automatic = root.at("apps", "http"), server.at("automatic_https")
    rules, guards = _separated(_json_rules(server, _Match()))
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
    for found in hosts_of(shared, rules, guards):
        name = "".join(found.names[:1])
        policies = (
            it.at("client_authentication")
            for it in server.blocks("tls_connection_policies")
            if any(matches_name(each, name) for each in it.at("match").words("sni") or ["*"])
        )
        host = _with_verification(found, next(policies, Directive("", [], [])))
        path = files.get(f"http.log.access.{loggers.get(name, default)}") or files.get(
            "http.log.access"
        )
        yield (
            replace(host, access_logs=(AccessLog(path, ""),))
            if path and has_log and name not in skipped
            else host
        )


def _json_rules(parent: Directive, outer: _Match) -> Iterator[HostRule | HostGuard]:
    for route in parent.blocks("routes"):
        match = outer.narrow(route.at("match"))
        for it in route.blocks("handle"):
            name, directory = it.value("handler"), it.value("root") or match.directory
            if name == "subroute":
                yield from _json_rules(it, match)
            elif name in ("vars", "rewrite"):
                match = match._replace(
                    directory=directory,
                    stripped=match.stripped + it.value("strip_path_prefix").rstrip("/"),
                    rewritten=target_path(it.value("uri")) or match.rewritten,
                )
                outer = outer if route.blocks("match") else match
            elif name in (*_LOGINS, "cache") or (
                it.blocks("handle_response") and it.blocks("rewrite")
            ):
                # The last form is what forward_auth expands to.
                yield from match.guards(name, it.at("upstreams").words("dial"))
            elif name == "reverse_proxy":
                yield from match.rules(_proxied(it, it.at("upstreams").words("dial"), directory))
            elif name == "file_server":
                yield from match.rules(Location("/", RouteKind.FILES, directory=directory))
            elif name in ("static_response", "error"):
                status = "abort" if it.blocks("abort") else it.value("status_code")
                kind = RouteKind.REDIRECT if status.startswith("30") else RouteKind.RESPONSE
                yield from match.rules(Location("/", kind), status)
