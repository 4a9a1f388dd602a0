"""Finds the container behind an address, and what keeps a caller from reaching it. No I/O."""

import errno
import re
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from engine.core.net.host_names import is_address
from engine.observe.platforms.discovered import kind_of
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.topology.proxy.container_records import HOST_NETWORK, ContainerRecord
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local, is_same
from engine.observe.walk.errors import LoggedError
from engine.observe.walk.model import System, WalkedService

REJECTED_LOGIN = "credential-refused"


class LinkProblem(StrEnum):
    """Why a connection to a container fails, as the detail of a step."""

    UNKNOWN_NAME = "no container has that name"
    AMBIGUOUS_NAME = "the name leads to another project"
    OWN_LOOPBACK = "that is the container itself"
    NOT_RUNNING = "its container is not running"
    NO_NETWORK = "they share no network"
    NO_ALIAS = "the name is not known in their network"
    NO_LISTENER = "its container does not listen"
    LOOPBACK_ONLY = "its container listens only on loopback"
    WRONG_PORT = "its container listens on another port"
    STRANDED = "its container is in a network that no longer exists"


NAME_PROBLEMS = (
    LinkProblem.UNKNOWN_NAME,
    LinkProblem.AMBIGUOUS_NAME,
    LinkProblem.NO_NETWORK,
    LinkProblem.NO_ALIAS,
)


class Link(NamedTuple):
    """The container that a caller means by an address."""

    target: ContainerRecord | None = None
    port: int = 0
    problem: LinkProblem | None = None
    listeners: Sequence[Address] = ()
    rival: ContainerRecord | None = None
    """The container of another project that has the same name."""
    is_deduced: bool = False
    """Whether the caller's resolver could not be asked. It may know the name from elsewhere."""


class ContainerLinks:
    """The links of one walk. Names are looked up with the caller's own resolver, if it runs."""

    def __init__(self, services: Mapping[str, WalkedService], system: System) -> None:
        self._services, self._system = services, system
        self.records = next((it.neighbours for it in services.values() if it.neighbours), ())
        self._owners = {at.name: it for it in services.values() for at in it.records}
        self._links: dict[tuple[str, Address], Link] = {}

    def service_of(self, record: ContainerRecord | None) -> WalkedService | None:
        """Return the monitored service that a container belongs to."""
        return self._owners.get(record.name) if record else None

    def named(self, name: str) -> ContainerRecord | None:
        """Return the container with this name or id."""
        return next((it for it in self.records if name and name in (it.name, it.id)), None)

    def network_of(self, service: str) -> ContainerRecord | None:
        """Return the container in whose network a service runs, or None for the machine's network."""
        own = self._services[service].record if service in self._services else None
        own = own and (self.named(own.network_owner) or own)
        return None if own is None or HOST_NETWORK in own.networks else own

    def lost_network_of(self, record: ContainerRecord) -> ContainerRecord | None:
        """Return the container whose network a running one should use, if that has a new one."""
        if not (record.is_running and record.network_owner):
            return None
        # An owner that was created again has another id.
        project = (it for it in self.records if record.project and it.project == record.project)
        newer = [it for it in project if it.created_s > record.started_s and not it.network_owner]
        owner = self.named(record.network_owner) or (newer[0] if len(newer) == 1 else None)
        if owner is None or not owner.is_running:
            return None
        return owner if self._system.shares_network(record.pid, owner.pid) is False else None

    def is_vacant(self, caller: str, address: Address) -> bool:
        """Check for an address in the caller's network that a container has probably given up."""
        own, (network, _, last) = self.network_of(caller), address.host.rpartition(".")
        is_near = own is not None and any(it.rpartition(".")[0] == network for it in own.addresses)
        return is_near and last != "1" and self.link(caller, address).target is None

    def is_store(self, link: Link) -> bool:
        """Check whether a link leads to a data store."""
        if service := self.service_of(link.target):
            return service.is_store
        return link.target is not None and kind_of(link.target.image.rpartition("/")[2])[1]

    def link(self, caller: str, address: Address) -> Link:
        """Return what is behind an address. The result is empty if that is no container."""
        if self.records and not address.path and (caller, address) not in self._links:
            self._links[caller, address] = self._link(caller, address)
        return self._links.get((caller, address), Link())

    def _link(self, caller: str, address: Address) -> Link:
        own, port = self.network_of(caller), address.port
        if is_local(address):
            return self._published(address) if own is None else self._loopback(own, port)
        if is_address(address.host):
            target = next((it for it in self.records if address.host in it.addresses), None)
            return self._examined(own, target, port) if target else Link()
        if own is not None:
            link = self._by_name(caller, own, address)
            if (
                link.problem not in NAME_PROBLEMS
                or self._system.resolve(caller, address.host) is not None
            ):
                return link
            return link._replace(is_deduced=True) if link.target or not own.is_running else Link()
        # A proxy's route has the name of a container that has no address.
        target = self.named(address.host)
        is_meant = (
            target and not target.addresses and not self._system.resolve(caller, address.host)
        )
        return self._examined(None, target, port) if target and is_meant else Link()

    def _published(self, address: Address) -> Link:
        found = [
            (it, inner)
            for it in self.records
            for at, inner in it.published.items()
            if is_same(at, address)
        ]
        port = address.port
        best = max(found, key=lambda it: (it[0].is_running, it[0].started_s), default=None)
        # A service of the machine may have replaced a stopped container.
        others = (it for it in self._services.values() if not it.records)
        if best is None or any(at.port == port for it in others for at in it.listeners):
            return Link()
        return (
            self._examined(None, *best)
            if best[0].is_running or not self._system.holder("", port)
            else Link()
        )

    def _loopback(self, own: ContainerRecord, port: int) -> Link:
        siblings = (it for it in self.records if it.project == own.project and it.key != own.key)
        meant = next(
            (it for it in siblings if port in it.ports - own.ports and not it.network_owner), None
        )
        if meant is None or any(it.port == port for it in self._system.listeners_in(own.pid) or ()):
            return Link()
        return Link(meant, port, LinkProblem.OWN_LOOPBACK)

    def _by_name(self, caller: str, own: ContainerRecord, address: Address) -> Link:
        host, port = address.host, address.port
        named = [it for it in self.records if host in it.names]
        if not named and not re.fullmatch(r"[\w-]+", host):
            return Link()
        answer = set(self._system.resolve(caller, host) or ())
        reached = [
            it
            for it in (self.records if answer else named)
            if it.addresses & answer or (not answer and it.is_running and _has_alias(it, own, host))
        ]
        if answer and not reached:
            return Link()
        meant = [it for it in named if own.project and it.project == own.project]
        # Without a container, the project may rely on another one's on purpose.
        meant = [it for it in meant if it.id or not reached]
        near = [it for it in named if _has_alias(it, own, host)]
        unique = named if len({it.key for it in named}) == 1 else []
        if not (targets := meant or reached or near or unique):
            return Link(problem=LinkProblem.UNKNOWN_NAME)
        target = min(targets, key=lambda it: (not it.is_running, it not in reached, it.created_s))
        if rival := next((it for it in reached if it.project != target.project), None):
            return Link(target, port, LinkProblem.AMBIGUOUS_NAME, rival=rival)
        if not reached and target.is_running and own.networks.keys() & target.networks.keys():
            return Link(target, port, LinkProblem.NO_ALIAS)
        links = [self._examined(own, it, port) for it in reached or [target]]
        return min(links, key=lambda it: it.problem is not None)

    def _examined(self, own: ContainerRecord | None, target: ContainerRecord, port: int) -> Link:
        if not target.is_running:
            return Link(target, port, LinkProblem.NOT_RUNNING)
        if own is not None and own.networks.keys().isdisjoint(target.networks):
            return Link(target, port, LinkProblem.NO_NETWORK)
        if not port or (listeners := self._system.listeners_in(target.pid)) is None:
            return Link(target, port)
        reachable = [it for it in listeners if not it.host.startswith(("127.", "::1"))]
        if any(it.port == port for it in reachable):
            return Link(target, port)
        for guest in self.records:
            if self.lost_network_of(guest) is target:
                inside = self._system.listeners_in(guest.pid) or ()
                if any(it.port == port for it in inside):
                    return Link(guest, port, LinkProblem.STRANDED)
        if inner := [it for it in listeners if it.port == port]:
            return Link(target, port, LinkProblem.LOOPBACK_ONLY, inner)
        return Link(
            target,
            port,
            LinkProblem.WRONG_PORT if reachable else LinkProblem.NO_LISTENER,
            reachable,
        )

    def configured(self, service: WalkedService) -> list[Address]:
        """Return the addresses in a container's settings. Those of old connections may be reused."""
        if (own := service.record) is None:
            return []
        return [
            it
            for it in service.calls
            if not it.path and (it in own.calls or not is_address(it.host))
        ]

    def meant_by(self, service: WalkedService, error: LoggedError) -> list[Address]:
        """Return the addresses of other containers that an error is about."""
        if service.record is None:
            return []
        calls, words = self.configured(service), set(re.findall(r"[\w./-]+", error.line.lower()))
        if error.is_unresolved:
            # The setting may be in a file that is not read.
            known = (
                Address(name)
                for it in self.records
                for name in sorted(it.names - service.record.names)
            )
            if named := [it for it in calls if it.host in words] or [
                it for it in known if it.host in words
            ]:
                return list(dict.fromkeys(named))
        if error.addresses:
            return [
                it
                for it in calls
                if any(self._is_spelling(service.name, it, at) for at in error.addresses)
            ]
        if named := [it for it in calls if str(it) in error.line]:
            return named
        is_of_link = error.number == errno.ECONNREFUSED or cause_in(error.line) == REJECTED_LOGIN
        return [it for it in calls if is_of_link and self.is_store(self.link(service.name, it))]

    def _is_spelling(self, caller: str, call: Address, logged: Address) -> bool:
        if call.port != logged.port:
            return False
        link = self.link(caller, call)
        hosts = {at for it in (link.target, link.rival) if it for at in it.addresses}
        # A container that has stopped or has left a network no longer has its address.
        is_former = link.problem in (
            LinkProblem.NOT_RUNNING,
            LinkProblem.NO_NETWORK,
        ) and is_address(logged.host)
        return logged.host in ("", call.host, *hosts) or (
            is_local(call) if is_local(logged) else is_former
        )


def _has_alias(record: ContainerRecord, caller: ContainerRecord, host: str) -> bool:
    return any(host in it.names for name, it in record.networks.items() if name in caller.networks)
