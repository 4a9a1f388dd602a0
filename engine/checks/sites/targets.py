"""Decides what to probe on a map. Paths come from configuration, never from visitors. No I/O."""

import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

from msgspec.structs import replace

from engine.checks.sites.settings import MAX_PATHS, SiteConfig
from engine.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.topology.model import Route, Site, SystemMap
from engine.topology.proxy.model import Address, RouteKind, pattern_scope

GREETING_PORTS = frozenset({21, 24, 25, 110, 143, 587})
"""FTP, LMTP, SMTP, POP3 and IMAP, whose servers speak first."""
FIRST_EPHEMERAL_PORT = 32_768
_COUNTED_PORTS = frozenset({22, 2222, 3306, 5005, 5678, 5900, 5901, 9229})
"""SSH, MySQL, VNC and debuggers, which count or mind a connection without a handshake."""
_ANCHORED_PREFIX = re.compile(r"~\*? \^(/[\w/-]+)")
_SCRIPT_SUFFIXES = frozenset({".cgi", ".fcgi", ".php", ".pl", ".py", ".sh"})
_ACTION = re.compile(
    r"(?i)hook|deploy|build|cron|trigger|callback|notify|logout|purge|flush|clear|reset|restart"
    r"|reload|update|sync|backup|delete|shutdown|well-known|\b(?:run|pull|ping|stop|start)\b"
)
_PROGRAM_ACTION = re.compile(
    _ACTION.pattern + r"|reboot|poweroff|halt|wake|send|install|upgrade|migrat|clean|import|export"
)
"""The same for a single program, which any request runs."""


class PageTarget(NamedTuple):
    """One page of a site."""

    site: Site
    path: str
    route: Route | None
    """The route that most likely serves the page."""
    is_mount: bool = False
    """Whether only files suggest an application there. Its results count once it has served a page."""
    is_requested: bool = True
    """False if only the endpoints of an Ingress's route are checked."""

    @property
    def key(self) -> str:
        return f"{self.site.name}{self.path}"

    @property
    def server(self) -> str:
        """The service to which the probe connects."""
        return self.site.proxy

    @property
    def callees(self) -> tuple[str, ...]:
        return self.route.callees if self.route else ()

    @property
    def has_no_backend(self) -> bool:
        """Whether nothing is known to listen where the proxy passes the request."""
        return bool(self.route and self.route.upstreams and not self.route.callees)

    @property
    def url(self) -> str:
        """The URL that a visitor would request."""
        scheme, default = ("https", 443) if self.site.is_tls else ("http", 80)
        port = self.site.address.port if self.site.address else default
        host = (*self.site.host_names, "localhost")[0]
        return f"{scheme}://{host}{'' if port == default else f':{port}'}{self.path}"


class PortTarget(NamedTuple):
    """A TCP port of a service that no site's probe reaches."""

    server: str
    address: Address
    callees: tuple[str, ...] = ()

    @property
    def key(self) -> str:
        return f"{self.server} port {self.address.port}"


def page_targets(site: Site, settings: Sequence[SiteConfig]) -> list[PageTarget]:
    """Return the front page of ``site``, and the prefix of each further backend or mounted application."""
    if site.address is None and not site.is_ingress:
        return []
    for it in settings:
        if any(fnmatchcase(name, it.name.lower()) for name in (site.name, *site.host_names)):
            return [PageTarget(site, path, _route_of(site, path)) for path in it.paths]
    pages = _entry_pages(site) if site.address else []
    # The endpoints of an Ingress's other backends need no request.
    for route in site.routes if site.is_ingress else ():
        if all(
            it.path != route.path and (it.route and it.route.upstreams) != route.upstreams
            for it in pages
        ):
            pages.append(PageTarget(site, route.path, route, is_requested=False))
    return pages


def _entry_pages(site: Site) -> list[PageTarget]:
    front = _route_of(site, "/")
    found = {front.upstreams if front else (): PageTarget(site, "/", front)}
    mounts: dict[str, PageTarget] = {}
    for route in sorted(site.routes, key=lambda it: len(it.path)):
        path = _entry_path(route.path, has_front=bool(front and front.upstreams))
        if _is_mount(route):
            if _is_worth_probing(route, path, front):
                mounts.setdefault(route.path, PageTarget(site, route.path, route, is_mount=True))
        elif route.upstreams and path and all(it.path != path for it in found.values()):
            found.setdefault(route.upstreams, PageTarget(site, path, route))
    # Within the limit, each backend gets one probe before any gets a second.
    further = []
    for target in mounts.values():
        upstreams = target.route.upstreams if target.route else ()
        if any(it.path == target.path for it in found.values()):
            continue
        if upstreams in found:
            further.append(target)
        else:
            # Nothing else checks this backend, and an API may refuse every probe while it works.
            found[upstreams] = target._replace(is_mount=not upstreams)
    return [*found.values(), *further][:MAX_PATHS]


def _is_mount(route: Route) -> bool:
    """Check whether ``route`` runs the scripts of a directory, or an embedded application, below a prefix."""
    has_scripts = route.is_embedded or bool(route.upstreams and route.directory)
    return has_scripts and route.path.startswith("/") and route.path != "/"


def _is_worth_probing(mount: Route, entry_path: str, front: Route | None) -> bool:
    """Check whether a mount is an application of its own, at which a GET is no action."""
    is_front = front is not None and front.path == "/" and replace(mount, path="/") == front
    program, suffix = posixpath.splitext(posixpath.basename(mount.directory.rstrip("/")))
    is_program = suffix in _SCRIPT_SUFFIXES or (mount.is_embedded and suffix != ".wsgi")
    is_action = _ACTION.search(mount.path) or (
        is_program and (suffix == ".sh" or _PROGRAM_ACTION.search(f"{mount.path} {program}"))
    )
    return bool(entry_path or mount.is_embedded) and not (is_front or is_action)


def _entry_path(path: str, *, has_front: bool) -> str:
    """Return the path at which an application is mounted, or "" if a GET there may be an action."""
    if found := _ANCHORED_PREFIX.fullmatch(path):
        path = found[1]
    is_mount = path.endswith("/") or path == "/api" or (path.count("/") == 1 and not has_front)
    return path if path.startswith("/") and is_mount and not _ACTION.search(path) else ""


def _route_of(site: Site, path: str) -> Route | None:
    matching = (it for it in site.routes if path.startswith(it.path))
    route = max(matching, key=lambda it: (len(it.path), bool(it.upstreams)), default=None)
    if route is not None and route.kind is not RouteKind.FILES:
        return route
    # The index file of a directory may be a script, which a pattern passes to a backend.
    patterns = {
        it.upstreams: it
        for it in site.routes
        if it.upstreams and it.directory and not it.path.startswith("/")
        if path.startswith(pattern_scope(it.path))
    }
    return next(iter(patterns.values())) if len(patterns) == 1 else route


def port_targets(system_map: SystemMap, checked: Collection[str]) -> Iterator[PortTarget]:
    """Yield the mail ports, and the first port of each service that has no other check."""
    covered = {*checked, *(it.proxy for it in system_map.sites)}
    for service in system_map.services:
        if service.is_job or service.kind != "http":
            continue  # A data store has checks in its own protocol.
        addresses = {
            it.port: Address(LOOPBACK_OF_WILDCARD.get(it.host, it.host), it.port)
            for it in sorted((each.address for each in service.listeners), reverse=True)
            if 0 < it.port < FIRST_EPHEMERAL_PORT and it.port not in _COUNTED_PORTS
        }
        others = [] if service.name in covered else sorted(addresses)[:1]
        for port in sorted(addresses.keys() & GREETING_PORTS) or others:
            yield PortTarget(service.name, addresses[port])
