"""Inference of the calls between discovered services, with the evidence for each. No I/O."""

from collections.abc import Collection, Iterable, Mapping
from itertools import product

import msgspec

from engine.observe.platforms.discovered import (
    ANY_MACHINE,
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
    StartupSettings,
)
from engine.observe.platforms.registry import binding_type

MIN_HOST_LENGTH = 2
"""Minimum length of a host name to search for. A service called ``a`` would match any text."""
MIN_SERVICES_SHARING = 3
"""Number of services that must share a variable before it counts as inherited.

Two services with the same variable may really call the same service.
"""


def infer_calls(
    services: Iterable[DiscoveredService], seen: Mapping[str, frozenset[str]]
) -> tuple[DiscoveredCall, ...]:
    """Return the calls between ``services``, each with its strongest evidence.

    One kind of evidence is the observed connections of each caller (``seen``). A guess from start
    order is dropped if there is a call in the opposite direction, because a proxy may start before
    its backend.
    """
    known = _without_shared_variables(services)
    namespaces = {_namespace_of(it) for it in known} - {""}
    found: dict[tuple[str, str], CallEvidence] = {}
    for caller in known:
        for callee in known:
            if caller is callee:
                continue
            evidence = _evidence(caller, callee, seen.get(caller.name, frozenset()), namespaces)
            if evidence is not None:
                found[caller.name, callee.name] = evidence
    return tuple(
        DiscoveredCall(caller, callee, evidence)
        for (caller, callee), evidence in found.items()
        if evidence is not CallEvidence.GUESS or (callee, caller) not in found
    )


def service_listening_at(host: str, port: int, services: Iterable[DiscoveredService]) -> str:
    """Return the name of the first service reachable at this address, or an empty string."""
    asker = DiscoveredService(
        name="", location="", resource={}, startup_settings=StartupSettings([f"{host}:{port}"])
    )
    return next((it.name for it in services if _is_named(asker, it, ())), "")


def _without_shared_variables(
    services: Iterable[DiscoveredService],
) -> tuple[DiscoveredService, ...]:
    """Return ``services`` without the environment variables common to all under one supervisor.

    Services with an unreadable environment are left out of the comparison (nginx and PostgreSQL
    overwrite theirs with the process title).
    """
    found = tuple(services)
    variables_by_supervisor: dict[tuple[str, object], list[frozenset[int]]] = {}
    for it in found:
        if it.startup_settings.variables:
            variables_by_supervisor.setdefault(_supervisor(it), []).append(
                it.startup_settings.variables
            )
    shared = {
        of: frozenset.intersection(*each)
        for of, each in variables_by_supervisor.items()
        if len(each) >= MIN_SERVICES_SHARING
    }
    return tuple(
        msgspec.structs.replace(
            it, startup_settings=it.startup_settings.without(shared[_supervisor(it)])
        )
        if _supervisor(it) in shared
        else it
        for it in found
    )


def _supervisor(service: DiscoveredService) -> tuple[str, object]:
    """Return a key that identifies the process manager, such as a supervisord, that runs ``service``."""
    return service.location, service.resource.get("socket")


def _evidence(
    caller: DiscoveredService,
    callee: DiscoveredService,
    seen: frozenset[str],
    namespaces: Collection[str],
) -> CallEvidence | None:
    if callee.name in seen:
        return CallEvidence.SOCKETS
    # A process that holds a node port, as those of a local cluster do, forwards to its Service.
    is_forwarder = any((ANY_MACHINE, it) in callee.leading for it in caller.ports)
    if is_forwarder or _is_named(caller, callee, namespaces):
        return CallEvidence.ENVIRONMENT
    is_same_location = caller.location == callee.location
    return CallEvidence.GUESS if is_same_location and callee.name in caller.after else None


def _is_namespace_qualified(host: str, service: DiscoveredService) -> bool:
    """Check whether ``host`` includes the namespace of ``service``, as in ``orders.shop``."""
    namespace = _namespace_of(service)
    return bool(namespace) and host.endswith(f".{namespace}")


def _namespace_of(service: DiscoveredService) -> str:
    """Return the service's Kubernetes namespace, or an empty string outside Kubernetes."""
    cluster, _, namespace = service.location.partition(" ")
    kind = binding_type({"type": cluster})
    return namespace if kind is not None and kind.is_in_cluster else ""


def _is_named(
    caller: DiscoveredService, callee: DiscoveredService, namespaces: Collection[str]
) -> bool:
    """Check whether the caller's configuration names a host, address or local port of the callee.

    Variables that the callee also has are ignored, because a shared environment does not indicate a call.
    """
    by_name = any(
        _host_mentions(caller, host, namespaces) - callee.startup_settings.marks(host, 0)
        for host in callee.hosts
        if len(host) >= MIN_HOST_LENGTH
        and (caller.location == callee.location or _is_namespace_qualified(host, callee))
    )
    here = product(("localhost", "127.0.0.1"), callee.ports)
    return by_name or any(
        caller.startup_settings.names(host, port, unlike=callee.startup_settings)
        for host, port in (*callee.leading, *here)
    )


def _host_mentions(
    caller: DiscoveredService, host: str, namespaces: Collection[str]
) -> frozenset[int]:
    """Return markers for where the caller's configuration mentions ``host``.

    Mentions that are qualified with another Kubernetes namespace are left out.
    """
    others = (f"{host}.{it}" for it in namespaces if it != _namespace_of(caller))
    return caller.startup_settings.marks(host, 0).difference(
        *(caller.startup_settings.marks(it, 0) for it in others)
    )
