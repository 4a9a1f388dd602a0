"""Derives the sites and the instances on the map from a namespace's objects. No I/O."""

import ipaddress
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from engine.integrations.kubernetes.diagnosis.cluster import NamespaceSnapshot
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject, NamespaceObjects
from engine.integrations.kubernetes.diagnosis.routes import RouteDiagnoser
from engine.observe.topology.builder import MAX_SITES
from engine.observe.topology.model import Instance, Omission, Route, Service, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.topology.sites import MAX_ROUTES

MAX_INSTANCES = 500
"""The limit for one workload. The map is part of every check report."""
LITERAL_PREFIX = re.compile(r"/[\w./~-]*")
"""Matches the literal prefix of an Ingress path, before any controller-specific pattern."""
_NOT_MONITORED = "This Ingress host leads to no monitored workload."


def namespace_map(
    things: NamespaceObjects, services: Mapping[str, str], earlier: Iterable[Site] = ()
) -> SystemMap:
    """Return a site for each host of each Ingress, and the pods of each monitored workload.

    ``services`` maps titles such as ``Deployment orders`` to service names. A route that has lost
    its endpoints keeps the workloads that it had in the ``earlier`` sites.
    """
    namespace = _Namespace(things, services, earlier)
    found = [
        it for ingress in namespace.cluster.kinds["Ingress"] for it in namespace.sites(ingress)
    ]
    return SystemMap(
        sites=tuple(it for it in found if isinstance(it, Site)),
        services=tuple(
            Service(name, instances=namespace.instances(title)) for title, name in services.items()
        ),
        omissions=tuple(it for it in found if isinstance(it, Omission)),
    )


def with_namespaces(machine: SystemMap, namespaces: Iterable[SystemMap]) -> SystemMap:
    """Add the namespaces to a machine's map. The Ingresses that share a host are one site."""
    parts, sites = list(namespaces), dict[str, Site]()
    own = {name for it in machine.sites for name in (it.name, *it.host_names)}
    for site in (it for part in parts for it in part.sites if it.name not in own):
        if (first := sites.get(site.name)) is not None:
            routes = tuple(dict.fromkeys((*first.routes, *site.routes)))
            # One Ingress with a certificate secures the whole host.
            best = max(first, site, key=lambda it: (it.address is not None, it.is_tls))
            sites[site.name] = replace(best, routes=routes[:MAX_ROUTES])
        else:
            sites[site.name] = site
    pods = {it.name: it.instances for part in parts for it in part.services}
    room = max(0, MAX_SITES - len(machine.sites))
    omissions = [it for part in parts for it in part.omissions if it.subject not in sites]
    if len(sites) > room:
        reason = f"A map has at most {MAX_SITES} sites."
        omissions.insert(
            0, Omission(f"{len(sites) - room} Ingress hosts", reason, hides_sites=True)
        )
    return replace(
        machine,
        sites=(*machine.sites, *[sites[it] for it in sorted(sites)][:room]),
        services=tuple(
            replace(it, instances=pods.get(it.name, it.instances)) for it in machine.services
        ),
        omissions=(*machine.omissions, *omissions[:MAX_SITES]),
        is_partial=any(it.is_partial for it in parts),
    )


class _Namespace:
    def __init__(
        self, things: NamespaceObjects, services: Mapping[str, str], earlier: Iterable[Site]
    ) -> None:
        self.cluster = cluster = NamespaceSnapshot(things, 0)
        makers = [it for it in things.workloads if cluster.maker(it.metadata, it.title) == it.title]
        self._routes = RouteDiagnoser(cluster, makers)
        self._names = services
        self._earlier = {(site.name, it.path): it.callees for site in earlier for it in site.routes}
        self._is_current = all(map(cluster.is_listed, ("Ingress", "Service", "Pod")))

    def instances(self, title: str) -> tuple[Instance, ...]:
        pods = self.cluster.pods[title] if self.cluster.is_listed("Pod") else ()
        running = (it for it in pods if it.alive and not it.metadata.deletion_timestamp)
        placed = sorted((it.spec.node_name, it.metadata.name) for it in running)
        return tuple(Instance(0, node=node, pod=name) for node, name in placed[:MAX_INSTANCES])

    def sites(self, ingress: KubernetesObject) -> Iterator[Site | Omission]:
        name, namespace = ingress.metadata.name, ingress.metadata.namespace
        secured = {host for it in ingress.spec.get("tls") or () for host in it.get("hosts") or ()}
        balancer = _balancer(ingress)
        for host, backends in _backends_by_host(ingress.spec).items():
            is_tls = not secured.isdisjoint((host, f"*.{host.partition('.')[2]}"))
            port, title = 443 if is_tls else 80, host or f"{name}.{namespace}:80"
            routes = [self._route(title, namespace, *it) for it in backends[:MAX_ROUTES]]
            has_workload = any(self._routes.behind.get(it["name"]) for _, it in backends)
            if has_workload and not any(it.callees for it in routes):
                yield Omission(title, _NOT_MONITORED)
                continue
            yield Site(
                title,
                f"Ingress {namespace}/{name}",
                host_names=(host,) if host else (),
                # No request can name a wildcard.
                address=Address(balancer, port) if balancer and "*" not in host else None,
                is_tls=is_tls,
                routes=tuple(routes),
                is_ingress=True,
            )

    def _route(self, site: str, namespace: str, path: str, backend: Mapping[str, Any]) -> Route:
        name, wanted = backend["name"], backend.get("port") or {}
        service = self._routes.services.get(name)
        ports = (service.spec.get("ports") or ()) if service else ()
        named = (it.get("port") for it in ports if it.get("name") == wanted.get("name"))
        port = wanted.get("number") or next(named, 0)
        has_endpoint: bool | None = self._routes.has_port(name, port or wanted.get("name"))
        if service is not None and has_endpoint:
            # Without a selector, something other than Kubernetes provides the endpoints.
            is_direct = service.selector and not service.spec.get("publishNotReadyAddresses")
            has_endpoint = not self._routes.leads_nowhere(service) if is_direct else None
        workloads = self._routes.behind.get(name, ())
        # Beside a workload with pods, one that is scaled to zero is an idle variant.
        active = [it for it in workloads if it.replicas != 0] or workloads
        callees = [self._names[it.title] for it in active if it.title in self._names]
        if not (workloads or has_endpoint):
            monitored = self._names.values()
            callees = [it for it in self._earlier.get((site, path), ()) if it in monitored]
        return Route(
            path,
            RouteKind.UPSTREAM,
            (Address(f"{name}.{namespace}.svc", port or 0),),
            tuple(sorted(callees)),
            has_endpoint=has_endpoint if self._is_current else None,
        )


def _backends_by_host(spec: Mapping[str, Any]) -> dict[str, list[tuple[str, Mapping[str, Any]]]]:
    """Return the paths and Services of each host, shortest path first. "" stands for any host."""
    found: dict[str, list[tuple[str, Mapping[str, Any]]]] = {}
    default = (spec.get("defaultBackend") or {}).get("service")
    for rule in spec.get("rules") or [{}]:
        backends = found.setdefault(str(rule.get("host") or ""), [])
        for it in (rule.get("http") or {}).get("paths") or ():
            if service := (it.get("backend") or {}).get("service"):
                literal = LITERAL_PREFIX.match(str(it.get("path") or "/"))
                backends.append((literal[0] if literal else "/", service))
    for backends in found.values():
        if default and all(path != "/" for path, _ in backends):
            backends.append(("/", default))
        backends.sort(key=lambda it: len(it[0]))
    return {host: it for host, it in found.items() if it}


def _balancer(ingress: KubernetesObject) -> str:
    """Return the address that the controller has published, or "" if there is none to probe."""
    for it in (ingress.status.get("loadBalancer") or {}).get("ingress") or ():
        host = str(it.get("ip") or it.get("hostname") or "")
        try:
            address = ipaddress.ip_address(host)
        except ValueError:
            return host
        # A cloud's metadata service has a link-local address.
        if not (address.is_link_local or address.is_multicast or address.is_unspecified):
            return host
    return ""
