"""Names as telemetry spells them, matched to the services of the manifest (pure).

``OrderService``, ``order_service`` and ``order.service`` are ``order-service``. What could mean two
services is nobody's name: a wrong guess would blame, and perhaps restart, the wrong one.
"""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from typing import Protocol

from engine.host_names import domain_of, host_in, is_address, own_label
from engine.telemetry.environments import EnvironmentFilter
from engine.vocabulary import ServiceName

MAX_CACHED = 2_048
"""Spellings remembered; when there are more, all are forgotten and looked up anew."""
MOST_CHARACTERS = 1_024
"""Of a text that may name a service; a host's name has 253."""
MOST_PARTS = 4
"""Of a path that are looked at: a registry, its groups and an image are four."""
MOST_DOMAINS = 64
"""In which services of the fleet answer."""
MAX_NAMESPACE = 63
MOST_NAMED = 8
"""Names that are said of a fleet in one sentence; of others their number."""
_RUN = tuple(
    re.compile(rf"[-_.]{form}\Z")
    for form in (
        r"\d{1,5}",  # of a StatefulSet, of Docker Compose
        r"(?=[a-z]*\d)[b-df-hj-np-tv-xz\d]{5}",  # of a DaemonSet, of a Job
        r"(?=[a-z]*\d|[a-z]{8})[b-df-hj-np-tv-xz\d]{4,10}-[a-z\d]{5}",  # of a Deployment
    )
)
"""What is written behind a service's name to tell its runs apart. Kubernetes draws it from letters
that make no words; a word there is another service's name."""

_COMPOSE = re.compile(
    r"(?P<project>[a-z\d]+)(?P<sign>[-_])(?P<service>[a-z\d_-]+)(?P=sign)\d{1,5}\Z"
)


class Named(Protocol):
    """A service as a manifest has it."""

    @property
    def name(self) -> str:
        """What it is called here."""
        ...

    @property
    def aliases(self) -> tuple[str, ...]:
        """What it is called elsewhere."""
        ...


class ServiceNames:
    """The services of a fleet, by any spelling of their names."""

    def __init__(
        self, names: Iterable[str], aliases: Iterable[tuple[str, Iterable[str]]] = ()
    ) -> None:
        """Know each of ``names``, and by service whatever else it is called: a name goes before an alias."""
        self._exact = {name: ServiceName(name) for name in names}
        self._loose: dict[str, ServiceName | None] = {}
        for name in self._exact.values():
            spelling = _plain(name)
            self._loose[spelling] = None if spelling in self._loose else name
        self._listed = tuple(self._exact)
        others = {
            (alias, ServiceName(name))
            for name, called in aliases
            for alias in called
            if alias not in self._exact and self._loose.get(_plain(alias)) is None
        }
        self._exact |= _of_one(others)
        self._loose |= _of_one((_plain(alias), name) for alias, name in others)
        self._cached: dict[str, ServiceName | None] = {}
        self._hosts: dict[str, ServiceName | None] = {}
        self._domains: dict[str, None] = {}
        self._namespaces: dict[ServiceName, str] = {}
        self.environments = EnvironmentFilter()
        for alias, name in sorted(others):
            self.note_host(alias, name)

    @classmethod
    def of(cls, services: Iterable[Named]) -> "ServiceNames":
        """The ``services`` of a manifest, by their names and aliases."""
        known = tuple(services)
        return cls((it.name for it in known), ((it.name, it.aliases) for it in known))

    def match(self, text: str) -> ServiceName | None:
        """The service that ``text`` names: as it stands, else but for case and signs."""
        exact = self._exact.get(text)
        if exact is not None:
            return exact
        if not 0 < len(text) <= MOST_CHARACTERS:
            return None
        try:
            return self._cached[text]
        except KeyError:  # Asked for first, it could be gone: requests are read on other threads.
            _make_room(self._cached)
            found = self._cached[text] = self._loose.get(_plain(text))
            return found

    def note_host(self, host: str, service: str = "") -> None:
        """``service`` answers at ``host``: if it has its own name there, the others have theirs beside it.

        So they have beside a host that is the fleet's for certain, whoever answers there.
        """
        domain = domain_of(host)
        is_known = not domain or bool(own_label(host, self._domains))
        if is_known or len(self._domains) >= MOST_DOMAINS:
            return
        if not service or self.match(host.partition(".")[0]) == service:
            self._domains[domain] = None
            self._hosts.clear()

    def set_namespace(self, service: str, namespace: str) -> None:
        """Record the Kubernetes namespace in which ``service`` runs."""
        if name := self.match(service):
            self._namespaces[name] = namespace

    def qualify(self, text: str, namespace: str) -> str:
        """Return ``text``, or ``text@namespace`` for a workload that only shares a service's name.

        The qualified name matches no service, so the telemetry of staging is not taken for production's.
        """
        name = self.match(text)
        own = self._namespaces.get(name, namespace) if name else namespace
        return f"{text}@{namespace[:MAX_NAMESPACE]}" if namespace not in ("", own) else text

    def environment_warning(self, text: str, labels: Mapping[str, str]) -> str:
        """Return a warning if ``text`` names a service and ``labels`` a non-production environment."""
        name = self.match(text)
        return self.environments.warning(name, labels) if name else ""

    def match_host(self, host: str) -> ServiceName | None:
        """The service behind a DNS name: the whole of it, else its first label in a domain of the fleet's.

        ``pricing.shop.svc.cluster.local`` is ``pricing``; an IP address is nobody's name, and
        ``pricing.example.com`` a stranger's, unless another service answers in ``example.com``.
        """
        if len(host) > MOST_CHARACTERS:
            return None
        try:
            return self._hosts[host]
        except KeyError:
            _make_room(self._hosts)
            first = own_label(host, self._domains)
            found = None if is_address(host) else self.match(host) or self.match(first)
            self._hosts[host] = found
            return found

    def match_place(self, text: str) -> ServiceName | None:
        """The service that a run, an address or a path belongs to, where it can be only one.

        ``orders-7d9f6c5b8-x2x4z``, ``http://orders:8080/health`` and ``shop/orders`` are ``orders``.
        """
        if len(text) > MOST_CHARACTERS:
            return None
        whole = [host_in(text)] if "://" in text else text.split("/")
        parts = whole[:MOST_PARTS]
        found = {self._match_run(part.partition(":")[0]) for part in parts} - {None}
        return found.pop() if len(found) == 1 else None

    def _match_run(self, text: str) -> ServiceName | None:
        found = self.match_host(text)
        if found is not None:
            return found
        run = own_label(text, self._domains).lower()
        names = (self.match(form.sub("", run)) for form in _RUN if form.search(run))
        return next((name for name in names if name is not None), None) or self._of_project(run)

    def _of_project(self, run: str) -> ServiceName | None:
        """The service in ``project-service-1``, as Docker Compose calls containers."""
        form = _COMPOSE.match(run)
        if form is None or self.match(form["project"]) is not None:
            return None
        return self.match(form["service"])

    def __str__(self) -> str:
        """The fleet's names as a sentence lists them, the first ``MOST_NAMED``."""
        more = len(self._listed) - MOST_NAMED
        listed = ", ".join(self._listed[:MOST_NAMED])
        return f"{listed} and {more} more" if more > 0 else listed


def _plain(name: str) -> str:
    """Letters and digits alone, without case and accents."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name.casefold())))


def _of_one(pairs: Iterable[tuple[str, ServiceName]]) -> dict[str, ServiceName]:
    """What is said of one service alone."""
    found: dict[str, set[ServiceName]] = {}
    for text, name in pairs:
        found.setdefault(text, set()).add(name)
    return {text: names.pop() for text, names in found.items() if text and len(names) == 1}


def _make_room(cached: dict[str, ServiceName | None]) -> None:
    if len(cached) >= MAX_CACHED:
        cached.clear()


__all__ = ["ServiceNames"]
