"""Derives the sites of Envoy from its static resources. No I/O."""

import posixpath
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from engine.observe.topology.proxy.audience import audience_of
from engine.observe.topology.proxy.directives import ConfigSource, Directive
from engine.observe.topology.proxy.documents import parse_document
from engine.observe.topology.proxy.model import (
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    with_names,
)


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the virtual hosts of all listeners.

    Raises:
        Malformed: The syntax is invalid.
    """
    root = parse_document(source.main_files[0], "".join(source.include(source.main_files[0])))
    static, hosts = root.at("static_resources"), list[VirtualHost]()
    clusters = {it.value("name"): _served_by(it) for it in static.blocks("clusters")}
    for listener in static.blocks("listeners"):
        for chain in listener.blocks("filter_chains") + listener.blocks("default_filter_chain"):
            hosts += _hosts(listener, chain, clusters, source.directory)
    is_dynamic = root.blocks("dynamic_resources") or any(
        it.name == "rds" for it in static.descendants()
    )
    problems = ("Envoy's dynamic resources are not read.",) if is_dynamic else ()
    return ProxyConfig(hosts=tuple(hosts), problems=problems)


def _hosts(
    listener: Directive, chain: Directive, clusters: Mapping[str, Location], directory: str
) -> Iterator[VirtualHost]:
    tls, manager = chain.at("transport_socket"), chain.at("filters", "typed_config")
    files = [
        it for each in tls.descendants() for it in each.at("certificate_chain").words("filename")
    ]
    bindings = tuple(
        replace(
            it,
            needs_client_certificate="true" in tls.all_words("require_client_certificate"),
            is_http2_only=manager.value("codec_type").upper() == "HTTP2",
        )
        for address in _addresses(listener.at("address"))
        if (it := binding_of(address, is_tls=bool(tls.children)))
    )
    match = chain.at("filter_chain_match")
    is_private = bool(match.blocks("source_prefix_ranges")) or _has_allow_list(manager)
    lists = (*match.blocks("source_prefix_ranges"), manager.at("rules"))
    audience = audience_of(at for it in lists for at in it.all_words("address_prefix"))
    filters = {
        it.value("name").lower(): it.at("typed_config") for it in manager.blocks("http_filters")
    }
    for host in manager.at("route_config").blocks("virtual_hosts"):
        locations = (
            _filtered(_location(it, clusters), filters, host, it) for it in host.blocks("routes")
        )
        found = VirtualHost(
            bindings=bindings,
            locations=tuple(
                replace(it, is_restricted=True, audience=max(it.audience, audience))
                if is_private
                else it
                for it in locations
            ),
            certificates=tuple(posixpath.join(directory, it) for it in files),
        )
        names = [it.partition(":")[0] for it in host.words("domains") if it != "*"]
        yield with_names(found, names or match.words("server_names"))


def _filtered(location: Location, filters: Mapping[str, Directive], *scopes: Directive) -> Location:
    """Return ``location`` under ``filters``, whose settings its host and its route may replace."""
    own = {it.name: it for each in scopes for it in each.at("typed_per_filter_config").children}
    active = {
        name.rpartition(".")[2]: it
        for name, it in {**filters, **own}.items()
        if it.value("disabled") != "true"
    }
    lists = [it for it in active.values() if _has_allow_list(it) or _has_allow_list(it.at("rbac"))]
    return replace(
        location,
        is_restricted=bool(lists),
        audience=audience_of(at for it in lists for at in it.all_words("address_prefix")),
        needs_login=not active.keys().isdisjoint(
            ("ext_authz", "jwt_authn", "oauth2", "basic_auth")
        ),
        is_cached="cache" in active,
    )


def _has_allow_list(settings: Directive) -> bool:
    rules = settings.at("rules")
    names = {it.name for it in rules.descendants()}
    has_addresses = not names.isdisjoint(("remote_ip", "direct_remote_ip", "source_ip"))
    return has_addresses and (rules.value("action") == "DENY") == ("not_id" in names)


def _served_by(cluster: Directive) -> Location:
    is_http2 = any(it.name == "http2_protocol_options" for it in cluster.descendants())
    check = cluster.at("health_checks", "http_health_check")
    return Location(
        "/",
        RouteKind.UPSTREAM,
        addresses_of(_addresses(cluster)),
        protocol="https" if cluster.blocks("transport_socket") else "h2c" if is_http2 else "http",
        health_path=check.value("path") if check.value("method") in ("", "GET", "HEAD") else "",
    )


def _addresses(block: Directive) -> list[str]:
    found = (
        (it.value("address"), it.value("port_value"))
        for it in block.descendants()
        if it.name == "socket_address"
    )
    return [f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in found]


def _location(route: Directive, clusters: Mapping[str, Location]) -> Location:
    match, action = route.at("match"), route.at("route")
    path = (
        match.value("prefix") or match.value("path_separated_prefix") or f"= {match.value('path')}"
    )
    if expression := match.at("safe_regex").value("regex"):
        path = f"~ ^(?:{expression})$"
    if route.blocks("route"):
        names = action.words("cluster") + action.at("weighted_clusters", "clusters").words("name")
        used = [clusters[it] for it in names if it in clusters]
        return replace(
            used[0] if used else Location(path, RouteKind.UPSTREAM),
            path=path,
            upstreams=tuple(dict.fromkeys(it for each in used for it in each.upstreams)),
            upstream_path=action.value("prefix_rewrite")
            or action.at("regex_rewrite").value("substitution"),
        )
    return Location(path, RouteKind.REDIRECT if route.blocks("redirect") else RouteKind.RESPONSE)
