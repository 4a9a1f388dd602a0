"""Tests the paths, host names and ports that an error mentions, without connecting to anything. No I/O."""

import errno
import os
import posixpath
import re
import shlex
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from engine.core.net.host_names import is_address
from engine.core.redaction import redact_example
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import LOST_LISTENER
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.proxy.programs import program_named
from engine.observe.walk.addresses import WEB_PORTS, is_local, shown
from engine.observe.walk.denials import concerns, denial_cause
from engine.observe.walk.errors import LoggedError, names_address, quoted, without_callees
from engine.observe.walk.model import (
    Cause,
    PathProblem,
    PathTest,
    Step,
    StepResult,
    System,
    WalkedService,
    not_checked,
)
from engine.observe.walk.paths import EXPECTED_PROBLEMS, path_cause

CONFINEMENT = "confinement"
"""The kind of a cause's object if a service is denied what its user may do."""


class MentionTests:
    """The tests of one walk that ask no other service."""

    def __init__(self, system: System, steps: list[Step]) -> None:
        """Prepare tests that append their results to ``steps``."""
        self._system, self._steps = system, steps

    def located(self, name: str, error: LoggedError) -> LoggedError:
        """Add the files that an error names relative to the service's working directory, if they exist."""
        directory = self._system.working_directory(name) if error.relative_paths else ""
        named = (
            posixpath.normpath(f"{directory}/{it}") for it in error.relative_paths if directory
        )
        tests = ((it, self._system.test_path(name, it, writes=False)) for it in named)
        found = tuple(it for it, test in tests if test and test.problem is not PathProblem.MISSING)
        source = error.source or ("" if error.number else "".join(found[:1]))
        return error._replace(paths=(*error.paths, *found), source=source)

    def unread_logs(self, name: str) -> None:
        """Add a step if some of a service's logs could not be read."""
        if reasons := self._system.unread_logs(name):
            self._add(not_checked(f"log of {name}", " and ".join(reasons[:2])))

    def _add(self, step: Step) -> None:
        self._steps += () if step in self._steps else (step,)

    def contradiction(self, name: str, error: LoggedError) -> str:
        """Describe a test that has passed although the service has logged ``error``."""
        lacking = "the moment and the process of that failure"
        if error.number in (errno.EACCES, errno.EROFS, errno.EAFNOSUPPORT):
            lacking = ", ".join(self._system.restrictions(name))
            lacking = lacking or "SELinux, AppArmor or system call filters"
        logged = os.strerror(error.number).lower() if error.number else "a failure"
        return f"the test passes, but {name} logs {logged}; the test does not imitate {lacking}"

    def denial(self, name: str, target: Address) -> Cause | None:
        """Return the denial by SELinux or AppArmor that explains a logged error about ``target``."""
        if (denials := self._system.denials(name)) is None:
            self._add(not_checked("SELinux and AppArmor", "no audit log can be read"))
        found = next((it for it in denials or () if concerns(it, target)), None)
        if found is None:
            return None
        self._add(Step(f"{found.module} denies {name}", StepResult.FAILED, shown(target)))
        return denial_cause(name, found, target)

    def confinement(self, name: str, error: LoggedError) -> Cause:
        """Return a service's confinement as the suspect for an error that its user does not meet."""
        known = ", ".join(self._system.restrictions(name))
        summary = f"{name} reports {quoted(error)}, although its user has that access."
        subject = CheckedObject(CONFINEMENT, name)
        cause = Cause(False, subject, summary, services=(name,), check=walk_causes.CONFINED.id)
        return cause.with_evidence(known and f"{name} is also restricted by {known}.")

    def rule(self, name: str, mentioned: Address) -> Cause | None:
        """Evaluate the firewall for an address from a log. Nothing is sent, not even a DNS query."""
        rule = None
        if is_local(mentioned) or is_address(mentioned.host):
            rule = self._system.firewall(name, mentioned)
        return rule and replace(rule, services=(name,))

    def port_holder(
        self, service: WalkedService, error: LoggedError, services: Collection[WalkedService]
    ) -> Cause | None:
        """Name the process that holds the port on which a service cannot listen."""
        own = {it.pid for it in self._system.processes(service.name)}
        definition = without_callees(self._system.definition(service.name))
        # A service that listens may repeat a visitor's text, so only its own ports count.
        is_serving = service.is_running and bool(service.listeners)
        ports = {it.port for it in service.listeners}
        is_named = error.addresses or set(error.paths) - {error.source}
        is_known = is_named or is_serving or service.is_container
        guessed = {} if is_known else self._possible_ports(service.name, definition, services)
        for address in (*error.addresses, *(Address("", it) for it in guessed)):
            if is_serving and address.port not in ports and not names_address(definition, address):
                continue
            holder = self._system.holder(service.name, address.port)
            if holder is not None and holder.pid not in own:
                name, port = service.name, address.port
                summary = f"{name} cannot listen on port {port}, because {holder.title} holds it."
                subject, command = CheckedObject("address", f":{port}"), f"ps -fp {holder.pid}"
                is_new, kind = not service.is_running, LOST_LISTENER.id
                cause = Cause(not guessed, subject, summary, command, (name,), is_new, kind)
                origin = f"{quoted(error)} names no port, but {guessed.get(port)} has this one."
                return cause.with_evidence(origin) if guessed else cause
        return None

    def _possible_ports(
        self, name: str, definition: str, services: Collection[WalkedService]
    ) -> dict[int, str]:
        """Return the ports that a service may want, each with what names it, the likeliest first."""
        found = {int(it): "its definition" for it in re.findall(r"[ :=](\d{2,5})\b", definition)}
        for file in self._system.settings_files(name):
            found |= {it: file.path for it in file.ports if it not in found}
        owners = {at.port: it for it in services for at in it.listeners}
        managed = {port for port, it in owners.items() if it.unit or it.user_unit or it.containers}
        for proxy in (it for it in services if program_named(it.name)):
            for port in {at.port for at in proxy.calls if is_local(at)} - managed:
                found.setdefault(port, f"a route of {proxy.name}")
        # The port of a store or of another managed service is more likely that of a dependency.
        stores = {port for port, it in owners.items() if it.is_store}
        usual = (it for it in found if (it >= 1_024 or it in WEB_PORTS) and it not in stores)
        return {it: found[it] for it in sorted(usual, key=lambda it: (it in managed, it < 1_024))}

    def with_calls(self, service: WalkedService, errors: Sequence[LoggedError]) -> WalkedService:
        """Add the other machines that both an error of the network and the service's files name."""
        # In a script, "host=host" looks like a setting, so a plain word of the error is no name.
        hosts = {name for it in errors if it.is_network for name in it.hosts}
        files = self._system.settings_files(service.name) if hosts else ()
        named = (at for it in files for at in it.addresses if not is_local(at) and at.host in hosts)
        return replace(service, calls=tuple(dict.fromkeys((*service.calls, *named))))

    def names(self, service: WalkedService, error: LoggedError) -> Cause | None:
        """Resolve the host names that both an error and the service's settings have."""
        hosts = dict.fromkeys(it.host for it in service.calls if not is_local(it))
        named = [it for it in hosts if it in error.line.lower() and not is_address(it)]
        for host in named[:2]:
            test, step = (
                self._system.test_name(service.name, host),
                f"{service.name} resolves {host}",
            )
            if test.result is StepResult.PASSED:
                detail = self.contradiction(service.name, error._replace(number=0))
                self._steps.append(Step(step, StepResult.UNKNOWN, detail))
            elif test.result is StepResult.UNKNOWN:
                self._steps.append(not_checked(step, test.reason))
            else:
                self._steps.append(Step(step, StepResult.FAILED, "no address"))
                reason = test.reason and f", because {test.reason}"
                summary = f"{service.name} cannot resolve {host}{reason}."
                command = shlex.join(("getent", "ahosts", host))
                subject, kind = CheckedObject("host", host), walk_causes.UNRESOLVED.id
                return Cause(True, subject, summary, command, (service.name,), check=kind)
        return None

    def paths(self, name: str, error: LoggedError) -> Cause | None:
        """Test the paths that an error mentions, as the service's user."""
        expected = EXPECTED_PROBLEMS.get(error.number, ())
        suspect, passed = None, list[str]()
        # The file in which an error arose was readable, and need not be writable.
        for path in (it for it in error.paths if it != error.source or not error.number):
            writes = bool(expected) and error.number != errno.ENOENT
            test = self._system.test_path(name, path, writes=writes)
            step = f"{name} → {redact_example(path)}"
            is_open = test is None or test.problem in (
                None,
                PathProblem.NOT_WRITTEN,
                PathProblem.READ_ONLY,
            )
            if (
                error.number == errno.EACCES
                and is_open
                and (cause := self.denial(name, Address(path=path)))
            ):
                return cause
            if test is None:
                self._add(not_checked(step, self._system.obstacle(name, Address(path=path))))
                continue
            if test.problem in expected or (not expected and test.problem is PathProblem.NOT_READ):
                test = test._replace(
                    path=test.path if test.attributes else redact_example(test.path)
                )
                if _is_url(path, test, error):
                    continue
                # If not even its first directory exists, the path may be that of a URL.
                is_absent = test.problem is PathProblem.MISSING and test.path.count("/") == 1
                if not (
                    is_absent or (test.problem is PathProblem.NOT_WRITTEN and test.path == "/")
                ):
                    detail = (
                        f"{test.problem} {test.path}"
                        if test.path != path
                        else str(test.problem).removesuffix(" to")
                    )
                    self._steps.append(Step(step, StepResult.FAILED, str(detail)))
                    # A denied read may come from a sandbox, while the file is rightly read-only.
                    is_guess = test.problem is PathProblem.NOT_WRITTEN and not error.is_write
                    return path_cause(name, test, is_tied=bool(expected) and not is_guess)
                suspect = suspect or path_cause(name, test, is_tied=False)
            if test.problem is None and expected:
                passed.append(step)
        # An error may name several paths, of which only one has the problem.
        self._steps += (
            Step(it, StepResult.UNKNOWN, self.contradiction(name, error)) for it in passed
        )
        if (
            passed
            and error.number in (errno.EACCES, errno.EROFS)
            and self._system.restrictions(name)
        ):
            return self.confinement(name, error)
        ports = error.addresses if error.number == errno.EACCES else ()
        return next(filter(None, (self.denial(name, it) for it in ports)), suspect)


def _is_url(path: str, test: PathTest, error: LoggedError) -> bool:
    """Check whether a test has failed only because ``path`` is that of a URL, and so has no directory."""
    if test.problem is PathProblem.MISSING:
        return test.path.count("/") == 1 and error.names_route(path)
    # The test of a new file ends at its nearest directory. A full one explains the error anyway.
    return test.path == "/" and test.problem is not PathProblem.FULL and not error.names_file(path)
