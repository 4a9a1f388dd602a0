"""Derives the sites of Envoy from its static resources. No I/O."""

import posixpath
from collections.abc import Mapping

from engine.topology.proxy.directives import ConfigSource, Directive
from engine.topology.proxy.documents import parse_document
from engine.topology.proxy.model import (
    Address,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    host_names,
)


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the virtual hosts of all listeners.

    Raises:
        Malformed: The syntax is invalid.
    """
    root = parse_document(source.main_files[0], "".join(source.include(source.main_files[0])))
    static, hosts = root.at("static_resources"), list[VirtualHost]()
    clusters = {it.value("name"): addresses_of(_addresses(it)) for it in static.blocks("clusters")}
    for listener in static.blocks("listeners"):
        addresses = _addresses(listener.at("address"))
        for chain in listener.blocks("filter_chains"):
            tls = chain.at("transport_socket")
            files = [
                it
                for each in tls.descendants()
                for it in each.at("certificate_chain").words("filename")
            ]
            served = chain.at("filter_chain_match").words("server_names")
            hosts += (
                VirtualHost(
                    names=host_names(it.partition(":")[0] for it in host.words("domains"))
                    or host_names(served),
                    bindings=tuple(
                        filter(
                            None, (binding_of(it, is_tls=bool(tls.children)) for it in addresses)
                        )
                    ),
                    locations=tuple(_location(it, clusters) for it in host.blocks("routes")),
                    certificates=tuple(posixpath.join(source.directory, it) for it in files),
                )
                for host in chain.at("filters", "typed_config", "route_config").blocks(
                    "virtual_hosts"
                )
            )
    problems = (
        ("Envoy's dynamic resources are not read.",) if root.blocks("dynamic_resources") else ()
    )
    return ProxyConfig(hosts=tuple(hosts), problems=problems)


def _addresses(block: Directive) -> list[str]:
    found = (
        (it.value("address"), it.value("port_value"))
        for it in block.descendants()
        if it.name == "socket_address"
    )
    return [f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in found]


def _location(route: Directive, clusters: Mapping[str, tuple[Address, ...]]) -> Location:
    path = route.at("match").value("prefix") or f"= {route.at('match').value('path')}"
    if route.blocks("route"):
        return Location(
            path, RouteKind.UPSTREAM, clusters.get(route.at("route").value("cluster"), ())
        )
    return Location(path, RouteKind.REDIRECT if route.blocks("redirect") else RouteKind.RESPONSE)
