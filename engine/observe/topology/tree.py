"""Arranges a map as a tree, for the terminal and for screens. No I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from engine.core.quantities import pluralize
from engine.observe.topology.builder import is_external
from engine.observe.topology.externals import title_of
from engine.observe.topology.model import Connection, Instance, Omission, Route, Site, SystemMap
from engine.observe.topology.proxy.model import RouteKind

MAX_DEPTH, MAX_LISTENERS_SHOWN, MAX_NODES_SHOWN = 8, 3, 3


class TreeNode(NamedTuple):
    """One line of the tree. A service's dependencies are listed only where it first appears."""

    kind: Literal["site", "service", "external", "route"]
    name: str
    detail: str = ""
    children: tuple[TreeNode, ...] = ()
    detail_without_node: str | None = None
    """``detail`` without the service's node. None if it names no such node."""


def tree_of(system_map: SystemMap) -> list[TreeNode]:
    """Return a node for each site, followed by the services that no site leads to."""
    tree = _Tree(system_map)
    roots = [tree.site(it) for it in system_map.sites]
    called = {it.callee for it in system_map.connections}
    rest = sorted(system_map.services, key=lambda it: (it.name in called, it.name))
    return roots + [tree.callee(it.name, "", 0) for it in rest if it.name not in tree.listed]


class _Tree:
    def __init__(self, system_map: SystemMap) -> None:
        self.listed: set[str] = set()
        self._services = {it.name: it for it in system_map.services}
        self._titles = {
            it.name: f"external {title_of(it.kind)}" for it in system_map.externals if it.kind
        }
        self._calls: dict[str, list[Connection]] = defaultdict(list)
        routed = {(it.proxy, name) for it in system_map.sites for name in it.callees}
        for it in sorted(system_map.connections, key=lambda it: it.callee):
            if (it.caller, it.callee) not in routed:
                self._calls[it.caller].append(it)

    def site(self, site: Site) -> TreeNode:
        first: dict[object, Route] = {}
        for it in site.routes:
            if it.path == "/" or it.kind is RouteKind.UPSTREAM or it.is_embedded:
                first.setdefault(it.upstreams or (it.kind, it.is_embedded), it)
        port = f" on port {site.address.port}" if site.address else ""
        detail = f"{site.proxy}, {'HTTPS' if site.is_tls else 'HTTP'}{port}"
        detail += f"; on node {site.node}" if site.node else ""
        return TreeNode(
            "site",
            site.name,
            detail,
            tuple(it for each in first.values() for it in self._route(each, site.proxy)),
        )

    def _route(self, route: Route, proxy: str) -> list[TreeNode]:
        if route.callees or route.is_embedded:
            return [self.callee(it, f"route {route.path}", 1) for it in route.callees or (proxy,)]
        addresses = ", ".join(map(str, route.upstreams))
        text = {
            RouteKind.UPSTREAM: f"no known service at {addresses}"
            if addresses
            else "a backend that each request selects",
            RouteKind.FILES: f"files in {route.directory}" if route.directory else "files",
            RouteKind.REDIRECT: "a redirect",
            RouteKind.RESPONSE: "a response of the proxy",
        }[route.kind]
        return [TreeNode("route", text, f"route {route.path}")]

    def callee(self, name: str, reason: str, depth: int) -> TreeNode:
        if is_external(name):
            return TreeNode("external", name, f"{reason}; {self._titles.get(name, 'external')}")
        if name in self.listed or depth > MAX_DEPTH:
            return TreeNode("service", name, reason)
        self.listed.add(name)
        calls = (
            self.callee(it.callee, ", ".join(it.known_by), depth + 1) for it in self._calls[name]
        )
        detail = "; ".join(filter(None, (reason, *self._facts(name))))
        if (service := self._services.get(name)) is None or not service.node:
            return TreeNode("service", name, detail, tuple(calls))
        with_node = "; ".join(filter(None, (detail, f"on node {service.node}")))
        return TreeNode("service", name, with_node, tuple(calls), detail)

    def _facts(self, name: str) -> Iterator[str]:
        if (service := self._services.get(name)) is None:
            return
        yield service.resource.removesuffix(f" {name}")
        # Beside a port, Unix sockets are mostly internal.
        public = [it for it in service.listeners if it.address.port or it.pool]
        texts = list(
            dict.fromkeys(
                (it.address.path or f"port {it.address.port}")
                + (f" of pool {it.pool}" if it.pool else "")
                for it in sorted(
                    public or service.listeners, key=lambda it: (it.address.path, it.address.port)
                )
            )
        )
        more = len(texts) - MAX_LISTENERS_SHOWN
        yield ", ".join(texts[:MAX_LISTENERS_SHOWN]) + (f" and {more} more" if more > 0 else "")
        yield "job" if service.is_job else ""
        yield _instances_text(service.instances)
        yield "monitored only" if service.is_monitored_only else ""


def _instances_text(instances: Sequence[Instance]) -> str:
    count, nodes = len(instances), sorted({it.node for it in instances if it.pod})
    if not nodes:
        return f"{count} instances" if count > 1 else ""
    where = ", ".join(nodes) if len(nodes) <= MAX_NODES_SHOWN else f"{len(nodes)} nodes"
    return f"{pluralize(count, 'pod')} on {where}"


def tree_lines(
    roots: Sequence[TreeNode], state_of: Callable[[TreeNode], str] = lambda _: ""
) -> Iterator[str]:
    """Yield the lines of a tree. ``state_of`` gives the text that follows a node's name."""
    return (branch + line_text(it.name, state_of(it), it.detail) for branch, it in branches(roots))


def branches(roots: Sequence[TreeNode]) -> Iterator[tuple[str, TreeNode]]:
    """Yield each node from top to bottom, with the drawing that precedes its name."""

    def walk(node: TreeNode, first: str, rest: str) -> Iterator[tuple[str, TreeNode]]:
        yield first, node
        for number, it in enumerate(node.children, 1):
            branch, below = ("└─ ", "   ") if number == len(node.children) else ("├─ ", "│  ")
            yield from walk(it, rest + branch, rest + below)

    return (line for it in roots for line in walk(it, "", ""))


def line_text(name: str, state: str = "", detail: str = "") -> str:
    """Return the text of one line, without control characters."""
    return _printable("  ".join(filter(None, (name, state, detail and f"({detail})"))))


def omission_lines(omissions: Iterable[Omission]) -> Iterator[str]:
    """Yield one line for each reason, with what was left out for it."""
    subjects: dict[str, dict[str, None]] = defaultdict(dict)
    for it in omissions:
        subjects[it.reason][it.subject] = None
    return (_printable(f"{', '.join(names)}: {reason}") for reason, names in subjects.items())


def _printable(text: str) -> str:
    return "".join(it if it.isprintable() else " " for it in text)
