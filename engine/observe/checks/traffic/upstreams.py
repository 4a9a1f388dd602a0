"""Attributes an upstream in a proxy's log to a service and a replica. No I/O."""

import re
from collections.abc import Iterable, Sequence
from urllib.parse import urlsplit

import msgspec

from engine.observe.checks.collector import ServiceTarget

LOOPBACK_HOSTS = frozenset({"127.0.0.1", "::1", "localhost", "0.0.0.0"})  # noqa: S104
ROUTED = "service:"
"""Precedes the name of the service that the map gives for a request with no logged upstream."""
NO_SERVER = "<NOSRV>"
"""HAProxy's name for the server of a request that no server could take."""


class Listener(msgspec.Struct, frozen=True):
    """Where one replica of a service can be reached."""

    service: str
    replica: str
    """The container's name, or the process id as in ``process 812``."""
    network: str
    """The id of the network namespace."""
    addresses: frozenset[str] = frozenset()
    ports: frozenset[int] = frozenset()
    sockets: frozenset[str] = frozenset()
    """The paths of its Unix sockets."""


class Upstream(msgspec.Struct, frozen=True):
    """The service and the replica behind an upstream. Either is empty if it is unknown."""

    service: str = ""
    replica: str = ""
    is_guess: bool = False
    """Whether ``service`` is merely the only known backend of the proxy."""
    site: str = ""
    """A site that uses the upstream. The upstreams of different sites are not replicas."""
    pool: tuple[str, ...] = ()
    """The services on several machines among which the proxy balances these requests."""


def resolve_upstream(
    name: str,
    proxy: ServiceTarget,
    services: Sequence[ServiceTarget],
    listeners: Sequence[Listener],
) -> Upstream:
    """Return what is behind the upstream ``name`` of ``proxy``. ``name`` is empty if not logged."""
    if name.startswith(ROUTED) and not name[len(ROUTED) :].isdigit():
        return Upstream(name.removeprefix(ROUTED))
    host, _, port = name.rpartition(":")
    host, is_address = host.strip("[]"), port.isdigit()
    others = [it for it in listeners if it.service != proxy.name]
    if host == "unix":
        matches = [it for it in others if port in it.sockets]
    elif is_address:
        own = {it.network for it in listeners if it.service == proxy.name}
        matches = [it for it in others if _is_at(it, host, int(port), own)]
    else:
        matches = []
    if len({it.service for it in matches}) == 1:
        return Upstream(matches[0].service, matches[0].replica if len(matches) == 1 else "")
    candidates = [it for it in services if it.name != proxy.name and not it.is_job]
    named = _only(
        it.name for it in candidates if is_address and _has_health_at(it, host, int(port))
    ) or _named_in(host if is_address else name, proxy, candidates)
    guess = only_dependency(proxy, services)
    return Upstream(named) if named else Upstream(guess, is_guess=bool(guess))


def only_dependency(proxy: ServiceTarget, services: Sequence[ServiceTarget]) -> str:
    """Return the only HTTP service that ``proxy`` calls, or an empty string."""
    known = {it.name: it for it in services}
    # A service on another machine is known only by its name.
    called = [known.get(it) or ServiceTarget(name=it) for it in proxy.calls]
    called = [it for it in called if it.kind == "http" and not it.is_job]
    return _only(it.name for it in called) or _only(
        it.name for it in called if not it.health_url.startswith("tcp:")
    )


def _is_at(listener: Listener, host: str, port: int, proxy_networks: set[str]) -> bool:
    if listener.network in proxy_networks:
        return port in listener.ports and (host in LOOPBACK_HOSTS or host in listener.addresses)
    # A container has its own address, which identifies it even while it does not listen.
    return host not in LOOPBACK_HOSTS and host in listener.addresses


def _has_health_at(service: ServiceTarget, host: str, port: int) -> bool:
    try:
        url = urlsplit(service.health_url)
        return url.port == port and (url.hostname == host or {url.hostname, host} <= LOOPBACK_HOSTS)
    except ValueError:
        return False


def _named_in(name: str, proxy: ServiceTarget, candidates: Sequence[ServiceTarget]) -> str:
    """Return the service that ``name`` mentions, as ``app/web1`` and ``web@docker`` mention ``web``."""
    words = f"-{re.sub(r'[^a-z0-9]+', '-', name.lower())}-"
    named = [
        it.name
        for it in candidates
        if it.kind == "http"
        and re.search(rf"-{re.sub(r'[^a-z0-9]+', '-', it.name.lower())}\d*-", words)
    ]
    return _only(it for it in named if it in proxy.calls) or ("" if proxy.calls else _only(named))


def _only(names: Iterable[str]) -> str:
    distinct = set(names)
    return distinct.pop() if len(distinct) == 1 else ""
