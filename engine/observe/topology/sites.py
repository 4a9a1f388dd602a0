"""Derives the sites of a proxy from its virtual hosts. No I/O."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Sequence

from msgspec.structs import asdict, replace

from engine.observe.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.observe.topology.model import Omission, Route, Site
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    UNREAD_PATHS,
    Address,
    Binding,
    Location,
    RouteKind,
    VirtualHost,
    host_names,
)
from engine.observe.topology.readings import ServiceReading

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
    shadowed, routed = list[tuple[str, VirtualHost]](), set[Address]()
    sharing = Counter(
        port for host in proxy.proxy.hosts for port in {it.port for it in host.bindings}
    )
    redirecting = {
        (name, at.port)
        for it in filter(_redirects, proxy.proxy.hosts)
        for name in it.names
        for at in it.bindings
    }
    for host in sorted(proxy.proxy.hosts, key=_rank):
        bindings = sorted(host.bindings, key=_binding_rank)
        served = ((it, at) for it in bindings if (at := _address(it, listening, proxy)))
        binding, address = next(served, (bindings[0] if bindings else Binding("", 0), None))
        # Beside other virtual hosts, only a request that names the address reaches this one.
        literal = host.names or (host.address_names if sharing[binding.port] > 1 else ())
        names = (*literal, *host.name_patterns)
        name = _free_name(host, names, binding, proxy.name, taken)
        if not name or (host.names and _is_alias(host, taken)):
            shadowed.append((f"{(*names, proxy.name)[0]}:{binding.port}", host))
            continue
        taken |= dict.fromkeys((name, *names), host)
        has_files = _has(host, RouteKind.FILES) and not _redirects(host)
        if not (host.names or _has_application(host) or (has_files and (names or not has_names))):
            yield Omission(name, "This virtual host has neither a host name nor a backend.")
            continue
        routes = _routes(host, callees_at)
        routed.update(to for it in routes for to in it.upstreams)
        if any(it.path == UNREAD_PATHS.path for it in routes):
            yield Omission(
                name, f"Only {MAX_LOCATIONS} rules of a site are read.", hides_sites=True
            )
        yield Site(
            name,
            proxy.name,
            host_names=tuple(sorted(literal, key=lambda it: it != name))[:MAX_HOST_NAMES],
            address=address,
            is_tls=binding.is_tls,
            has_proxy_protocol=binding.has_proxy_protocol,
            routes=routes,
            access_logs=tuple(dict.fromkeys(it.path for it in host.access_logs)),
            error_logs=host.error_logs,
            certificates=host.certificates,
            needs_client_certificate=binding.needs_client_certificate,
            is_http2_only=binding.is_http2_only,
            name_patterns=host.name_patterns[:MAX_HOST_NAMES],
            redirected_names=_redirected_names(host, binding.port, redirecting),
        )
    for name, host in shadowed:
        # Beside a redirect to HTTPS, a backend only answers the challenges for certificates.
        if not routed.issuperset(
            to for it in host.locations if ".well-known" not in it.path for to in it.upstreams
        ):
            yield Omission(
                name, "Another virtual host has the same name and other backends.", hides_sites=True
            )


def _redirected_names(
    host: VirtualHost, port: int, redirecting: Container[tuple[str, int]]
) -> tuple[str, ...]:
    twins = (it[4:] if it.startswith("www.") else f"www.{it}" for it in host.names[:MAX_HOST_NAMES])
    return tuple(it for it in twins if it not in host.names and (it, port) in redirecting)


def _binding_rank(it: Binding) -> tuple[bool, ...]:
    return it.has_proxy_protocol, it.needs_client_certificate, it.is_http2_only, not it.is_tls


def _free_name(
    host: VirtualHost,
    names: Sequence[str],
    binding: Binding,
    proxy: str,
    taken: dict[str, VirtualHost],
) -> str:
    """Return the name of the site of ``host``, or an empty string if it is part of a known site."""
    options = list(host.names or names)
    if not names or (_has_application(host) and binding.port not in _WEB_PORTS):
        options.append(f"{(*names, proxy)[0]}:{binding.port}")
    if not names and binding.host and _has_application(host):
        options.append(str(Address(binding.host, binding.port)))
    return next((it for it in options if it not in taken), "")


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


def _rank(host: VirtualHost) -> tuple[bool, ...]:
    is_public = any(it.port in _WEB_PORTS for it in host.bindings)
    is_placeholder = not (host.names or _has_application(host))
    return (
        _redirects(host),
        is_placeholder,
        not is_public,
        not any(it.is_tls for it in host.bindings),
        all(it.is_tls and it.port == 80 for it in host.bindings),
    )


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
    return _bounded(
        [
            Route(
                **asdict(it),
                callees=tuple(
                    dict.fromkeys(name for to in it.upstreams for name in callees_at(to))
                ),
            )
            for it in sorted(host.locations, key=lambda it: it.path != "/")
        ]
    )


def _bounded(routes: Sequence[Route]) -> tuple[Route, ...]:
    """Keep the main routes, every restriction and a route to each backend, in their order."""
    ranked = sorted(routes, key=lambda it: (it.path != "/", not it.upstreams, not it.is_embedded))
    kept = {*ranked[:MAX_ROUTES], *{it.upstreams: it for it in reversed(ranked)}.values()}
    found = [it for it in routes if it in kept or it.is_restricted]
    rest = [Route(**asdict(UNREAD_PATHS))] if found[MAX_LOCATIONS:] else []
    return (*found[:MAX_LOCATIONS], *rest)


def outermost(sites: Sequence[Site], in_containers: Container[str] = ()) -> Iterable[Site]:
    """Return ``sites``, with each one that is behind another site's proxy merged into that site."""
    inner = {name for it in sites for name in it.callees if name != it.proxy}
    repeated = {
        (it.proxy, name): it
        for it in sites
        if it.proxy in inner
        for name in (*it.host_names, *it.name_patterns, *[""] * (not _has_full_name(it)))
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
            replace(
                route,
                callees=route.callees or (it.proxy,),
                inner_proxy=it.proxy * (it.proxy in in_containers),
            )
            for it in behind
            if it
            for route in it.routes
            if route.callees
            or route.is_restricted
            or (route.is_embedded and route.path.startswith("/") and route.path != "/")
        )
        if _has_full_name(site) or site.proxy not in inner:
            found.setdefault(site.name, replace(site, routes=_bounded((*site.routes, *further))))
    return found.values()


def shadowed_sites(candidates: Sequence[Site], kept: Sequence[Site]) -> Iterator[Omission]:
    """Yield each site that was dropped for its name, although no other proxy leads to its own."""
    inner = {name for it in candidates for name in it.callees}
    by_name = {it.name: it for it in kept}
    for it in candidates:
        front = by_name.get(it.name, it)
        # A cache between the two, such as Varnish, hides their link.
        may_be_behind = not _has_web_port(it) and any(at.upstreams for at in front.routes)
        if front.proxy != it.proxy and not (it.proxy in inner or may_be_behind):
            reason = f"{front.proxy} has a site with the same name."
            yield Omission(f"{it.name} in {it.proxy}", reason, hides_sites=True)


def _has_full_name(site: Site) -> bool:
    return bool(host_names(site.host_names) or site.name_patterns)


def _has_web_port(site: Site) -> bool:
    return site.address is not None and site.address.port in (80, 443)
