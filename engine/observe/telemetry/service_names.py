"""Matching of the names in telemetry to the services of the manifest. No I/O.

``OrderService``, ``order_service`` and ``order.service`` all match ``order-service``. An ambiguous
name matches nothing, because a wrong guess could blame and restart the wrong service.
"""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from typing import Protocol

from engine.core.net.host_names import domain_of, host_in, internal_host_label, is_address
from engine.core.types import ServiceName
from engine.observe.telemetry.environments import EnvironmentFilter
from engine.observe.telemetry.external_causes import KnownExternals

MAX_CACHED = 2_048
"""Maximum number of cached lookups. At the limit the cache is cleared."""
MAX_CHARACTERS = 1_024
"""Maximum length of a text to match. A host name has at most 253 characters."""
MAX_PATH_PARTS = 4
"""Maximum number of path segments examined: enough for a registry, its groups and an image."""
MAX_DOMAINS = 64
"""Maximum number of DNS domains that are remembered as the fleet's."""
MAX_NAMESPACE = 63
MAX_LISTED = 8
"""Maximum number of service names listed in a message. The rest are given as a count."""
_INSTANCE_SUFFIXES = tuple(
    re.compile(rf"[-_.]{form}\Z")
    for form in (
        r"\d{1,5}",  # StatefulSet or Docker Compose
        r"(?=[a-z]*\d)[b-df-hj-np-tv-xz\d]{5}",  # DaemonSet or Job
        r"(?=[a-z]*\d|[a-z]{8})[b-df-hj-np-tv-xz\d]{4,10}-[a-z\d]{5}",  # Deployment
    )
)
"""Suffixes that distinguish the instances of a service.

Kubernetes generates them from letters that cannot form words, so a real word indicates a different service.
"""

_COMPOSE = re.compile(
    r"(?P<project>[a-z\d]+)(?P<sign>[-_])(?P<service>[a-z\d_-]+)(?P=sign)\d{1,5}\Z"
)


class NamedService(Protocol):
    """A manifest service with its name and aliases."""

    @property
    def name(self) -> str:
        """The service's name in the manifest."""
        ...

    @property
    def aliases(self) -> tuple[str, ...]:
        """Other names under which the service appears in telemetry."""
        ...


class ServiceNames:
    """Looks up a fleet's services by any spelling of their names or aliases."""

    def __init__(
        self, names: Iterable[str], aliases: Iterable[tuple[str, Iterable[str]]] = ()
    ) -> None:
        """Index ``names`` and each service's ``aliases``. A name takes precedence over an alias."""
        self._exact = {name: ServiceName(name) for name in names}
        self._loose: dict[str, ServiceName | None] = {}
        for name in self._exact.values():
            spelling = _normalize_name(name)
            self._loose[spelling] = None if spelling in self._loose else name
        self._listed = tuple(self._exact)
        others = {
            (alias, ServiceName(name))
            for name, called in aliases
            for alias in called
            if alias not in self._exact and self._loose.get(_normalize_name(alias)) is None
        }
        self._exact |= _unambiguous(others)
        self._loose |= _unambiguous((_normalize_name(alias), name) for alias, name in others)
        self._cached: dict[str, ServiceName | None] = {}
        self._hosts: dict[str, ServiceName | None] = {}
        self._domains: dict[str, None] = {}
        self._own_hosts: set[str] = set()
        """The hosts at which the settings or the traces have shown a service."""
        self.externals = KnownExternals()
        self._namespaces: dict[ServiceName, str] = {}
        self.environments = EnvironmentFilter()
        for alias, name in sorted(others):
            self.note_host(alias, name)

    @classmethod
    def of(cls, services: Iterable[NamedService]) -> ServiceNames:
        """Build the index from a manifest's services."""
        known = tuple(services)
        return cls((it.name for it in known), ((it.name, it.aliases) for it in known))

    def match(self, text: str) -> ServiceName | None:
        """Return the service that ``text`` names, exactly or ignoring case and punctuation."""
        exact = self._exact.get(text)
        if exact is not None:
            return exact
        if not 0 < len(text) <= MAX_CHARACTERS:
            return None
        try:
            return self._cached[text]
        except KeyError:  # No prior membership test: another thread may clear the cache in between.
            _make_room(self._cached)
            found = self._cached[text] = self._loose.get(_normalize_name(text))
            return found

    def note_host(self, host: str, service: str = "") -> None:
        """Remember the DNS domain of ``host`` as one that the monitored services use.

        Afterwards ``NAME.domain`` matches the service ``NAME``. If ``service`` is given, this
        happens only if the host's first label is that service's name.
        """
        is_own = bool(service) and self.match(host.partition(".")[0]) == service
        if is_own and host not in self._own_hosts and len(self._own_hosts) < MAX_CACHED:
            self._own_hosts.add(host)
            self._hosts.clear()
        domain = domain_of(host)
        is_known = not domain or bool(internal_host_label(host, self._domains))
        if is_known or len(self._domains) >= MAX_DOMAINS:
            return
        if is_own or not service:
            self._domains[domain] = None
            self._hosts.clear()

    def set_externals(self, externals: KnownExternals) -> None:
        """Replace the external dependencies, whose hosts are not taken for services."""
        if externals != self.externals:
            self.externals = externals
            self._hosts.clear()

    def _service_label(self, host: str) -> str:
        """Return the first label of a host at which a service may run, or ""."""
        is_external = host.lower().removesuffix(".") in self.externals.by_host
        if is_external and host not in self._own_hosts:
            return ""
        return internal_host_label(host, self._domains)

    def set_namespace(self, service: str, namespace: str) -> None:
        """Record the Kubernetes namespace in which ``service`` runs."""
        if name := self.match(service):
            self._namespaces[name] = namespace

    def qualify(self, text: str, namespace: str) -> str:
        """Return the name ``text``, with ``@namespace`` appended if the service runs in another namespace.

        The qualified name matches no service, so staging telemetry is not mistaken for production's.
        """
        name = self.match(text)
        own = self._namespaces.get(name, namespace) if name else namespace
        return f"{text}@{namespace[:MAX_NAMESPACE]}" if namespace not in ("", own) else text

    def environment_warning(self, text: str, labels: Mapping[str, str]) -> str:
        """Return a warning if ``text`` names a service and ``labels`` a non-production environment."""
        name = self.match(text)
        return self.environments.warning(name, labels) if name else ""

    def match_host(self, host: str) -> ServiceName | None:
        """Return the service for a DNS name: by the whole name, or by its first label in a fleet domain.

        ``pricing.shop.svc.cluster.local`` matches ``pricing``. An IP address matches nothing.
        ``pricing.example.com`` matches only if another service is known in ``example.com``.
        The first label of an external dependency matches nothing, whatever its domain.
        """
        if len(host) > MAX_CHARACTERS:
            return None
        try:
            return self._hosts[host]
        except KeyError:
            _make_room(self._hosts)
            first = self._service_label(host)
            found = None if is_address(host) else self.match(host) or self.match(first)
            self._hosts[host] = found
            return found

    def match_location(self, text: str) -> ServiceName | None:
        """Return the service that an instance name, address or path refers to, if it is unambiguous.

        ``orders-7d9f6c5b8-x2x4z``, ``http://orders:8080/health`` and ``shop/orders`` all match ``orders``.
        """
        if len(text) > MAX_CHARACTERS:
            return None
        whole = [host_in(text)] if "://" in text else text.split("/")
        parts = whole[:MAX_PATH_PARTS]
        found = {self._match_run(part.partition(":")[0]) for part in parts} - {None}
        return found.pop() if len(found) == 1 else None

    def _match_run(self, text: str) -> ServiceName | None:
        found = self.match_host(text)
        if found is not None:
            return found
        run = self._service_label(text).lower()
        names = (self.match(form.sub("", run)) for form in _INSTANCE_SUFFIXES if form.search(run))
        return next((name for name in names if name is not None), None) or self._of_project(run)

    def _of_project(self, run: str) -> ServiceName | None:
        """Return the service in a Docker Compose container name such as ``project-service-1``."""
        form = _COMPOSE.match(run)
        if form is None or self.match(form["project"]) is not None:
            return None
        return self.match(form["service"])

    def __str__(self) -> str:
        """Return the first ``MAX_LISTED`` service names and the number of the rest, for messages."""
        more = len(self._listed) - MAX_LISTED
        listed = ", ".join(self._listed[:MAX_LISTED])
        return f"{listed} and {more} more" if more > 0 else listed


def _normalize_name(name: str) -> str:
    """Reduce a name to lower-case letters and digits, without accents."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name.casefold())))


def _unambiguous(pairs: Iterable[tuple[str, ServiceName]]) -> dict[str, ServiceName]:
    """Return the mapping of texts to services, omitting texts that map to several."""
    found: dict[str, set[ServiceName]] = {}
    for text, name in pairs:
        found.setdefault(text, set()).add(name)
    return {text: names.pop() for text, names in found.items() if text and len(names) == 1}


def _make_room(cached: dict[str, ServiceName | None]) -> None:
    if len(cached) >= MAX_CACHED:
        cached.clear()
