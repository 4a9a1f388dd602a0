"""Derives the sites of a proxy from its virtual hosts. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec.structs import asdict, replace

from engine.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.topology.model import Omission, Route, Site
from engine.topology.proxy.model import Address, Binding, Location, RouteKind, VirtualHost
from engine.topology.readings import ServiceReading

MAX_ROUTES, MAX_HOST_NAMES = 32, 16
_WEB_PORTS = (80, 443)


def sites_of(
    proxy: ServiceReading, callees_at: Callable[[Address], tuple[str, ...]]
) -> Iterator[Site | Omission]:
    """Yield the sites of ``proxy``, and the virtual hosts that are none.

    Virtual hosts that share a name are one site, such as an HTTPS server and its HTTP redirect.
    """
    listening = {it.address for it in proxy.service.listeners}
    has_names = any(it.names for it in proxy.proxy.hosts)
    taken: dict[str, VirtualHost] = {}
    for host in sorted(proxy.proxy.hosts, key=_rank):
        bindings = sorted(host.bindings, key=lambda it: (it.has_proxy_protocol, not it.is_tls))
        served = ((it, at) for it in bindings if (at := _address(it, listening, proxy)))
        binding, address = next(served, (bindings[0] if bindings else Binding("", 0), None))
        name = next((it for it in host.names if it not in taken), "")
        if not name:
            if host.names and (binding.port in _WEB_PORTS or not _has_application(host)):
                continue
            name = f"{(*host.names, proxy.name)[0]}:{binding.port}"
        is_content = _has_application(host) or (not has_names and _has(host, RouteKind.FILES))
        if name in taken or (host.names and _is_alias(host, taken)):
            continue
        taken |= dict.fromkeys((name, *host.names), host)
        if not (host.names or is_content):
            yield Omission(name, "This virtual host has neither a host name nor a backend.")
            continue
        yield Site(
            name,
            proxy.name,
            host_names=tuple(sorted(host.names, key=lambda it: it != name))[:MAX_HOST_NAMES],
            address=address,
            is_tls=binding.is_tls,
            has_proxy_protocol=binding.has_proxy_protocol,
            routes=_routes(host, callees_at),
            access_logs=tuple(dict.fromkeys(it.path for it in host.access_logs)),
            error_logs=host.error_logs,
            certificates=host.certificates,
            needs_client_certificate=binding.needs_client_certificate,
            is_http2_only=binding.is_http2_only,
            name_patterns=host.name_patterns[:MAX_HOST_NAMES],
        )


def _has(host: VirtualHost, kind: RouteKind) -> bool:
    return any(it.kind is kind for it in host.locations)


def _has_application(host: VirtualHost) -> bool:
    return _has(host, RouteKind.UPSTREAM) or any(map(_is_embedded, host.locations))


def _is_embedded(location: Location) -> bool:
    return location.kind is RouteKind.RESPONSE and bool(location.directory)


def _redirects(host: VirtualHost) -> bool:
    has_redirect = any(it.kind is RouteKind.REDIRECT and it.path == "/" for it in host.locations)
    return has_redirect and not _has(host, RouteKind.UPSTREAM)


def _is_alias(host: VirtualHost, taken: dict[str, VirtualHost]) -> bool:
    """Check whether ``host`` only redirects the name of a known site, with or without ``www``."""
    bare = [it.removeprefix("www.") for it in host.names]
    return _redirects(host) and all(it in taken or f"www.{it}" in taken for it in bare)


def _rank(host: VirtualHost) -> tuple[bool, bool, bool]:
    is_public = any(it.port in _WEB_PORTS for it in host.bindings)
    return _redirects(host), not is_public, not any(it.is_tls for it in host.bindings)


def _address(binding: Binding, listening: set[Address], proxy: ServiceReading) -> Address | None:
    """Return where the proxy really accepts ``binding``. A probe is never sent anywhere else."""
    host = "127.0.0.1" if binding.host == "localhost" else binding.host
    if (exact := Address(host, binding.port)) in listening:
        return exact
    is_local = host.startswith("127.") or any(host in it.addresses for it in proxy.networks)
    for wildcard, loopback in LOOPBACK_OF_WILDCARD.items():
        if Address(wildcard, binding.port) in listening and (is_local or not host):
            return Address(host or loopback, binding.port)
    return (
        None if host else min((it for it in listening if it.port == binding.port > 0), default=None)
    )


def _routes(
    host: VirtualHost, callees_at: Callable[[Address], tuple[str, ...]]
) -> tuple[Route, ...]:
    first = sorted(
        host.locations, key=lambda it: (it.path != "/", not it.upstreams, not _is_embedded(it))
    )[:MAX_ROUTES]
    return tuple(
        Route(
            **asdict(it),
            callees=tuple(dict.fromkeys(name for to in it.upstreams for name in callees_at(to))),
        )
        for it in first
    )


def outermost(sites: Sequence[Site]) -> Iterable[Site]:
    """Return ``sites``, with each one that is behind another site's proxy merged into that site."""
    inner = {name for it in sites for name in it.callees if name != it.proxy}
    repeated = {
        (it.proxy, name): it for it in sites if it.proxy in inner for name in it.host_names or ("",)
    }
    found: dict[str, Site] = {}
    # If the link between two proxies is broken, visitors still arrive at the standard port.
    for site in sorted(sites, key=lambda it: (it.proxy in inner, not _has_web_port(it))):
        behind = (
            repeated.get((it, site.name)) or repeated.get((it, ""))
            for it in site.callees
            if it != site.proxy
        )
        further = (
            replace(route, callees=route.callees or (it.proxy,))
            for it in behind
            if it
            for route in it.routes
            if route.callees
            or (route.is_embedded and route.path.startswith("/") and route.path != "/")
        )
        if site.host_names or site.proxy not in inner:
            found.setdefault(site.name, replace(site, routes=(*site.routes, *further)[:MAX_ROUTES]))
    return found.values()


def _has_web_port(site: Site) -> bool:
    return site.address is not None and site.address.port in (80, 443)
