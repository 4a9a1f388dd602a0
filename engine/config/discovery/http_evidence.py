"""Decides which ports are known to speak HTTP, and which of their pages discovery may request. No I/O.

A server of another protocol may store or execute the lines of a request, so no port is tried out.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.telemetry.redirects import port_of
from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.model import Address, Location
from engine.observe.topology.reachable import (
    is_private_path,
    reaches_private_front,
    why_front_is_private,
)

WEB_PORTS = frozenset({80, 443})
_LOCAL_HOST = re.compile(r"localhost|127\.[\d.]+|0\.0\.0\.0|::1?|[*+]?|host\.docker\.internal")
_API = re.compile(r"/api(?:/v\d+)?/?")
_URL = re.compile(r"\bhttps?://(?:[^\s/@]{1,200}@)?(\[[\da-f:]+\]|[\w.*+-]{0,253}):(\d{1,5})\b")
_LABELLED_PORT = re.compile(
    r"(?<![a-z])(?:https?|web)(?:[\s._-]{0,3}(?:server|listen\w{0,3}|started|running|on|at|port|addr\w{0,3}"
    r"|bind|socket|nio)){0,5}[\s=:\"'-]{1,5}(?:(?:[\d.]{7,15}|localhost|\[::1?\]):)?(\d{2,5})\b(?!\.\d)"
    r"|\b(\d{2,5}) \(https?\b"
)
"""As in ``HTTP_PORT=3000``, ``--http :9000`` and ``started on port 8080 (http)``."""
_SERVER_PROGRAM = re.compile(
    r"(?m)(?:^|[/\s])(?:g?unicorn|uvicorn|hypercorn|daphne|granian|waitress-serve|flask|fastapi|runserver"
    r"|http\.server|streamlit|puma|rackup|next-server|node-red|lighttpd|varnishd|gitea|forgejo"
    r"|grafana(?:-server)?|prometheus|alertmanager|victoria-metrics|\w{1,30}[_-]exporter|php[\d.]*\s-s)(?=$|[\s:])"
)
_SERVER_CODE = re.compile(
    r"\bhttp\.server\b|\bwsgiref\b|\baiohttp(?:\.| import [\w, ]{0,80})web\b|\bhttps?[\"']?\)?\.createserver\b"
    r"|\b(?:import|from) (?:flask|fastapi|bottle|sanic|starlette|tornado\.web|uvicorn)\b|\b(?:bun|deno)\.serve\b"
    r"|createserver[\w\s,]{0,80}\} (?:from |= require\()[\"'](?:node:)?https?[\"']"
    r"|[\"'](?:express|fastify|koa|hono|@hapi/hapi|@nestjs/platform-\w+|sinatra|webrick)[\"']"
)
_SERVED_REQUEST = re.compile(r"\b(?:get|post|head) /\S{0,2000}(?: http/[\d.]+\"?)? [1-5]\d\d\b")


class ServiceTexts(NamedTuple):
    """What can be read about a running service, in lower case. It may contain passwords."""

    ports: tuple[int, ...] = ()
    """The ports on which it listens in its own network."""
    command: str = ""
    settings: str = ""
    code: str = ""
    """Its main script and its package manifest."""
    log: str = ""


def with_known_http(
    service: DiscoveredService,
    services: Sequence[DiscoveredService],
    texts: Mapping[str, ServiceTexts],
    own_addresses: Sequence[str] = (),
    named: Sequence[Address] | None = None,
) -> DiscoveredService:
    """Return ``service`` with the ports that may get a request. ``services`` need their virtual hosts.

    A caller that examines many services passes ``named``, the result of ``named_addresses``.
    """

    def is_at(address: Address, port: int) -> bool:
        if address.host in service.hosts:
            return address.port == service.inner_port(port)
        if address.port != port:
            return False
        return bool(_LOCAL_HOST.fullmatch(address.host)) or address.host in own_addresses

    own = texts.get(service.name, ServiceTexts())
    named = named_addresses(texts) if named is None else named
    stated = _stated_ports(service, own)
    locations = [at for it in services for host in it.virtual_hosts for at in host.locations]
    ports, proxied, without_front_page = list[int](), list[int](), list[int]()
    for port in service.ports:
        routes = [it for it in locations if any(is_at(at, port) for at in it.upstreams)]
        is_known = service.inner_port(port) in stated or any(is_at(it, port) for it in named)
        if routes:
            is_known = any(map(_is_public_http, routes))
            proxied.append(port)
        if is_known or any(port_of(urlsplit(it)) == port for it in service.pages):
            ports.append(port)
        if routes and not service.virtual_hosts and not any(map(_serves_front_page, routes)):
            without_front_page.append(port)
    return replace(
        service,
        http_ports=tuple(ports),
        mounted_ports=tuple(without_front_page),
        proxied_ports=tuple(proxied),
    )


def named_addresses(texts: Mapping[str, ServiceTexts]) -> list[Address]:
    """Return the addresses of the HTTP URLs in the services' commands and settings."""
    return [at for it in texts.values() for at in _urls_in(f"{it.command}\n{it.settings}")]


def _is_public_http(route: Location) -> bool:
    """Check whether a route speaks HTTP to a whole application. A hook may act on any request."""
    is_application = _serves_front_page(route) or route.health_path or _API.fullmatch(route.path)
    is_open = not route.is_restricted or (route.path == "/" and not why_front_is_private(route))
    return route.protocol in ("", "http", "https") and bool(is_application) and is_open


def _serves_front_page(route: Location) -> bool:
    if route.audience is Audience.LOOPBACK:
        return False
    return route.path == "/" or not route.path.startswith(("/", "=", "~"))


def _stated_ports(service: DiscoveredService, own: ServiceTexts) -> set[int]:
    """Return the HTTP ports, in the service's own network, that its settings, log or code show."""
    if service.virtual_hosts:
        bindings = (at for it in service.virtual_hosts for at in it.bindings)
        return {it.port for it in bindings if not it.is_http2_only}
    text = f"{own.command}\n{own.settings}\n{own.log}"
    found = {it.port for it in _urls_in(text) if _LOCAL_HOST.fullmatch(it.host)} | WEB_PORTS
    found.update(int(it[1] or it[2]) for it in _LABELLED_PORT.finditer(text))
    # With several ports, these signs do not show which one is meant.
    if len(own.ports) == 1 and (
        _SERVER_PROGRAM.search(own.command)
        or _SERVER_CODE.search(f"{own.command}\n{own.code}")
        or _SERVED_REQUEST.search(own.log)
    ):
        found.update(own.ports)
    return found


def _urls_in(text: str) -> Iterator[Address]:
    return (Address(it[1].strip("[]"), int(it[2])) for it in _URL.finditer(text))


def may_request(services: Iterable[DiscoveredService], url: str, host: str) -> bool:
    """Check whether discovery may request a local ``url`` with the Host header ``host``."""
    parts, name = urlsplit(url), host.partition(":")[0].lower()
    port, path = port_of(parts), parts.path or "/"
    owners = [it for it in services if port in it.ports]
    owners = [it for it in owners if it.listeners.get(port) == parts.hostname] or owners
    for service in owners:
        if url in service.pages:
            return True
        if port not in service.web_ports or (path == "/" and port in service.mounted_ports):
            return False
        inner = service.inner_port(port)
        hosts = [it for it in service.virtual_hosts if any(at.port == inner for at in it.bindings)]
        # Without a matching name, any of them may be the default one.
        hosts = [it for it in hosts if name in it.names] or hosts
        if any(
            is_private_path(it.locations, path) or reaches_private_front(it.locations, path)
            for it in hosts
        ):
            return False
    return True
