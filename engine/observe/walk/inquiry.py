"""Asks a failing hop why it fails, and tests what its errors mention. No I/O."""

import errno
import math
import os
import posixpath
import re
import shlex
from collections.abc import Generator, Iterator, Mapping, Sequence
from ipaddress import ip_address
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.evidence.model import ProcessState
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import DENIED_PATH, LOST_LISTENER, MISSING_PATH
from engine.observe.topology.mentions import DEFAULT_PORTS
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.proxy.programs import program_named
from engine.observe.walk import waits
from engine.observe.walk.addresses import WEB_PORTS, is_local, is_same, parsed, shown
from engine.observe.walk.container_causes import redefinition, with_settings
from engine.observe.walk.containers import ContainerTests
from engine.observe.walk.denials import blocks_connection, denial_cause
from engine.observe.walk.errors import (
    CONNECTION_ERRORS,
    RELAYED,
    LoggedError,
    errors_in,
    names_address,
    quoted,
    without_callees,
)
from engine.observe.walk.failed_calls import failed_step, met_call
from engine.observe.walk.mentions import MentionTests
from engine.observe.walk.model import (
    Cause,
    Denial,
    Step,
    StepResult,
    System,
    WalkedService,
    not_checked,
)
from engine.observe.walk.paths import path_cause, with_repair
from engine.observe.walk.relevance import connection_error, rival_of, stopped_store
from engine.observe.walk.starts import MAX_ERRORS, StartTests, killed
from engine.observe.walk.suspects import newest_changes, suspected, unproven_cause

MAX_ADDRESSES, MAX_STOPPED, MAX_LISTENERS = 6, 8, 64
RESTARTING_S = 5
DENIAL_SLACK_S = 15
"""How much older than the failing request a denial may seem, because the walk takes time."""
_DENIED = (errno.EACCES, errno.EAFNOSUPPORT)
_SOCKET = re.compile(r"sock(?:et)?$|/\.s\.PGSQL\.\d+$|^(?:/var)?/run/.*sock")


class Symptom(NamedTuple):
    """The failure that a walk explains."""

    is_failing: bool
    """False if no request is known to fail. Only a new problem that a test shows is then a cause."""
    is_timeout: bool = False
    lines: Mapping[str, Sequence[str]] = {}
    """By service, the lines that were logged during the walk's own request."""
    processes: Mapping[str, Sequence[ProcessState]] = {}
    span_s: float = 0
    """The lines of this many last seconds belong to the visitors' failed requests."""
    contacted: Sequence[Address] = ()
    """The listeners that received a connection during the walk's own request."""


class Inquiry:
    """Collects the steps of one walk. It asks each service at most once."""

    def __init__(
        self, services: Mapping[str, WalkedService], system: System, symptom: Symptom
    ) -> None:
        """Prepare an inquiry without steps."""
        self._services, self._system, self._symptom = services, system, symptom
        self._cause_by_service: dict[str, Cause | None] = {}
        self._connections: dict[tuple[str, Address], int | None] = {}
        self._idle: dict[str, Cause | None] = {}
        self._decisive: dict[str, LoggedError] = {}
        self.steps: list[Step] = []
        self.mentions = MentionTests(system, self.steps)
        self._starts = StartTests(system, self.steps, self._test_error)
        self._confined: dict[tuple[str, Address], Cause] = {}
        self.containers = ContainerTests(services, system, self)

    def ask(
        self, name: str, directory: str = "", proxy: str = "", *, tests_calls: bool = True
    ) -> Cause | None:
        """Ask a service why it fails. It serves the files in ``directory``, behind ``proxy``."""
        service = self._services.get(name)
        if service is not None and name not in self._cause_by_service:
            self._cause_by_service[name] = None
            if service.is_running:
                causes = self._causes(service, directory, proxy, tests_calls=tests_calls)
                cause = self._first_confirmed(causes)
            else:
                cause = self._starts.why_not_running(service)
                if cause.check == walk_causes.EXITED.id:
                    links = self.containers.test_calls(service, {}, has_error=True)
                    cause = next(filter(None, links), cause)
            self._cause_by_service[name] = cause and self._with_settings(cause, service)
        return self._cause_by_service.get(name)

    def _with_settings(self, cause: Cause, service: WalkedService) -> Cause:
        return with_settings(cause, service, self._decisive.get(service.name))

    def _first_confirmed(self, causes: Iterator[Cause | None]) -> Cause | None:
        """Return the first confirmed cause, and run no test after it. Otherwise return the first suspect."""
        suspect = None
        for cause in filter(None, causes):
            if cause.is_confirmed and (self._symptom.is_failing or cause.is_new):
                return cause
            suspect = suspect or suspected(cause)
        return suspect if self._symptom.is_failing else None

    def _causes(
        self, service: WalkedService, directory: str, proxy: str, *, tests_calls: bool
    ) -> Iterator[Cause | None]:
        """Yield what each test of a running service finds, the most direct evidence first."""
        name, symptom = service.name, self._symptom
        processes = symptom.processes.get(name) or self._system.processes(name)
        yield from self._halted(name, processes)
        yield self.containers.test_network(service)
        if symptom.is_timeout:
            yield from self._awaited(service, processes)
            yield self._closed_container(name, proxy)
        own, earlier = self._errors(name, proxy)
        if not own:
            self.steps.append(Step(f"{name} is running", StepResult.PASSED))
        self.mentions.unread_logs(name)
        doubtful: list[Cause] = []
        own = yield from self._own_errors(service, own, doubtful)
        yield from self._earlier_errors(
            service, earlier[: MAX_ERRORS - len(own)], directory, doubtful
        )
        yield from self._own_listeners(service)
        yield self.containers.test_volumes(service)
        if symptom.is_failing and tests_calls:
            yield from self.containers.test_calls(service, symptom.lines, has_error=bool(own))
        for address in service.calls[: 4 * MAX_ADDRESSES] if tests_calls else ():
            cause = None if _is_inside(service, address) else self._test_call(name, address)
            # A logged error says more than an address that may be an unused setting.
            yield cause if cause and (cause.services or not own) else None
        if not symptom.is_failing:
            return
        if tests_calls:
            yield self._unreachable_dependency(service, own)
            yield self._failed_call(service, own[0]) if own else None
            stores = (stopped_store(it, self._services) for it in own)
            yield from (suspected(self.ask(it)) for it in stores if it)
        for cause in service.known_causes[:1]:
            self.steps.append(Step(f"direct checks of {name}", StepResult.FAILED))
            yield cause
        if symptom.is_timeout:
            yield waits.own_wait(name, processes)
        if not own:
            yield from doubtful
        if not own or own[0].number == errno.EACCES:
            yield next((denial_cause(name, it, None) for it in self._denials(name)), None)
        yield from self._unmapped_backends(name, proxy) if proxy and not own else ()
        if own or proxy or directory:
            yield unproven_cause(service, next(iter(own), None), self._system, directory)
            yield redefinition(service) if proxy else None

    def _halted(self, name: str, processes: Sequence[ProcessState]) -> Iterator[Cause]:
        """Yield the signal or the cgroup that keeps a service's processes from running."""
        if cause := waits.suspension(name, processes):
            self.steps.append(Step(f"{name} is suspended", StepResult.FAILED))
            yield cause
        if (cause := self._system.cgroup_cause(name)) and (
            cause.is_new or self._symptom.is_timeout
        ):
            self.steps.append(Step(f"{name} is held by its cgroup", StepResult.FAILED))
            yield cause

    def _own_errors(
        self, service: WalkedService, errors: list[LoggedError], doubtful: list[Cause]
    ) -> Generator[Cause | None, None, list[LoggedError]]:
        """Test the errors of the failing request, and return those that may have ended it.

        A service may log an old problem with a path at each request, and go on.
        """
        remaining = list(errors)
        for error in errors:
            is_first = self._symptom.is_failing and error is remaining[0]
            cause = self._test_error(service, error, "logs", is_first=is_first)
            if cause and _is_own_file(cause, service) and not cause.is_new:
                rival = rival_of(error, remaining, self._failure_lines(service.name))
                if rival or self._symptom.is_timeout or not is_first:
                    remaining.remove(error)
                    doubtful.append(replace(cause, is_confirmed=False))
                    continue
            yield cause
        return remaining

    def _earlier_errors(
        self,
        service: WalkedService,
        errors: Sequence[LoggedError],
        directory: str,
        doubtful: list[Cause],
    ) -> Iterator[Cause]:
        """Test the errors of other requests. The failing request is not known to need their files."""
        others = [f"{it.rstrip('/')}/" for it in service.directories if it != directory]
        for error in errors:
            if directory not in error.line and any(it in error.line for it in others):
                continue  # The service also runs the scripts of other sites.
            mark = len(self.steps)
            cause = self._test_error(service, error, "logs", is_first=False)
            if not (cause and cause.is_confirmed):
                del self.steps[mark:]  # An earlier error that proves nothing is no failed hop.
            elif self._symptom.is_failing and _is_own_file(cause, service):
                doubtful.append(replace(cause, is_confirmed=False))
            else:
                if any(it.result is StepResult.PASSED for it in self.steps[mark + 1 : mark + 2]):
                    del self.steps[mark]  # The error is over, and has only led to the callee.
                yield cause

    def _failure_lines(self, name: str) -> list[str]:
        """Return what a service has logged while the request or the visits failed."""
        span_s = self._symptom.span_s
        recent = self._system.recent_lines(name) if span_s else ()
        return [
            *self._symptom.lines.get(name, ()),
            *(it.text for it in recent if it.age_s <= span_s),
        ]

    def _denials(self, name: str) -> list[Denial]:
        """Return what was denied to a service while the request or the visits failed."""
        found = self._system.denials(name) if self._symptom.is_failing else None
        return [it for it in found or () if it.age_s <= self._symptom.span_s + DENIAL_SLACK_S]

    def _unmapped_backends(self, name: str, proxy: str) -> Iterator[Cause | None]:
        """Ask the services without a known caller that were contacted and logged an error.

        A closed connection has no owner, so only its time ties it to the request.
        """
        for address in self._symptom.contacted:
            for it in self.listening_at(address):
                is_known = address in it.called_at or it.name in (proxy, *self._cause_by_service)
                if not is_known and errors_in(self._symptom.lines.get(it.name, ())):
                    detail = "inferred from a connection during the request"
                    self.steps.append(Step(f"{name} → {address}", StepResult.PASSED, detail))
                    yield suspected(self.ask(it.name))

    def _errors(self, name: str, proxy: str) -> tuple[list[LoggedError], list[LoggedError]]:
        """Return the errors that a service logged during the failure, and its other recent ones."""
        symptom = self._symptom
        # The proxy's log mixes its sites, and relays only the errors of the services that run scripts.
        runners = [it.name for it in self._services.values() if it.directories]
        is_relayed = bool(proxy) and (name in runners or not runners)
        relayed = (it for it in self._system.recent_lines(proxy) if RELAYED.search(it.text))
        recent = (*self._system.recent_lines(name), *(relayed if is_relayed else ()))
        lines = [
            *symptom.lines.get(name, ()),
            *filter(RELAYED.search, symptom.lines.get(proxy, ())),
        ]
        during = [it.text for it in recent if it.age_s <= symptom.span_s and symptom.span_s]
        own = [*errors_in(lines), *(it for it in errors_in(during) if not it.is_visitors)]
        own = [self.mentions.located(name, it) for it in own[:MAX_ERRORS]]
        seen = {it.key for it in own}
        # The newest errors are the likeliest to belong to the current failure.
        spans = ([it.text for it in recent if it.age_s <= span_s] for span_s in (10, 60, 3_600))
        others = {it.key: it for span in spans for it in errors_in(span) if it.key not in seen}
        return own, [it for it in others.values() if it.is_testable and not it.is_visitors]

    def _test_error(
        self, service: WalkedService, error: LoggedError, verb: str, *, is_first: bool
    ) -> Cause | None:
        """Test what an error mentions. Any error but the decisive one may be an old, harmless one."""
        mark = len(self.steps)
        self.steps.append(Step(f"{service.name} {verb}", StepResult.FAILED, quoted(error)))
        cause = self.containers.test_error(service, error, is_current=is_first)
        cause = cause or self._test_mentions(service, error)
        if is_first:
            self._decisive[service.name] = error
            return cause
        if cause is None or not (cause.is_new or self._symptom.is_failing):
            del self.steps[mark:]
        return _unless_old(cause)

    def _own_listeners(self, service: WalkedService) -> Iterator[Cause | None]:
        recent = errors_in([it.text for it in self._system.recent_lines(service.name)])
        absent = " ".join(
            it.line for it in recent if it.number == errno.ENOENT and not it.is_visitors
        )
        # A server's processes call each other, often by a relative path.
        named = (
            it for it in service.listeners if it.path and posixpath.basename(it.path) in absent
        )
        needed = (it for it in (*service.called_at, *named) if not _is_inside(service, it))
        for address in tuple(dict.fromkeys(needed))[:MAX_LISTENERS]:
            is_broken = self._system.seems_broken(service.name, address)
            # The service may rightly have no access to its own socket.
            if is_broken and self._system.connect(service.name, address) not in (
                0,
                None,
                errno.EACCES,
            ):
                self.connect(service.name, address)
                yield _unless_old(self.why_unreachable(service.name, address))

    def _test_call(self, name: str, address: Address) -> Cause | None:
        """Test a dependency that no error mentions."""
        if self._services[name].records and self.containers.links.link(name, address).problem:
            return None  # The tests of containers weigh that problem.
        is_tested = self._symptom.is_failing and is_local(address) and not address.path
        if (is_tested or self._system.seems_broken(name, address)) and self.connect(name, address):
            return _unless_old(self.why_unreachable(name, address))
        if is_tested and not any(it.is_running for it in self.listening_at(address, name)):
            return _unless_old(self.ask_owner(address))
        # An asynchronous server waits for no single socket, so each callee is asked.
        callees = (it for it in self.listening_at(address, name) if it.is_running)
        return _unless_old(next(filter(None, (self.ask(it.name) for it in callees)), None))

    def _failed_call(self, service: WalkedService, error: LoggedError) -> Cause | None:
        if (call := met_call(service, error, self._system)) is None:
            return None
        step = failed_step(service.name, call)
        if not any((it.name, it.result) == (step.name, step.result) for it in self.steps):
            self.steps.append(step)
        return call.cause.with_evidence(self._system.hosts_entry(service.name, call.address.host))

    def _unreachable_dependency(
        self, service: WalkedService, errors: Sequence[LoggedError]
    ) -> Cause | None:
        """Test the dependencies on other machines that errors name by a bare host name, or not at all."""
        remote = [it for it in self.mentions.with_calls(service, errors).calls if not is_local(it)]
        named = [
            at
            for at in remote
            for it in errors
            if at.host in it.line and names_address(it.line, at)
        ]
        has_connection_error = any(it.number in CONNECTION_ERRORS for it in errors)
        tests_all = not named and has_connection_error and not any(it.addresses for it in errors)
        for address in list(dict.fromkeys(remote if tests_all else named))[:MAX_ADDRESSES]:
            # A dependency that answers stays out of the walk, so that its old errors are no suspects.
            if self._system.connect(service.name, address) and self.connect(service.name, address):
                return suspected(self.why_unreachable(service.name, address))
        return None

    def _awaited(
        self, service: WalkedService, processes: Sequence[ProcessState]
    ) -> Iterator[Cause | None]:
        """Yield the lock or the server for which a service waits."""
        name, title = service.name, f"{service.name} does not answer"
        if lock := self._system.awaited_lock([it.pid for it in processes]):
            self.steps.append(Step(title, StepResult.FAILED, f"it waits for a lock on {lock[0]}"))
            yield waits.lock_cause(name, *lock)
        for address in waits.connecting_to(processes)[:2]:
            if self.connect(name, address) and (cause := self.why_unreachable(name, address)):
                # A visitor has just given up, and a rule keeps the service waiting.
                yield replace(cause, is_new=cause.is_new or cause.object.kind == "rule")
        if awaited := waits.awaited_peer(processes):
            peer, target = awaited[0], awaited[0].service or awaited[0].address
            detail = f"{awaited[1]} of {len(waits.workers_of(processes))} workers wait for {target}"
            self.steps.append(Step(title, StepResult.FAILED, detail))
            if (server := parsed(peer.address)) is not None and self.connect(name, server):
                yield self.why_unreachable(name, server)
            yield self.ask(peer.service) or (None if server is None else self.ask_holder(server))
            subject = CheckedObject("service" if peer.service else "address", target)
            summary = f"{title}, because {detail}."
            yield Cause(False, subject, summary, services=(name,), check=walk_causes.WAITING.id)

    def _closed_container(self, name: str, proxy: str) -> Cause | None:
        """Return the rule that blocks a container's own address. Its published port still accepts."""
        addresses = self._system.own_addresses(name)[: MAX_ADDRESSES if proxy else 0]
        rules = [self._system.firewall(proxy, it) for it in addresses]
        if not rules or None in rules or (rule := rules[0]) is None:
            return None
        self.steps.append(Step(f"{proxy} → {addresses[0]}", StepResult.FAILED, rule.object.name))
        return replace(rule, services=(name, proxy))

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller`` once, and return 0, the error number, or None if that is not possible."""
        if (caller, address) not in self._connections:
            self._connections[caller, address] = self._system.connect(caller, address)
        number, name = self._connections[caller, address], f"{caller} → {shown(address)}"
        if not number and (
            problem := self.containers.hidden_by_connection(caller, address, number)
        ):
            number, step = errno.EHOSTUNREACH, Step(name, StepResult.FAILED, problem)
        elif number is None:
            step = not_checked(name, self._system.obstacle(caller, address))
        elif number:
            step = Step(name, StepResult.FAILED, os.strerror(number).lower())
        else:
            step = self._unless_contradicted(name, caller, address)
            number = errno.EACCES if (caller, address) in self._confined else 0
        step = replace(step, address=self.remote_address(caller, address))
        if step not in self.steps:
            self.steps.append(step)
        return number

    def _unless_contradicted(self, step: str, caller: str, address: Address) -> Step:
        """Return the step of a passed connection test, which the caller's own failure outranks."""
        service = self._services.get(caller)
        failed = service.failed_calls if service else ()
        if call := next((it for it in failed if it.address == address), None):
            return Step(step, StepResult.UNKNOWN, f"the port is open, but {call.detail}")
        if service is None or not self._symptom.is_failing:
            return Step(step, StepResult.PASSED)
        lines = (
            self._failure_lines(caller) if service.is_running else self._system.last_lines(caller)
        )
        if denial := next(
            (it for it in self._denials(caller) if blocks_connection(it, address)), None
        ):
            self._confined[caller, address] = denial_cause(caller, denial, address)
            return Step(step, StepResult.FAILED, f"denied by {denial.module}")
        if (error := connection_error(lines, address)) is None:
            return Step(step, StepResult.PASSED)
        # The visitors' errors may be older than a repair of the socket's permissions.
        is_current = not (address.path and self._symptom.span_s)
        if error.number in _DENIED and is_current:
            cause = self.mentions.denial(caller, address) or self.mentions.confinement(
                caller, error
            )
            self._confined[caller, address] = replace(
                cause, next_command=cause.next_command or service.definition_command
            )
        return Step(step, StepResult.UNKNOWN, self.mentions.contradiction(caller, error))

    def remote_address(self, caller: str, address: Address) -> str:
        """Return ``IP:PORT`` if the address may be that of another machine, and otherwise ""."""
        if (
            is_local(address)
            or self.listening_at(address)
            or self.containers.links.link(caller, address).target
        ):
            return ""
        try:
            return str(Address(str(ip_address(address.host)), address.port))
        except ValueError:
            found = self._system.resolve(caller, address.host)
            return str(Address(found[0], address.port)) if found else ""

    def listening_at(self, address: Address, caller: str = "") -> list[WalkedService]:
        """Return the services that listen on an address of ``caller``, or that last did."""
        services, links = self._possible_servers(address), self.containers.links
        if server := links.service_of(links.link(caller, address).target):
            return [server]
        if links.records and is_local(address) and not address.path:
            services = [
                it for it in services if links.network_of(it.name) is links.network_of(caller)
            ]
        return [it for it in services if any(is_same(address, at) for at in it.listeners)]

    def _possible_servers(self, address: Address) -> list[WalkedService]:
        """Return all services, but no remote one for an address on this machine's loopback."""
        return [it for it in self._services.values() if not _is_inside(it, address)]

    def why_unreachable(self, caller: str, address: Address) -> Cause | None:
        """Explain a connection that has failed."""
        if known := self._confined.get((caller, address)) or self.containers.why_unreachable(
            caller, address
        ):
            return known
        number, name = self._connections.get((caller, address)), shown(address)
        servers = self.listening_at(address, caller)
        involved = tuple(dict.fromkeys((*(it.name for it in servers[:1]), caller)))
        if address.path and number == errno.EACCES:
            test = self._system.test_path(caller, address.path, writes=True)
            if test is not None and test.problem is not None:
                cause = path_cause(caller, test, is_tied=True, is_socket=True)
                if cause.is_confirmed:
                    owner = "".join(it.name for it in servers[:1])
                    cause = with_repair(
                        cause, self._system.access_repair(caller, address.path, owner)
                    )
                return replace(cause, services=involved)
        if not address.path and (rule := self._system.firewall(caller, address)):
            # A rule may be meant to keep a service from another machine.
            is_new = bool(servers) or (is_local(address) and self._is_held(caller, address))
            return replace(rule, services=involved, is_new=is_new)
        subject = CheckedObject("path" if address.path else "address", name)
        for server in servers:
            is_missing = number == errno.ENOENT and server.is_running
            if is_missing and (lost := self._why_no_socket(caller, server, address)):
                return replace(lost, services=tuple(dict.fromkeys((*lost.services, *involved))))
            summary = f"{server.name} should listen on {name}, but accepts no connection."
            idle = _no_listener(subject, summary, involved)
            # The machine's own list of sockets has none of a container.
            return self.ask(server.name) or (
                replace(idle, next_command=server.log_command) if server.records else idle
            )
        if not is_local(address):
            summary = f"{caller} cannot connect to {name} ({os.strerror(number or 0).lower()})."
            return Cause(
                not self.containers.links.is_vacant(caller, address),
                subject,
                summary,
                services=involved,
                check=walk_causes.UNREACHABLE.id,
            ).with_evidence(self._system.hosts_entry(caller, address.host), self._namesake(address))
        return self._why_nothing_listens(caller, address, subject)

    def _namesake(self, address: Address) -> str:
        """Name a local server of the kind that an unreachable address has by its port."""
        for it in self._services.values():
            ports = [at for at in it.listeners if at.port and not it.is_remote]
            if ports and DEFAULT_PORTS.get(_stem(it.name)) == address.port:
                return f"On this machine, {it.name} listens on {ports[0]}."
        return ""

    def _why_no_socket(self, caller: str, server: WalkedService, address: Address) -> Cause | None:
        """Explain the missing socket file of a service that its manager reports as running."""
        name = server.name
        # The map keeps the listeners of a process that has exited, as in a crash loop.
        if not self._system.holds_listener(name, address):
            return self.why_idle(server) if errors_in(self._system.last_lines(name)) else None
        if not self._system.seems_broken(caller, address):
            return None  # The service has created the file since the connection failed.
        summary = f"{name} listens on {address.path}, but that file no longer exists."
        subject = CheckedObject("path", address.path)
        cause = Cause(True, subject, summary, "", (name,), True, LOST_LISTENER.id)
        return self._starts.with_start(cause, server, address.path)

    def _is_held(self, caller: str, address: Address) -> bool:
        return self._system.holder(caller, address.port) is not None

    def _is_restarting(self, service: WalkedService) -> bool:
        is_idle = service.is_running and not service.listeners
        return is_idle and self._system.uptime_s(service.name) < RESTARTING_S

    def _why_nothing_listens(self, caller: str, address: Address, subject: CheckedObject) -> Cause:
        summary, evidence = f"Nothing listens on {subject.name}.", list[str]()
        if cause := self.ask_owner(address):
            return cause.with_evidence(summary)
        is_proxy = program_named(caller) is not None
        services = [
            it
            for it in self._possible_servers(address)
            if not (it.is_job or (is_proxy and it.is_store))
        ]
        # A manager reports a service in a crash loop as running.
        starting = [it for it in services if self._is_restarting(it)][:MAX_STOPPED]
        looping = [it for it in starting if errors_in(self._system.last_lines(it.name))]
        if len(looping) == 1 and (cause := self.why_idle(looping[0])):
            guess = f"A service that has just started may be its server: {cause.summary}"
            cause = replace(cause, is_confirmed=False, summary=summary, evidence="")
            return cause.with_evidence(guess)
        if stopped := [it.name for it in services if not it.is_running][:MAX_STOPPED]:
            evidence.append(f"Not running: {', '.join(stopped)}.")
        called = {at for it in services for at in it.calls}
        label = address.path or self._system.port_name(address.port)
        idle = [
            (it.name, at)
            for it in services
            if not any(is_same(at, to) for at in it.listeners for to in called)
            for at in [at for at in it.listeners if bool(at.path) == bool(address.path)][:1]
            if at.port not in WEB_PORTS
        ]
        # The server that has moved has a similar name or a nearby port.
        idle.sort(key=lambda it: (_stem(it[0]) not in label, abs(it[1].port - address.port)))
        if idle and self._symptom.is_failing:
            listed = ", ".join(f"{name} on {shown(at)}" for name, at in idle[:3])
            # Either the server has moved, or the caller's setting has.
            files = {it: self._system.changed_files(it) for it in (idle[0][0], caller) if it}
            newest = min(files, key=lambda it: files[it][0].age_s if files[it] else math.inf)
            changes = newest_changes(newest, files[newest])
            evidence += (f"Listening without a known caller: {listed}.", changes)
        return _no_listener(subject, summary, ()).with_evidence(*evidence)

    def ask_holder(self, address: Address) -> Cause | None:
        """Look at a process that listens on a local port, and belongs to no service."""
        holder = self._system.holder("", address.port) if is_local(address) else None
        if holder is None or not holder.is_suspended:
            return None
        self.steps.append(Step(f"{holder.name} is suspended", StepResult.FAILED))
        summary = (
            f"{holder.name} (process {holder.pid}) listens on {address}, "
            "and is suspended by a stop signal."
        )
        subject = CheckedObject("address", str(address))
        command, kind = f"kill -CONT {holder.pid}", walk_causes.SUSPENDED.id
        return Cause(True, subject, summary, command, is_new=True, check=kind, is_repair=True)

    def ask_owner(self, address: Address) -> Cause | None:
        """Ask the service that is not running although it should listen on ``address``."""
        services = self._possible_servers(address)
        # A service that was stopped on purpose may have been replaced by the one that listens.
        is_replaced = any(it.is_running for it in self.listening_at(address))
        down = (it for it in services if not (it.is_running or it.is_job))
        stopped = [it.name for it in down if not (is_replaced and it.was_stopped)][:MAX_STOPPED]
        for name in stopped:
            lines = self._system.last_lines(name)
            own = (it for it in lines if re.search(r"(?i)listen|in use|already running", it))
            text = "\n".join((without_callees(self._system.definition(name)), *own))
            if (
                names_address(text, address)
                and not _was_refused(errors_in(lines), address)
                and (cause := self.ask(name))
            ):
                return cause
        idle = [it for it in services if it.is_running and not (it.listeners or it.is_job)]
        for service in idle[:MAX_STOPPED] if not self.listening_at(address) else ():
            # A server may keep trying to listen, or be started again and again.
            errors = errors_in(self._system.last_lines(service.name))
            in_use = (at for it in errors if it.number == errno.EADDRINUSE for at in it.addresses)
            definition = without_callees(self._system.definition(service.name))
            if any(is_same(address, it) for it in in_use) or (
                errors and not _was_refused(errors, address) and names_address(definition, address)
            ):
                return self.why_idle(service)
        # A convention, such as a well-known port, is no proof.
        label = address.path or self._system.port_name(address.port)
        named = (it for it in stopped if _stem(it) in label)
        return suspected(next(filter(None, map(self.ask, named)), None))

    def why_idle(self, service: WalkedService) -> Cause | None:
        """Ask a running service once why it does not listen. Its errors may lead back to it."""
        if service.name not in self._idle:
            self._idle[service.name] = None
            state = "has just crashed" if service.has_just_crashed else "does not listen"
            ended = service.record.exit if service.record and service.has_just_crashed else ""
            self.steps.append(Step(f"{service.name} {state}", StepResult.FAILED, ended))
            service = replace(service, exit=ended or service.exit)
            cause = killed(service) or self._starts.why_no_start(service)
            self._idle[service.name] = self._with_settings(cause, service)
        return self._idle[service.name]

    def _followable(
        self, service: WalkedService, addresses: Sequence[Address]
    ) -> Iterator[Address]:
        """Yield the addresses that the walk can follow, and report the others as not checked."""
        for address in addresses:
            if _is_inside(service, address):
                obstacle = self._system.obstacle(service.name, address)
                self.steps.append(not_checked(f"{service.name} → {shown(address)}", obstacle))
            else:
                yield address

    def _test_mentions(self, service: WalkedService, error: LoggedError) -> Cause | None:
        name, service = service.name, self.mentions.with_calls(service, [error])
        if error.number == errno.EADDRINUSE:
            return self.mentions.port_holder(service, error, self._services.values())
        if error.is_unresolved:
            return self.mentions.names(service, error)
        sockets = [Address(path=it) for it in error.paths if _SOCKET.search(it)]
        is_absent = error.number in (errno.ECONNREFUSED, errno.ENOENT)
        used = (*service.calls, *(at for it in self._services.values() for at in it.listeners))
        for mentioned in self._followable(service, (*sockets, *error.addresses)):
            # The log only selects among the addresses that the system is known to use.
            address = next((it for it in used if is_same(it, mentioned)), None)
            if address is not None and address not in service.listeners:
                if self.connect(name, address):
                    return self.why_unreachable(name, address)
                callees = (self.ask(it.name) for it in self.listening_at(address, name))
                cause = next(filter(None, callees), None)
                if cause := cause or self.ask_owner(address) or self.ask_holder(address):
                    return cause
            elif (
                address is None
                and not mentioned.path
                and (rule := self.mentions.rule(name, mentioned))
            ):
                return rule
            elif address is None and is_local(mentioned):
                if mentioned.path or not self._is_held(name, mentioned):
                    subject = CheckedObject("address", shown(mentioned))
                    if is_absent:
                        return self._why_nothing_listens(name, mentioned, subject)
                elif cause := self.ask_owner(mentioned) or self.ask_holder(mentioned):
                    return cause
        return self.mentions.paths(name, error)


def _is_inside(service: WalkedService, address: Address) -> bool:
    """Check whether an address is on a remote service's own loopback, and so not on this machine."""
    return service.is_remote and is_local(address)


def _no_listener(subject: CheckedObject, summary: str, services: tuple[str, ...]) -> Cause:
    command = "ss -lxp" if subject.kind == "path" else "ss -ltnp"
    return Cause(False, subject, summary, command, services, check=walk_causes.NO_LISTENER.id)


def _stem(name: str) -> str:
    """Return a service's name as ``/etc/services`` would spell it."""
    return name.partition("@")[0].removesuffix("-server").replace("mariadb", "mysql")


def _unless_old(cause: Cause | None) -> Cause | None:
    """Keep the confirmation of a problem that nothing ties to the failing request only if it is new."""
    if cause is None or cause.is_new:
        return cause
    if cause.is_repair and cause.object.kind == "path":  # The path may be closed on purpose.
        command = shlex.join(("namei", "-l", cause.object.name))
        cause = replace(cause, next_command=command, is_repair=False)
    return suspected(cause)


def _is_own_file(cause: Cause, service: WalkedService) -> bool:
    """Check whether a cause is a missing or closed file of ``service``, as opposed to a dependency."""
    is_file = cause.check in (DENIED_PATH.id, MISSING_PATH.id) and not _SOCKET.search(
        cause.object.name
    )
    return is_file and cause.services == (service.name,)


def _was_refused(errors: Sequence[LoggedError], address: Address) -> bool:
    """Check whether a service has called an address. Its command may name that address too."""
    refused = (at for it in errors if it.number == errno.ECONNREFUSED for at in it.addresses)
    return any(is_same(address, it) for it in refused)
