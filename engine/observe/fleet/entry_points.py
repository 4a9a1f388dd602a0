"""Detection of a fleet's user-facing services from its call graph. No I/O."""

from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from engine.observe.fleet.manifest import Manifest

_PORTS = {"http": 80, "https": 443}
_LOCAL_HOSTS = {"localhost", "127.0.0.1", "::1"}


def entry_services(services: Iterable[str], calls: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """Return the services that no other service calls, those with the most dependencies first.

    Calls within a cycle are ignored, because a site may call its own front end to run deferred work.
    """
    callees: dict[str, set[str]] = {it: set() for it in services}
    for caller, callee in calls:
        if caller in callees and callee in callees:
            callees[caller].add(callee)
    reached = {it: _reachable_from(it, callees) for it in callees}
    called = {it for caller, found in reached.items() for it in found if caller not in reached[it]}
    return tuple(sorted(callees.keys() - called, key=lambda it: (-len(reached[it]), it)))


def _reachable_from(first: str, callees: Mapping[str, set[str]]) -> set[str]:
    """Return the given service and all services that it calls, directly or indirectly."""
    found = {first}
    rest = [first]
    while rest:
        new = callees[rest.pop()] - found
        found |= new
        rest += new
    return found


def user_facing_service(manifest: Manifest, url: str, health: Mapping[str, str]) -> str:
    """Return the service whose ``health`` URL has the same host and port as the probe's ``url``.

    Fall back to a service that is called from outside, and then to one that no other service calls.
    """
    first = entry_services(
        (it.name for it in manifest.service), ((it.caller, it.callee) for it in manifest.call)
    )
    there = [
        it for it, page in health.items() if url and _host_and_port(page) == _host_and_port(url)
    ]
    externally_called = [it.callee for it in manifest.call if manifest.spec(it.caller) is None]
    likely = there or externally_called or first
    return next((it for it in first if it in likely), likely[0])


def _host_and_port(url: str) -> tuple[str, int]:
    """Return the host and port of ``url``. All loopback names map to the same host."""
    parts = urlsplit(url)
    host = parts.hostname or ""
    return "" if host in _LOCAL_HOSTS else host, parts.port or _PORTS.get(parts.scheme, 0)
