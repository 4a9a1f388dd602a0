"""Derives the sites of Traefik 2 and 3 from its settings, its files and container labels. No I/O."""

import posixpath
import re
from collections.abc import Iterator
from itertools import pairwise

from engine.core.codec import Malformed
from engine.topology.proxy.directives import ConfigSource, Directive
from engine.topology.proxy.documents import parse_document, parse_keys
from engine.topology.proxy.host_rules import HostRule, hosts_of, most_specific_first
from engine.topology.proxy.model import (
    MAX_LOCATIONS,
    AccessLog,
    Address,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    tls_paths,
)
from engine.topology.proxy.traefik_labels import label_config

_MATCHER = re.compile(r"(!?)\b(\w++)\(((?:`[^`]*+`|\"[^\"]*+\"|[, ])*+)\)|(\|\||[()])")


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the sites on each entry point.

    Raises:
        Malformed: The static configuration is invalid.
    """
    static, routing, problems = _static(source), _Routing(), list[str]()
    providers, words = static.at("providers"), list(static.all_words())
    for path in _dynamic_files(source, providers.at("file")):
        for text in source.include(path):
            try:
                routing.add("file", document := parse_document(path, text))
                words += document.all_words()
            except Malformed as error:
                problems.append(f"The configuration {path!r} was not read: {error}.")
    enabled = {it.name for it in providers.children if it.arguments != ["false"]}
    if "docker" in enabled:
        docker = providers.at("docker")
        for it in label_config(source.containers(docker.value("endpoint")), docker):
            routing.add("docker", it)
    problems += (
        f"The routes of Traefik's provider {it[:40]!r} are not read."
        for it in sorted(enabled - {"file", "docker", "providersthrottleduration"})
    )
    return ProxyConfig(
        hosts=tuple(_hosts(static, routing, source.directory)),
        tcp_upstreams=tuple(dict.fromkeys(routing.tcp_upstreams())),
        problems=tuple(problems),
        tls_files=tls_paths(
            source.directory,
            words,
            (posixpath.join(source.directory, it) for it in routing.certificates),
        ),
    )


def _static(source: ConfigSource) -> Directive:
    """Return the settings of the first source that has any: a file, the flags or the environment."""
    for path in source.find(source.main_files[0])[:1]:
        return parse_document(path, "".join(source.include(path)))
    flags = [
        (name[2:], value or ("true" if after.startswith("-") else after))
        for word, after in pairwise((*filter(None, source.words), "-"))
        for name, _, value in [word.partition("=")]
        if name.startswith("--")
    ]
    variables = source.environment.items()
    return parse_keys(
        flags
        or ((key[8:].replace("_", "."), it) for key, it in variables if key.startswith("TRAEFIK_"))
    )


def _dynamic_files(source: ConfigSource, provider: Directive) -> list[str]:
    if directory := provider.value("directory"):
        found = source.find(posixpath.join(source.directory, directory))
        return [it for it in found if it.endswith((".yml", ".yaml", ".toml"))]
    return [posixpath.join(source.directory, it) for it in provider.words("filename")]


def _listed(block: Directive, name: str) -> list[str]:
    return " ".join(block.words(name)).lower().replace(",", " ").split()


class _Routing:
    """The routers, services and middlewares of all providers, by their names with the provider."""

    def __init__(self) -> None:
        self.certificates: list[str] = []
        self._parts: dict[tuple[str, str], dict[str, Directive]] = {
            (protocol, kind): {}
            for protocol in ("http", "tcp")
            for kind in ("routers", "services", "middlewares")
        }

    def add(self, provider: str, root: Directive) -> None:
        files = (it.value("certfile") for it in root.at("tls").descendants())
        self.certificates += (it for it in files if it and "\n" not in it)
        for key, table in self._parts.items():
            for it in root.at(*key).children:
                # The replicas of a container each add a server to the same service.
                table.setdefault(f"{it.name}@{provider}", Directive("", [], [])).children.extend(
                    it.children
                )

    def routers(self) -> Iterator[tuple[Directive, tuple[Address, ...], bool]]:
        """Yield each HTTP router, its servers, and whether it redirects to HTTPS."""
        for name, router in self._parts["http", "routers"].items():
            used = self._reached(("http", "middlewares"), name, _listed(router, "middlewares"))
            yield (
                router,
                self._servers("http", name, router),
                any(it.blocks("redirectscheme") for it in used),
            )

    def tcp_upstreams(self) -> Iterator[Address]:
        for name, router in self._parts["tcp", "routers"].items():
            yield from self._servers("tcp", name, router)

    def _servers(self, protocol: str, name: str, router: Directive) -> tuple[Address, ...]:
        services = self._reached((protocol, "services"), name, _listed(router, "service"))
        servers = (it.at("loadbalancer", "servers") for it in services)
        return addresses_of(
            it for each in servers for it in each.words("url") + each.words("address")
        )

    def _reached(self, key: tuple[str, str], user: str, names: list[str]) -> Iterator[Directive]:
        """Yield the named services or middlewares, and those that they combine."""
        pending = [(user, it) for it in dict.fromkeys(names)]
        for owner, name in pending:
            full = name if "@" in name else f"{name}@{owner.rpartition('@')[2]}"
            if part := self._parts[key].get(full):
                yield part
                inner = _listed(part.at("weighted", "services"), "name")
                inner += (
                    it
                    for each in part.children
                    for field in ("service", "fallback", "middlewares")
                    for it in _listed(each, field)
                )
                pending += [(full, it) for it in inner][: max(0, MAX_LOCATIONS - len(pending))]


def _hosts(static: Directive, routing: _Routing, directory: str) -> Iterator[VirtualHost]:
    entries = (static.at("entrypoints").children or parse_keys([("http.address", ":80")]).children)[
        :MAX_LOCATIONS
    ]
    defaults = [it.name for it in entries if it.value("asdefault") == "true"]
    defaults = defaults or [it.name for it in entries if it.name != "traefik"]
    routers = list(routing.routers())
    for entry in entries:
        http, rules = entry.at("http"), dict[bool, list[HostRule]]()
        for router, servers, redirects in routers:
            if entry.name in (_listed(router, "entrypoints") or defaults):
                is_tls = any(
                    it.blocks("tls") and it.value("tls") != "false" for it in (router, http)
                )
                kind = (
                    RouteKind.RESPONSE
                    if router.value("service").endswith("@internal")
                    else RouteKind.UPSTREAM
                )
                if not is_tls and (redirects or http.blocks("redirections")):
                    kind = RouteKind.REDIRECT
                rules.setdefault(is_tls, []).extend(
                    HostRule(
                        hosts, Location(path, kind, servers if kind is RouteKind.UPSTREAM else ())
                    )
                    for hosts, path in _matches(router.value("rule"))
                )
        for is_tls, own in rules.items():
            # With proxyProtocol, Traefik also accepts connections without a header.
            if binding := binding_of(entry.value("address").removesuffix("/tcp"), is_tls=is_tls):
                shared = VirtualHost(
                    bindings=(binding,),
                    access_logs=tuple(
                        AccessLog(it, "") for it in static.at("accesslog").words("filepath")
                    ),
                    error_logs=tuple(
                        posixpath.join(directory, it) for it in static.at("log").words("filepath")
                    ),
                    certificates=tuple(
                        posixpath.join(directory, it) for it in routing.certificates if is_tls
                    ),
                )
                yield from hosts_of(shared, most_specific_first(own))


def _matches(rule: str) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each path of a router's ``rule`` with its host names."""
    found: dict[str, list[str]] = {}
    hosts, paths, condition, depth = list[str](), list[str](), "", 0
    for sign, name, text, operator in _MATCHER.findall(f"{rule} ||" if rule else ""):
        values = re.findall(r'[`"]([^`"]*)[`"]', text)
        depth += (operator == "(") - (operator == ")")
        if operator == "||" and not depth:
            for path in paths[:MAX_LOCATIONS] or ["/"]:
                found.setdefault(condition + path, []).extend(hosts)
            hosts, paths, condition = [], [], ""
        elif sign or operator:
            continue
        elif name.startswith("Host"):
            hosts += values
        elif name.startswith("Path"):
            paths += ({"PathPrefix": "", "Path": "= "}.get(name, "~ ") + it for it in values)
        else:
            condition = f"if {name} "
    return ((tuple(names), path) for path, names in found.items())
