"""The addresses of a workload: Ingress, load balancer, node port or cluster-internal. No I/O."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.integrations.kubernetes.diagnosis.sites import LITERAL_PREFIX
from engine.observe.platforms.discovered import ANY_MACHINE, ExposedAddress, ExposureKind
from engine.observe.platforms.health_checks import is_health_path

HTTP, HTTPS = 80, 443
MAX_NODES = 2
"""Number of nodes on which a node port is tried. All nodes respond alike."""
_WEB_PORTS = {HTTP, HTTPS, 3000, 5000, 8000, 8080, 8443}
_HTTP_PORT_NAME = re.compile(r"https?\b|web\b", re.IGNORECASE)
_NON_HTTP_PORT_NAME = re.compile(r"grpc|metrics", re.IGNORECASE)


class _Probe(NamedTuple):
    """The HTTP endpoint of a workload's readiness or liveness probe."""

    port: int
    path: str


def addresses(
    workload: Mapping[str, Any], fronts: Sequence[Mapping[str, Any]], network_objects: Iterable[Any]
) -> tuple[ExposedAddress, ...]:
    """Return the addresses at which a Kubernetes workload can be reached, best first.

    They are derived from the Services that select the workload, and from the given Ingresses and Nodes.
    """
    network_objects = tuple(network_objects)
    pod = workload["spec"].get("template", {}).get("spec", {})
    probes = tuple(_probes(pod.get("containers") or ()))
    names = {str(it["metadata"]["name"]) for it in fronts}
    namespace = workload["metadata"].get("namespace")
    found = [
        address
        for network_object in network_objects
        if network_object.get("kind") == "Ingress"
        and network_object["metadata"].get("namespace") == namespace
        for address in _by_ingress(network_object, names, probes)
    ]
    for front in fronts:
        found += _by_balancer(front, probes)
    internal_addresses = {
        str(it["metadata"]["name"]): [*_cluster_internal_addresses(it, pod, probes)]
        for it in fronts
    }
    nodes = [
        host for it in network_objects if it.get("kind") == "Node" and (host := _node_host(it))
    ]
    for front in filter(has_node_ports, fronts):
        by_node = [*_by_node(front, nodes[:MAX_NODES], probes)]
        # Without permission to read nodes, still record that the Service is exposed.
        inside = internal_addresses[str(front["metadata"]["name"])]
        found += by_node or (
            msgspec.structs.replace(it, exposure=ExposureKind.NODE) for it in inside
        )
    found += (address for those in internal_addresses.values() for address in those)
    return tuple(dict.fromkeys(found))


def has_node_ports(service: Mapping[str, Any]) -> bool:
    """Check whether a Service has type NodePort. A load balancer's node ports do not count."""
    return bool((service.get("spec") or {}).get("type") == "NodePort")


def _node_host(node: Mapping[str, Any]) -> str:
    """Return the external IP address of ``node``, or else its internal one."""
    addresses_by_type = {
        it["type"]: it["address"] for it in (node.get("status") or {}).get("addresses") or ()
    }
    return _bracketed(
        str(addresses_by_type.get("ExternalIP") or addresses_by_type.get("InternalIP") or "")
    )


def count_address_owners(network_objects: Iterable[Mapping[str, Any]]) -> Counter[str]:
    """Count the Services at each address. Services behind one load balancer may share an address."""
    return Counter(
        host for it in network_objects if it.get("kind") == "Service" for host in _own_hosts(it)
    )


def service_endpoints(
    fronts: Iterable[Mapping[str, Any]], shared: Mapping[str, int]
) -> Iterator[tuple[str, int]]:
    """Yield the (host, port) pairs at which the given Kubernetes Services are reachable.

    Port 0 means all ports. The caller also passes the number of Services at each address, as
    ``count_address_owners`` returns it.
    """
    for front in fronts:
        ports = (front.get("spec") or {}).get("ports") or ()
        for host in _own_hosts(front):
            yield from ((host, it["port"]) for it in ports) if shared[host] > 1 else [(host, 0)]
        yield from ((ANY_MACHINE, it["nodePort"]) for it in ports if it.get("nodePort"))


def _own_hosts(service: Mapping[str, Any]) -> set[str]:
    """Return a Service's internal and external addresses."""
    spec = service.get("spec") or {}
    inside = spec.get("clusterIPs") or [spec.get("clusterIP")]
    found = {*inside, *(spec.get("externalIPs") or ()), *_balancers(service)}
    return {str(it).lower() for it in found if it and it != "None"}


def _by_ingress(
    ingress: Mapping[str, Any], names: set[str], probes: Sequence[_Probe]
) -> Iterator[ExposedAddress]:
    spec = ingress.get("spec") or {}
    secured = {host for it in spec.get("tls") or () for host in it.get("hosts") or ()}
    balancers = _hosts(ingress)
    rules = [
        *(spec.get("rules") or ()),
        {"http": {"paths": [{"backend": spec.get("defaultBackend")}]}},
    ]
    for rule in rules:
        host = str(rule.get("host") or "")
        paths = [
            plain[0] if (plain := LITERAL_PREFIX.match(str(it.get("path") or "/"))) else "/"
            for it in (rule.get("http") or {}).get("paths") or ()
            if ((it.get("backend") or {}).get("service") or {}).get("name") in names
        ]
        if not paths or host.startswith("*"):
            continue
        first = min(paths, key=len)
        pages = [first, *(it.path for it in probes if it.path.startswith(first))]
        scheme = "https" if host in secured else "http"
        for page in dict.fromkeys(pages):
            if host:
                yield ExposedAddress(f"{scheme}://{host}{page}", ExposureKind.INGRESS)
            # Also use the IP address, because not every machine can resolve the name.
            if scheme == "http":
                yield from (
                    ExposedAddress(f"http://{it}{page}", ExposureKind.INGRESS, host)
                    for it in balancers
                )


def _by_balancer(service: Mapping[str, Any], probes: Sequence[_Probe]) -> Iterator[ExposedAddress]:
    pages = dict.fromkeys(["/", *(it.path for it in probes)])
    for host in _hosts(service):
        for port in _ports(service):
            yield from (
                ExposedAddress(f"{_base_url(host, port)}{it}", ExposureKind.BALANCER)
                for it in pages
            )


def _by_node(
    service: Mapping[str, Any], nodes: Iterable[str], probes: Iterable[_Probe]
) -> Iterator[ExposedAddress]:
    pages = dict.fromkeys(["/", *(it.path for it in probes)])
    for node in nodes:
        for port in _ports(service):
            if port.get("nodePort"):
                base_url = _base_url(node, port, port["nodePort"])
                yield from (ExposedAddress(f"{base_url}{it}", ExposureKind.NODE) for it in pages)


def _cluster_internal_addresses(
    service: Mapping[str, Any], pod: Mapping[str, Any], probes: Iterable[_Probe]
) -> Iterator[ExposedAddress]:
    """Yield a Service's cluster-internal URLs, for the ports that appear to serve HTTP.

    These URLs cannot be tested from outside the cluster.
    """
    pages = {it.port: it.path for it in probes}
    host = f"{service['metadata']['name']}.{service['metadata'].get('namespace', 'default')}.svc"
    for port in _ports(service):
        page = pages.get(
            _number(port.get("targetPort") or port["port"], pod.get("containers") or ())
        )
        port_label = f"{port.get('name', '')} {port.get('appProtocol', '')}"
        if page or port["port"] in _WEB_PORTS or _HTTP_PORT_NAME.search(port_label):
            yield ExposedAddress(
                f"{_base_url(host, port)}{page or '/'}", ExposureKind.CLUSTER_INTERNAL
            )


def _ports(service: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [
        it
        for it in (service.get("spec") or {}).get("ports") or ()
        if it.get("protocol", "TCP") == "TCP"
        and not _NON_HTTP_PORT_NAME.search(str(it.get("name", "")))
    ]


def _base_url(host: str, port: Mapping[str, Any], at: int = 0) -> str:
    """Return the base URL for a Kubernetes Service's port, optionally with a different port number."""
    number = at or port["port"]
    is_secure = port["port"] == HTTPS or "https" in (port.get("name"), port.get("appProtocol"))
    scheme, usual = ("https", HTTPS) if is_secure else ("http", HTTP)
    return f"{scheme}://{host}{'' if number == usual else f':{number}'}"


def _hosts(thing: Mapping[str, Any]) -> list[str]:
    """Return the hosts of an object's load balancer, formatted for a URL."""
    return [_bracketed(it) for it in _balancers(thing)]


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _balancers(thing: Mapping[str, Any]) -> list[str]:
    balancer = (thing.get("status") or {}).get("loadBalancer") or {}
    found = (str(it.get("hostname") or it.get("ip") or "") for it in balancer.get("ingress") or ())
    return [it for it in found if it]


def _probes(containers: Sequence[Mapping[str, Any]]) -> Iterator[_Probe]:
    for container in containers:
        for kind in ("readinessProbe", "livenessProbe"):
            http_get = (container.get(kind) or {}).get("httpGet") or {}
            path = str(http_get.get("path") or "/")
            # Other paths could contain a secret.
            if http_get and is_health_path(path):
                yield _Probe(_number(http_get.get("port"), containers), path)


def _number(port: int | str | None, containers: Iterable[Mapping[str, Any]]) -> int:
    """Resolve a named container port to its number."""
    if isinstance(port, int):
        return port
    named = [it for one in containers for it in one.get("ports") or () if it.get("name") == port]
    return int(named[0]["containerPort"]) if named else 0
