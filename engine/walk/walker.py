"""Requests a page, follows it to the last failing hop, and tests what that hop reports. No I/O."""

import errno
import os
import shlex
from collections import Counter
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from engine.checks.model import CheckedObject
from engine.checks.sites.history import ProbeResult
from engine.checks.sites.targets import PageTarget
from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET
from engine.telemetry.log_redaction import redact_example
from engine.topology.health import Availability
from engine.topology.proxy.model import Address
from engine.walk.errors import LoggedError, decisive_error, names_address, without_callees
from engine.walk.model import (
    Cause,
    PathProblem,
    Response,
    Step,
    StepResult,
    System,
    Walk,
    WalkedService,
)
from engine.walk.paths import EXPECTED_PROBLEMS, path_cause

MAX_ADDRESSES, MAX_STOPPED, MAX_QUOTE_CHARS = 6, 8, 300
_LOCAL_HOSTS = frozenset({"", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::"})  # noqa: S104 - Only compared.
_WEB_PORTS = (80, 443)
_NO_REQUEST = Response(ProbeResult(""), {}, {})


def walk_site(page: PageTarget, services: Mapping[str, WalkedService], system: System) -> Walk:
    """Request ``page``, and follow a failure to its cause."""
    response = system.request(page)
    result, name = response.result, page.site.name
    walker = _Walker(services, system, response)
    cause = walker.follow(page)
    what = result.detail if page.path == "/" else f"{page.path}: {result.detail}"
    if result.is_complete:
        return Walk(name, Availability.UP, f"{name} is up ({what})", tuple(walker.steps))
    if result.is_failure or walker.is_unreachable or (cause is not None and cause.is_confirmed):
        return Walk(name, Availability.DOWN, f"{name} is down ({what})", tuple(walker.steps), cause)
    summary = f"{name} refuses an anonymous request ({what})"
    return Walk(name, Availability.UNKNOWN, summary, tuple(walker.steps), cause)


def walk_service(name: str, services: Mapping[str, WalkedService], system: System) -> Walk:
    """Ask a service that no site leads to why it does not work."""
    service = services[name]
    if service.is_job and not service.is_running and service.exit in ("", CLEAN_EXIT, NOT_RUN_YET):
        return Walk(name, Availability.UNKNOWN, f"{name} is a job that waits for its next run")
    walker = _Walker(services, system, _NO_REQUEST)
    cause = walker.ask(name)
    if not services[name].is_running:
        return Walk(name, Availability.DOWN, f"{name} is not running", tuple(walker.steps), cause)
    state = Availability.DOWN if cause is not None and cause.is_confirmed else Availability.UNKNOWN
    summary = f"{name} does not work" if state is Availability.DOWN else f"{name} is running"
    return Walk(name, state, summary, tuple(walker.steps), cause)


def _is_same(one: Address, other: Address) -> bool:
    if one.path or other.path:
        return one.path.removeprefix("/var") == other.path.removeprefix("/var")
    return one.port == other.port and (
        one.host == other.host or {one.host, other.host} <= _LOCAL_HOSTS
    )


def _is_local(address: Address) -> bool:
    return address.host in _LOCAL_HOSTS


def _suspected(cause: Cause | None) -> Cause | None:
    return cause and replace(cause, is_confirmed=False)


def _quote(error: LoggedError) -> str:
    return f"“{redact_example(error.line)[:MAX_QUOTE_CHARS]}”"


class _Walker:
    """Collects the steps of one walk. It asks each service at most once."""

    def __init__(
        self, services: Mapping[str, WalkedService], system: System, response: Response
    ) -> None:
        self._services, self._system, self._response = services, system, response
        self._asked: set[str] = set()
        self._connections: dict[tuple[str, Address], int | None] = {}
        self.steps: list[Step] = []
        self.is_unreachable = False
        """Whether the proxy reaches none of the page's upstreams."""

    def follow(self, page: PageTarget) -> Cause | None:
        """Follow the request from the proxy onward."""
        site, route, result = page.site, page.route, self._response.result
        hop = f"TLS, {site.proxy}" if site.is_tls else site.proxy
        if not result.is_connected:
            self.steps.append(Step(hop, StepResult.FAILED, result.detail))
            return self._system.firewall(site.proxy, site.address or Address()) or self.ask(
                site.proxy
            )
        self.steps.append(Step(hop, StepResult.PASSED))
        upstreams = route.upstreams[:MAX_ADDRESSES] if route is not None else ()
        failing = [it for it in upstreams if self._connect(site.proxy, it)]
        if result.is_complete:
            return None
        directory = route.directory if route is not None else ""
        if directory and result.is_missing:
            failing = []  # The proxy has looked for a file, and did not need the upstream.
        self.is_unreachable = bool(failing) and len(failing) == len(upstreams)
        if self.is_unreachable or (failing and result.status in (502, 503, 504)):
            cause = self._why_unreachable(site.proxy, failing[0])
            return cause if self.is_unreachable else _suspected(cause)
        if not (result.is_failure or result.is_missing):
            # A password prompt or a rate limit shows no fault, and does not need the backend.
            behind = (
                it for at in upstreams if len(upstreams) == 1 for it in self._listening_at(at)
            )
            return next(filter(None, map(self._why_not_answering, behind)), None)
        backends = [it.name for at in upstreams for it in self._listening_at(at)]
        backends += (
            it for it in (*page.callees, *site.callees) if it in self._services and upstreams
        )
        # The proxy's log also holds what a FastCGI application wrote to its standard error.
        relayed = self._response.lines.get(site.proxy, ())
        if result.is_failure:
            # Another process may hold the address of a service that could not start.
            owners = (self._ask_owner(it) for it in upstreams if _is_local(it))
            if cause := next(filter(None, owners), None):
                return cause if len(upstreams) == 1 else _suspected(cause)
            scripts = [it for it in relayed if "in stderr" in it or "AH01071" in it]
            causes = [self.ask(it, directory, scripts) for it in dict.fromkeys(backends)]
            if found := sorted(filter(None, causes), key=lambda it: not it.is_confirmed):
                return found[0]
            return self.ask(site.proxy, directory, tests_calls=False)
        # A site need not have a front page, so only a denied path confirms a fault.
        error = decisive_error(relayed)
        if error is not None and error.number == errno.EACCES:
            return self._test_paths(site.proxy, error)
        return None

    def ask(
        self,
        name: str,
        directory: str = "",
        relayed: Sequence[str] = (),
        *,
        tests_calls: bool = True,
    ) -> Cause | None:
        """Ask a service why it fails. ``directory`` has the files that it serves."""
        service = self._services.get(name)
        if service is None or name in self._asked:
            return None
        self._asked.add(name)
        if not service.is_running:
            return self._why_not_running(service)
        if cause := self._why_not_answering(service):
            return cause
        error = decisive_error((*self._response.lines.get(name, ()), *relayed))
        if error is not None:
            self.steps.append(Step(f"{name} logs", StepResult.FAILED, _quote(error)))
            if cause := self._test_mentions(service, error):
                return cause
        else:
            self.steps.append(Step(f"{name} is running", StepResult.PASSED))
        for address in service.calls[:MAX_ADDRESSES] if tests_calls else ():
            # Nothing shows that the request needed this address, so it is only a suspect.
            if _is_local(address) and self._connect(name, address):
                return _suspected(self._why_unreachable(name, address))
        if error is not None:
            return self._unproven_cause(service, error, directory)
        if self._response.result.status != 500:
            return None
        return self._unreadable_change(name, self._system.changed_files(name, directory))

    def _connect(self, caller: str, address: Address) -> int | None:
        if (caller, address) not in self._connections:
            number = self._connections[caller, address] = self._system.connect(caller, address)
            name = f"{caller} → {address.path or address}"
            if number is None:
                self.steps.append(Step(name, StepResult.UNKNOWN, "not tested"))
            elif number:
                self.steps.append(Step(name, StepResult.FAILED, os.strerror(number).lower()))
            else:
                self.steps.append(Step(name, StepResult.PASSED))
        return self._connections[caller, address]

    def _listening_at(self, address: Address) -> list[WalkedService]:
        services = self._services.values()
        return [it for it in services if any(_is_same(address, at) for at in it.listeners)]

    def _why_unreachable(self, caller: str, address: Address) -> Cause | None:
        number, shown = self._connections.get((caller, address)), address.path or str(address)
        if address.path and number == errno.EACCES:
            test = self._system.test_path(caller, address.path, writes=True)
            if test is not None and test.problem is not None:
                # A link may lead to any file, and a container's path is another one on the host.
                is_on_route = f"{address.path}/".removeprefix("/var").startswith(
                    f"{test.path}/".removeprefix("/var")
                )
                is_safe = is_on_route and not self._services[caller].is_container
                return path_cause(caller, test, is_tied=True, is_socket=is_safe)
        if not address.path and (rule := self._system.firewall(caller, address)):
            return rule
        subject = CheckedObject("path" if address.path else "address", shown)
        for service in self._listening_at(address):
            if number == errno.ENOENT:
                summary = f"{service.name} listens on {shown}, but that file no longer exists."
                restart = shlex.join(("systemctl", "restart", service.unit)) if service.unit else ""
                return Cause(True, subject, summary, restart)
            return self.ask(service.name) or Cause(
                False, subject, f"{service.name} listens on {shown}, but accepts no connection."
            )
        if not (address.path or _is_local(address)):
            summary = f"{caller} cannot connect to {shown} ({os.strerror(number or 0).lower()})."
            return Cause(True, subject, summary)
        return self._why_nothing_listens(address, subject)

    def _why_nothing_listens(self, address: Address, subject: CheckedObject) -> Cause:
        summary = f"Nothing listens on {subject.name}."
        if cause := self._ask_owner(address):
            return replace(cause, summary=f"{summary} {cause.summary}")
        services = [it for it in self._services.values() if not it.is_job]
        called = {at for it in services for at in it.calls}
        idle = [
            f"{it.name} on {at.path or at}"
            for it in services
            if not any(_is_same(at, to) for at in it.listeners for to in called)
            for at in it.listeners[:1]
            if at.port not in _WEB_PORTS
        ]
        if stopped := [it.name for it in services if not it.is_running][:MAX_STOPPED]:
            summary += f" Not running: {', '.join(stopped)}."
        if idle:
            summary += f" Listening without a known caller: {', '.join(idle[:MAX_ADDRESSES])}."
        return Cause(False, subject, summary, "ss -lxp" if address.path else "ss -ltnp")

    def _ask_owner(self, address: Address) -> Cause | None:
        """Ask the service that is not running although it should listen on ``address``."""
        services = self._services.values()
        # A service that was stopped on purpose may have been replaced by the one that listens.
        is_replaced = any(it.is_running for it in self._listening_at(address))
        down = (it for it in services if not (it.is_running or it.is_job))
        stopped = [it.name for it in down if not (is_replaced and it.was_stopped)][:MAX_STOPPED]
        for name in stopped:
            lines = self._system.last_lines(name)
            own = (it for it in lines if "listen" in it.lower() or "in use" in it.lower())
            text = "\n".join((without_callees(self._system.definition(name)), *own))
            if names_address(text, address) and (cause := self.ask(name)):
                return cause
        idle = [it for it in services if it.is_running and not (it.listeners or it.is_job)]
        for service in idle[:MAX_STOPPED] if not self._listening_at(address) else ():
            # A server may keep trying to listen, or be started again and again.
            error = decisive_error(self._system.last_lines(service.name))
            is_in_use = error is not None and error.number == errno.EADDRINUSE
            if error and is_in_use and any(_is_same(address, it) for it in error.addresses):
                self.steps.append(Step(f"{service.name} logged", StepResult.FAILED, _quote(error)))
                return self._test_mentions(service, error)
        # A convention, such as a well-known port, is no proof.
        label = address.path or self._system.port_name(address.port)
        named = (it for it in stopped if it.partition("@")[0].removesuffix("-server") in label)
        return _suspected(next(filter(None, map(self.ask, named)), None))

    def _why_not_running(self, service: WalkedService) -> Cause:
        name, subject = service.name, CheckedObject("service", service.name)
        reason = "it was stopped" if service.was_stopped else service.exit
        self.steps.append(Step(f"{name} is not running", StepResult.FAILED, reason))
        start = shlex.join(("systemctl", "start", service.unit)) if service.unit else ""
        if service.was_stopped:
            return Cause(True, subject, f"{name} was stopped.", start)
        if reason.partition(",")[0] in ("signal 9", "signal 15", "out of memory"):
            return Cause(True, subject, f"{name} was killed ({reason}).", service.log_command)
        error = decisive_error(self._system.last_lines(name))
        if error is None:
            summary = f"{name} has exited ({reason}), and no error was found in its log."
            return Cause(False, subject, summary, service.log_command)
        self.steps.append(Step(f"{name} logged", StepResult.FAILED, _quote(error)))
        return self._test_mentions(service, error) or self._unproven_cause(service, error, "")

    def _why_not_answering(self, service: WalkedService) -> Cause | None:
        name = service.name
        processes = self._response.processes.get(name) or self._system.processes(name)
        workers = [it for it in processes if it.is_worker]
        if workers and all(it.state == "stopped" for it in workers):
            self.steps.append(Step(f"{name} is suspended", StepResult.FAILED))
            pids = [str(it.pid) for it in processes if it.state == "stopped"]
            summary = f"The processes of {name} are suspended by a stop signal."
            return Cause(
                True, CheckedObject("service", name), summary, f"kill -CONT {' '.join(pids)}"
            )
        if self._response.result.status or not self._response.processes:
            return None
        waits = Counter(peer for it in workers for peer in dict.fromkeys(it.waits_for))
        for peer, count in waits.most_common(1):
            target = peer.service or peer.address
            detail = f"{count} of {len(workers)} workers wait for {target}"
            self.steps.append(Step(f"{name} does not answer", StepResult.FAILED, detail))
            host, _, port = peer.address.rpartition(":")
            address = Address(host.strip("[]"), int(port)) if port.isdigit() else None
            if address is not None and self._connect(name, address):
                return self._why_unreachable(name, address)
            subject = CheckedObject("service" if peer.service else "address", target)
            waiting = Cause(False, subject, f"{name} does not answer, because {detail}.")
            return self.ask(peer.service) or waiting
        for address in filter(_is_local, service.calls[:MAX_ADDRESSES]):
            # An asynchronous server waits for no single socket, so each callee is asked.
            for callee in self._listening_at(address) if self._connect(name, address) == 0 else ():
                if cause := self.ask(callee.name):
                    return _suspected(cause)
        return None

    def _test_mentions(self, service: WalkedService, error: LoggedError) -> Cause | None:
        name = service.name
        if error.number == errno.EADDRINUSE:
            for port in (it.port for it in error.addresses):
                holder = self._system.holder(name, port)
                if holder is not None and holder[0] not in service.pids:
                    summary = (
                        f"{name} cannot listen on port {port}, because {holder[1]} "
                        f"(process {holder[0]}) holds it."
                    )
                    subject = CheckedObject("address", f":{port}")
                    return Cause(True, subject, summary, f"ps -fp {holder[0]}")
            return None
        sockets = (Address(path=it) for it in error.paths if "sock" in it or ".s.PGSQL." in it)
        is_absent = error.number in (errno.ECONNREFUSED, errno.ENOENT)
        used = (*service.calls, *(at for it in self._services.values() for at in it.listeners))
        for mentioned in (*error.addresses, *sockets):
            # The log only selects among the addresses that the system is known to use.
            address = next((it for it in used if _is_same(it, mentioned)), None)
            if address is not None and address not in service.listeners:
                if self._connect(name, address):
                    return self._why_unreachable(name, address)
                callees = (self.ask(it.name) for it in self._listening_at(address))
                if cause := next(filter(None, callees), None):
                    return cause
            elif address is None and is_absent and _is_local(mentioned):
                subject = CheckedObject("address", mentioned.path or str(mentioned))
                if mentioned.path or self._system.holder(name, mentioned.port) is None:
                    return self._why_nothing_listens(mentioned, subject)
        return self._test_paths(name, error)

    def _test_paths(self, name: str, error: LoggedError) -> Cause | None:
        expected = EXPECTED_PROBLEMS.get(error.number, ())
        suspect = None
        # The file in which an error arose was readable, and need not be writable.
        for path in (it for it in error.paths if it != error.source or not error.number):
            writes = bool(expected) and error.number != errno.ENOENT
            test = self._system.test_path(name, path, writes=writes)
            if test is None:
                continue
            shown = redact_example(path)
            if test.problem in expected or (not expected and test.problem is PathProblem.NOT_READ):
                self.steps.append(Step(f"{name} → {shown}", StepResult.FAILED, str(test.problem)))
                test = test._replace(
                    path=test.path if test.attributes else redact_example(test.path)
                )
                # If not even its first directory exists, the path may be that of a URL.
                is_absent = test.problem is PathProblem.MISSING and test.path.count("/") == 1
                if not (
                    is_absent or (test.problem is PathProblem.NOT_WRITTEN and test.path == "/")
                ):
                    # A denied read may come from a sandbox, while the file is rightly read-only.
                    is_guess = test.problem is PathProblem.NOT_WRITTEN and not error.is_write
                    return path_cause(name, test, is_tied=bool(expected) and not is_guess)
                suspect = suspect or path_cause(name, test, is_tied=False)
            if test.problem is None:
                self.steps.append(Step(f"{name} → {shown}", StepResult.PASSED, "accessible"))
        return suspect

    def _unreadable_change(self, name: str, changed: Sequence[str]) -> Cause | None:
        """Return a recently changed file that a service cannot read, as a suspect."""
        for path in changed:
            test = self._system.test_path(name, path, writes=False)
            if test is not None and test.problem in (PathProblem.NOT_READ, PathProblem.NOT_ENTERED):
                self.steps.append(Step(f"{name} → {path}", StepResult.FAILED, str(test.problem)))
                return path_cause(name, test, is_tied=False)
        return None

    def _unproven_cause(self, service: WalkedService, error: LoggedError, directory: str) -> Cause:
        """Return the error itself as the suspect, or a recently changed file that explains it."""
        name, changed = service.name, self._system.changed_files(service.name, directory)
        if cause := self._unreadable_change(name, changed):
            return cause
        summary, subject = f"{name} reports {_quote(error)}.", CheckedObject("service", name)
        is_suspect = error.source in (*changed, *error.paths) or "Syntax" in error.line
        source = self._system.test_path(name, error.source, writes=False) if error.source else None
        if source is not None and source.attributes and is_suspect:
            summary += f" The error is in {source.path} ({source.attributes})."
            subject = CheckedObject("path", source.path)
        elif changed:
            summary += f" The newest change among its files is {changed[0]}."
        return Cause(False, subject, summary, service.log_command)
