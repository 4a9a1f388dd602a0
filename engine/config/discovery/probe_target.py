"""Selection of the user-facing service and URL to probe. No I/O."""

from collections.abc import Container, Iterable, Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

import msgspec

from engine.config.discovery.calls import listens_at
from engine.config.discovery.monitoring_tools import is_watcher
from engine.consensus.cluster.entry_points import entrances
from engine.remediation.orchestrators.discovered import Found, FoundCall, Promised, Way
from engine.remediation.orchestrators.health_checks import Answer
from engine.remediation.orchestrators.kubernetes.inventory import is_near

__all__ = ["Front", "people_use", "seen_within", "who_answers"]


_PORTS = {"http": 80, "https": 443}


class Front(NamedTuple):
    """The page that a service serves at ``/``."""

    url: str
    host: str = ""
    """Host header to send, if this machine cannot resolve the site's name to the service."""
    is_for_people: bool = True
    way: Way = Way.HERE
    is_reached: bool = True
    """Whether the page responded to a request from this machine."""
    within: str = ""
    """The page's address inside the cluster."""
    ca_file: str = ""
    verify_tls: bool = True
    warning: str = ""
    answer: Answer | None = None
    """The response, for a service on this machine."""


def people_use(
    services: Iterable[Found],
    calls: Iterable[FoundCall],
    pages: Mapping[str, Front],
    watchers: Container[str],
) -> Promised | None:
    """Choose the probe target: the page of a service that no other listening service calls.

    Callers that do not listen, such as a nightly job, are ignored, as are monitoring tools
    (``watchers``). An API is chosen only if there is no HTML page. A service behind an Ingress,
    load balancer or NodePort counts as user-facing even if other services call it.
    """
    found = {
        it.name: it
        for it in services
        if not (it.name in pages and pages[it.name].url in watchers)
        and not (it.addresses and is_watcher(it.program))
    }
    asked = (
        (it.caller, it.callee) for it in calls if it.caller in found and found[it.caller].is_asked
    )
    first = [it for it in entrances(found, asked) if it in pages]
    first += [it for it in found if it in pages and pages[it].way < Way.HERE and it not in first]
    if not first:
        return None
    name = min(first, key=lambda it: _rank(pages[it]))
    return probe_of(name, pages[name])


def probe_of(name: str, page: Front) -> Promised:
    """Return the probe that requests ``page`` of the service ``name``."""
    return Promised(
        *(page.url, name, page.host, page.is_for_people, page.is_reached, page.within),
        ca_file=page.ca_file,
        verify_tls=page.verify_tls,
        warning=page.warning,
    )


def who_answers(url: str, host: str, services: Iterable[Found]) -> str:
    """Return the service that serves ``url`` with the Host header ``host``, or an empty string.

    Among services that share a host, the one with the longest matching path prefix wins.
    """
    known = tuple(services)
    name, port = _place(url)
    places = {(it, port) for it in (name, host) if it}
    path = urlsplit(url).path or "/"
    led = [
        (len(leads), service.name)
        for service in known
        for it in service.addresses
        if (it.host or _place(it.url)[0], _place(it.url)[1]) in places
        and path.startswith(leads := urlsplit(it.url).path)
    ]
    if led:
        return max(led)[1]
    sites = (it.name for it in known if {name, host} & {*it.sites} - {"localhost"})
    return listens_at(name, port, known) or next(sites, "")


def _place(url: str) -> tuple[str, int]:
    parts = urlsplit(url)
    return parts.hostname or "", parts.port or _PORTS.get(parts.scheme, 0)


def _rank(page: Front) -> tuple[bool, Way, bool]:
    return not page.is_reached, page.way, not page.is_for_people


def seen_within(promise: Promised) -> Promised:
    """Switch the probe to the cluster-internal URL if its URL is local or was unreachable."""
    here = urlsplit(promise.url).hostname or ""
    if not promise.within or (promise.is_reached and not is_near(here)):
        return promise
    return msgspec.structs.replace(promise, url=promise.within, host="", is_reached=True)
