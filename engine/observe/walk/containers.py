"""Follows a failure from one container to the next. No I/O."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Protocol

from msgspec.structs import replace

from engine.observe.telemetry.known_causes import cause_in
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local
from engine.observe.walk.container_causes import LinkCauses, unused_volume
from engine.observe.walk.container_links import REJECTED_LOGIN, ContainerLinks, Link, LinkProblem
from engine.observe.walk.errors import LoggedError, errors_in, quoted
from engine.observe.walk.model import (
    LOG_SLACK_S,
    NEW_S,
    Cause,
    Step,
    StepResult,
    System,
    WalkedService,
)
from engine.observe.walk.suspects import suspected

MAX_LINKS = 8


class _Inquiry(Protocol):
    steps: list[Step]

    def ask(self, name: str) -> Cause | None: ...
    def why_idle(self, service: WalkedService) -> Cause | None: ...
    def connect(self, caller: str, address: Address) -> int | None: ...
    def why_unreachable(self, caller: str, address: Address) -> Cause | None: ...


class ContainerTests:
    """The tests of one walk that concern the links between containers."""

    def __init__(
        self, services: Mapping[str, WalkedService], system: System, inquiry: _Inquiry
    ) -> None:
        self._services, self._system, self._inquiry = services, system, inquiry
        self.links = ContainerLinks(services, system)
        self._causes = LinkCauses(self.links, system)

    def hidden_by_connection(self, caller: str, address: Address, number: int | None) -> str:
        """Return the problem of a link whose test was impossible (None), or has misleadingly passed (0)."""
        link, own = self.links.link(caller, address), self.links.network_of(caller)
        # A published port accepts connections on behalf of its container.
        is_relayed = own is None and is_local(address)
        is_foreign = link.rival and link.target and own and own.project == link.target.project
        is_unknown = link.is_deduced and self._services[caller].is_running and link.rival
        return (
            str(link.problem or "")
            if (number is None and not is_unknown) or is_relayed or is_foreign
            else ""
        )

    def why_unreachable(self, caller: str, address: Address) -> Cause | None:
        """Explain a failed connection, if the containers' records and sockets show the reason."""
        link = self.links.link(caller, address)
        server = self.links.service_of(link.target)
        if server and link.problem in (LinkProblem.NOT_RUNNING, LinkProblem.NO_LISTENER):
            if not server.is_running:
                return self._inquiry.ask(server.name)
            has_failed = server.has_just_crashed or errors_in(self._system.last_lines(server.name))
            return self._inquiry.why_idle(server) if has_failed else None
        if link.problem is None or caller not in self._services:
            return None
        cause = self._causes.describe(self._services[caller], address)
        return suspected(cause) if link.is_deduced else cause

    def test_error(
        self, service: WalkedService, error: LoggedError, *, is_current: bool
    ) -> Cause | None:
        """Test the links that an error is about. ``is_current`` says that it has ended the request."""
        for address in self.links.meant_by(service, error)[:MAX_LINKS]:
            link = self.links.link(service.name, address)
            if not (is_current or self._was_logged_since(service, error, link)):
                continue
            if link.is_deduced and not (link.rival or error.is_unresolved):
                continue  # The error shows that the name has an address.
            if cause := self._test(service, address):
                rivals = link.rival.addresses if link.rival else ()
                is_shown = (
                    any(it.host in rivals for it in error.addresses) if rivals else link.is_deduced
                )
                return replace(
                    cause,
                    is_confirmed=cause.is_confirmed or is_shown,
                    is_new=cause.is_new or self.links.is_store(link),
                )
            store = self.links.service_of(link.target)
            if store and is_current and cause_in(error.line) == REJECTED_LOGIN:
                recent = [it.text for it in self._system.recent_lines(store.name)]
                if _rejections(recent):
                    return self._causes.rejected_login(service, address, error)
        return None

    def test_calls(
        self, service: WalkedService, lines: Mapping[str, Sequence[str]], *, has_error: bool
    ) -> Iterator[Cause | None]:
        """Test the links of a failing service that no error names. ``lines`` are those of the request."""
        calls = {
            it: self.links.link(service.name, it)
            for it in self.links.configured(service)[:MAX_LINKS]
        }
        for address, link in sorted(calls.items(), key=lambda it: not self.links.is_store(it[1])):
            is_store, store = self.links.is_store(link), self.links.service_of(link.target)
            if has_error and not is_store:
                continue  # A logged error says more than an address that may be an unused setting.
            if cause := self._test(service, address):
                is_met = is_store and not has_error and _age_s(link, service) < NEW_S
                yield replace(cause, is_new=True) if is_met else suspected(cause)
            elif store and (errors := _rejections(lines.get(store.name, ()))):
                self._inquiry.steps.append(
                    Step(f"{store.name} logs", StepResult.FAILED, quoted(errors[0]))
                )
                cause = self._causes.rejected_login(service, address, errors[0])
                own = {at for it in service.records for at in it.addresses}
                yield (
                    cause if own & set(re.findall(r"[\d.]+", errors[0].line)) else suspected(cause)
                )

    def test_network(self, service: WalkedService) -> Cause | None:
        """Return the lost network of a container that shares that of another one."""
        cause = self._causes.stranding(service.record, service.name) if service.record else None
        if cause:
            self._inquiry.steps.append(Step(f"{service.name} has no network", StepResult.FAILED))
        return cause

    def test_volumes(self, service: WalkedService) -> Cause | None:
        """Return the volume beside which a container has recreated its data."""
        if cause := unused_volume(service):
            self._inquiry.steps.append(
                Step(f"{service.name} does not use its volume", StepResult.FAILED)
            )
        return cause

    def hidden_problem(self, names: Sequence[str]) -> Cause | None:
        """Return a recent crash or an unreachable data store of the backends of a page that works."""
        for service in (self._services[it] for it in names if it in self._services):
            for address in self.links.configured(service)[:MAX_LINKS] if service.is_running else ():
                link = self.links.link(service.name, address)
                if (
                    link.problem
                    and self.links.is_store(link)
                    and (cause := self._test(service, address))
                ):
                    # A lookup that gets no answer fails for the application too.
                    is_shown = cause.is_confirmed or link.is_deduced
                    return replace(cause, is_confirmed=is_shown and self._is_cut_off(service, link))
            if service.has_just_crashed:
                return suspected(self._inquiry.why_idle(service))
        return None

    def _is_cut_off(self, caller: WalkedService, link: Link) -> bool:
        """Check whether a project's running data store serves none of the containers that name it.

        A container may only share a file of variables, and a stopped store may be optional.
        """
        store, own = link.target, caller.record
        if not (store and own and store.is_running and own.project == store.project):
            return False
        links = (
            self.links.link(it.name, at)
            for it in self._services.values()
            if it.is_running and it.record and it.record.project == own.project
            for at in self.links.configured(it)[:MAX_LINKS]
        )
        is_news = store.is_disconnected or own.is_disconnected or _age_s(link, caller) < NEW_S
        return is_news and all(it.problem for it in links if it.target is store)

    def _was_logged_since(self, service: WalkedService, error: LoggedError, link: Link) -> bool:
        """Check whether an error is of a link's present state, and not of an earlier start."""
        recent = self._system.recent_lines(service.name)
        since = [it.text for it in recent if it.age_s <= _age_s(link, service) + LOG_SLACK_S]
        return not service.is_running or any(it.key == error.key for it in errors_in(since))

    def _test(self, service: WalkedService, address: Address) -> Cause | None:
        link = self.links.link(service.name, address)
        if (link.problem or (link.target and link.port)) and self._inquiry.connect(
            service.name, address
        ):
            return self._inquiry.why_unreachable(service.name, address)
        return None


def _age_s(link: Link, caller: WalkedService) -> float:
    """Return the time since one of a link's containers was last created or has last exited."""
    # A new caller does not make news of a container that has long been down.
    own = None if link.problem is LinkProblem.NOT_RUNNING else caller.record
    records = filter(None, (link.target, link.rival, own))
    return caller.read_s - max(max(it.created_s, it.finished_s) for it in records)


def _rejections(lines: Sequence[str]) -> list[LoggedError]:
    return [it for it in errors_in(lines) if cause_in(it.line) == REJECTED_LOGIN]
