"""Derives the sites of Traefik 2 and 3 from its settings, its files and container labels. No I/O."""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.integrations.traefik.label_routes import EntryPoint, RouterChecks, with_readable_rule
from engine.integrations.traefik.labels import (
    labelled_containers,
    listed,
    proxies_among,
)
from engine.observe.topology.proxy.audience import Audience, audience_of
from engine.observe.topology.proxy.directives import ConfigSource, Container, Directive
from engine.observe.topology.proxy.documents import parse_document, parse_keys
from engine.observe.topology.proxy.guards import Guard
from engine.observe.topology.proxy.host_rules import (
    HostGuard,
    HostRule,
    hosts_of,
    most_specific_first,
)
from engine.observe.topology.proxy.model import (
    ALL_CLIENTS,
    MAX_LOCATIONS,
    AccessLog,
    Address,
    DroppedRoute,
    LabelledRoute,
    LabelProblem,
    Location,
    ProxyConfig,
    RouteKind,
    Router,
    VirtualHost,
    addresses_of,
    binding_of,
    protocol_of,
    tls_paths,
)

_BY_ADDRESS = "if ClientIP "
_NOT_ENABLED = LabelProblem("traefik.enable", "is not set to true", may_be_intended=True)
_PLACEHOLDER = re.compile(r"\{[a-zA-Z]\w*(?::[^{}]*)?\}")
"""A variable part of a host name in Traefik 2."""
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
    labelled: list[tuple[LabelledRoute, Router]] = []
    in_files = [
        Router(
            name=name.removesuffix("@file"),
            provider="file",
            hosts=tuple(map(str.lower, hosts)),
            path=path,
        )
        for name, rule in routing.rules()
        for hosts, path in _matches(rule)
    ]
    dropped, socket = list[DroppedRoute](), ""
    if "docker" in enabled:
        containers = source.containers(endpoint := providers.at("docker").value("endpoint"))
        socket = (endpoint or "unix:///var/run/docker.sock").partition("unix://")[2]
        dropped += (at for it in containers for at in _dropped(it, providers.at("docker")))
        labelled += _add_labels(containers, static, routing, in_files)
    problems += (
        f"The routes of Traefik's provider {it[:40]!r} are not read."
        for it in sorted(enabled - {"file", "docker", "providersthrottleduration"})
    )
    return ProxyConfig(
        hosts=tuple(_hosts(static, routing, source.directory)),
        tcp_upstreams=tuple(dict.fromkeys(routing.tcp_upstreams())),
        problems=tuple(problems),
        labelled_routes=tuple(route for route, _ in labelled),
        routers=(*in_files, *(router for _, router in labelled)),
        dropped_routes=tuple(dropped),
        label_socket=socket,
        tls_files=tls_paths(
            source.directory,
            words,
            (posixpath.join(source.directory, it) for it in routing.certificates),
        ),
    )


def _add_labels(
    containers: Sequence[Container],
    static: Directive,
    routing: _Routing,
    in_files: Sequence[Router],
) -> Iterator[tuple[LabelledRoute, Router]]:
    """Add the containers' labels to ``routing``, and yield the routes that they ask for."""
    provider = static.at("providers", "docker")
    owners = list(labelled_containers(containers, provider))
    served = {(host, it.path) for it in in_files for host in it.hosts}
    checks = RouterChecks(owners, {it.name: entry for it, entry in _entry_points(static)})
    # An unknown entry point may be that of a second Traefik.
    is_alone = len(proxies_among(containers)) <= 1 and not provider.value("constraints")
    for owner in owners:
        routing.add("docker", owner.config, has_routers=False)
    for owner, written in ((it, router) for it in owners for router in it.routers):
        misplaced = checks.misplacement(written) if is_alone else None
        router = with_readable_rule(checks.relocated(written) if misplaced else written)
        # Routers of one name stay apart, because each may be that of another site.
        upstreams = routing.add_router(f"{router.name} {owner.container.name}@docker", router)
        server = (
            f"http.services.{router.value('service').lower().partition('@')[0]}.loadbalancer.server"
        )
        for names, path in _matches(router.value("rule")):
            hosts = tuple(map(str.lower, names))
            if any((it, path) in served for it in hosts):
                continue  # A file has the same route, whatever the state of this container.
            route = LabelledRoute(
                hosts=hosts,
                path=path,
                ports=frozenset(port for port, _ in checks.bindings(router)),
                container=owner.container.name,
                upstreams=upstreams,
                problem=misplaced if owner.is_enabled else _NOT_ENABLED,
                port_label=f"traefik.{server}.port",
                network_label="traefik.docker.network",
                tls_label=f"traefik.{server}.scheme"
                * (owner.labels.get(f"{server}.scheme") == "https"),
            )
            named = Router(
                name=router.name,
                provider="docker",
                hosts=hosts,
                path=path,
                container=owner.container.name,
                labels=tuple(f"traefik.{it}" for it in owner.labels),
                inactive_parts=tuple(checks.inactive_parts(router)),
                may_be_foreign=not is_alone,
            )
            yield route, named


def _dropped(container: Container, provider: Directive) -> Iterator[DroppedRoute]:
    """Yield the host names that a container has lost with its last deploy."""

    def hosts(labels: Mapping[str, str]) -> dict[str, str]:
        return {
            host.lower(): f"traefik.http.routers.{router.name}.rule"
            for it in labelled_containers([container._replace(labels=labels)], provider)
            for router in (it.routers if it.is_enabled else ())
            for names, _ in _matches(router.value("rule"))
            for host in names
        }

    if not container.former_labels:
        return
    current, values = (
        hosts(container.labels),
        {key.lower(): it for key, it in container.labels.items()},
    )
    for host, label in hosts(container.former_labels).items():
        if host not in current:
            if values.get("traefik.enable", "").lower() == "false":
                change = LabelProblem("traefik.enable", "is false")
            else:
                change = LabelProblem(label, f"is {values.get(label, 'missing')[:120]}")
            yield DroppedRoute(host, container.name, change, tuple(current))


def _entry_points(static: Directive) -> Iterator[tuple[Directive, EntryPoint]]:
    entries = static.at("entrypoints").children or parse_keys([("http.address", ":80")]).children
    defaults = [it.name for it in entries if it.value("asdefault") == "true"]
    for it in entries[:MAX_LOCATIONS]:
        http, bound = (
            it.at("http"),
            binding_of(it.value("address").removesuffix("/tcp"), is_tls=False),
        )
        yield (
            it,
            EntryPoint(
                bound.port if bound else 0,
                is_default=it.name in defaults if defaults else it.name != "traefik",
                has_tls=bool(http.blocks("tls")) and http.value("tls") != "false",
                redirects=bool(http.blocks("redirections")),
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


def _merged(blocks: Iterator[Directive]) -> Directive:
    return Directive("", [], [it for each in blocks for it in each.children])


def _rewritten(path: str, middlewares: Directive) -> str:
    """Return what ``middlewares`` substitute for the prefix ``path``, or an empty string."""
    found = path = path.removeprefix("= ")
    for it in middlewares.children:
        if it.name == "stripprefix":
            prefixes = (each for each in listed(it, "prefixes") if found.lower().startswith(each))
            found = "/" + found[len(next(prefixes, "")) :].lstrip("/")
        elif it.name == "addprefix":
            found = it.value("prefix") + found
        elif it.name.startswith("replacepath"):
            found = it.value("path") or it.value("replacement")
    return "" if found == path else found


class _Routing:
    """The routers, services and middlewares of all providers, by their names with the provider."""

    def __init__(self) -> None:
        self.certificates: list[str] = []
        self.verifying: set[str] = set()
        """The TLS options that require a client certificate."""
        self._parts: dict[tuple[str, str], dict[str, Directive]] = {
            (protocol, kind): {}
            for protocol in ("http", "tcp")
            for kind in ("routers", "services", "middlewares")
        }

    def rules(self) -> list[tuple[str, str]]:
        """Return the name and the rule of each HTTP router."""
        return [(name, it.value("rule")) for name, it in self._parts["http", "routers"].items()]

    def add_router(self, name: str, router: Directive) -> tuple[Address, ...]:
        """Add an HTTP router, and return its servers."""
        self._parts["http", "routers"][name] = router
        return self._servers("http", name, router)

    def add(self, provider: str, root: Directive, *, has_routers: bool = True) -> None:
        files = (it.value("certfile") for it in root.at("tls").descendants())
        self.certificates += (it for it in files if it and "\n" not in it)
        self.verifying.update(
            it.name
            for it in root.at("tls", "options").children
            if it.at("clientauth").value("clientauthtype").startswith("Require")
        )
        for key, table in self._parts.items():
            for it in root.at(*key).children if has_routers or key != ("http", "routers") else ():
                # The replicas of a container each add a server to the same service.
                table.setdefault(f"{it.name}@{provider}", Directive("", [], [])).children.extend(
                    it.children
                )

    def routers(self, entry: Directive) -> Iterator[tuple[Directive, Location, Directive]]:
        """Yield each HTTP router, what serves it, and its middlewares on the entry point."""
        for name, router in self._parts["http", "routers"].items():
            names = listed(entry, "middlewares") + listed(router, "middlewares")
            used = _merged(self._reached(("http", "middlewares"), name, names))
            balancer = _merged(
                self._reached(("http", "services"), name, listed(router, "service"))
            ).at("loadbalancer")
            check = balancer.at("healthcheck")
            is_plain = not check.value("port") and check.value("method") in ("", "GET", "HEAD")
            lists = used.blocks("ipallowlist") + used.blocks("ipwhitelist")
            is_internal = router.value("service").endswith("@internal")
            scheme = balancer.at("server").value("scheme") or "http"
            served = Location(
                "/",
                RouteKind.RESPONSE if is_internal else RouteKind.UPSTREAM,
                self._servers("http", name, router),
                is_restricted=any(
                    {*listed(it, "sourcerange")}.isdisjoint(ALL_CLIENTS) for it in lists
                ),
                audience=max(
                    (audience_of(listed(it, "sourcerange")) for it in lists),
                    default=Audience.LISTED,
                ),
                needs_login=any(map(used.blocks, ("basicauth", "digestauth", "forwardauth"))),
                login_servers=addresses_of(
                    it.value("address") for it in used.blocks("forwardauth")
                ),
                is_cached=any(
                    re.search("cache|souin", it.name) for it in used.at("plugin").children
                ),
                protocol=""
                if is_internal
                else protocol_of(balancer.at("servers").value("url"), scheme),
                health_path=check.value("path") if is_plain else "",
            )
            yield router, served, used

    def tcp_upstreams(self) -> Iterator[Address]:
        for name, router in self._parts["tcp", "routers"].items():
            yield from self._servers("tcp", name, router)

    def _servers(self, protocol: str, name: str, router: Directive) -> tuple[Address, ...]:
        services = self._reached((protocol, "services"), name, listed(router, "service"))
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
                inner = listed(part.at("weighted", "services"), "name")
                inner += (
                    it
                    for each in part.children
                    for field in ("service", "fallback", "middlewares")
                    for it in listed(each, field)
                )
                pending += [(full, it) for it in inner][: max(0, MAX_LOCATIONS - len(pending))]


def _hosts(static: Directive, routing: _Routing, directory: str) -> Iterator[VirtualHost]:
    defaults = [it.name for it, entry in _entry_points(static) if entry.is_default]
    for entry, _ in _entry_points(static):
        http, rules = entry.at("http"), dict[bool, list[HostRule]]()
        guards, verified = list[HostGuard](), set[str]()
        for router, served, used in routing.routers(http):
            if entry.name not in (listed(router, "entrypoints") or defaults):
                continue
            is_tls = any(it.blocks("tls") and it.value("tls") != "false" for it in (router, http))
            redirects = not is_tls and (
                used.blocks("redirectscheme") or http.blocks("redirections")
            )
            options = (
                router.at("tls").value("options") or http.at("tls").value("options") or "default"
            )
            for hosts, path in _matches(router.value("rule")):
                own_route = replace(served, path=path, upstream_path=_rewritten(path, used))
                rules.setdefault(is_tls, []).append(
                    HostRule(hosts, Location(path, RouteKind.REDIRECT) if redirects else own_route)
                )
                if path.startswith(_BY_ADDRESS):
                    audience = audience_of(re.findall(r"ClientIP\([^()]*", router.value("rule")))
                    guards.append(
                        HostGuard(
                            hosts,
                            Guard(
                                path.removeprefix(_BY_ADDRESS),
                                is_restricted=True,
                                audience=audience,
                            ),
                        )
                    )
                if options.lower().partition("@")[0] in routing.verifying:
                    verified.update(it.lower() for it in hosts or [""])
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
                for host in hosts_of(shared, most_specific_first(own), guards):
                    verifies = (
                        is_tls and (*host.names, *host.name_patterns, "")[0].lower() in verified
                    )
                    yield replace(
                        host, bindings=(replace(binding, needs_client_certificate=verifies),)
                    )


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
        elif name == "HostRegexp":
            hosts += (_host_pattern(it) for it in values)
        elif name.startswith("Host"):
            hosts += values
        elif name.startswith("Path"):
            paths += ({"PathPrefix": "", "Path": "= "}.get(name, "~ ") + it for it in values)
        elif condition != _BY_ADDRESS:
            condition = f"if {name} "
    return ((tuple(names), path) for path, names in found.items())


def _host_pattern(value: str) -> str:
    wildcard, count = _PLACEHOLDER.subn("*", value)
    return "~.+" if wildcard == "*" else wildcard if count else f"~{value}"
