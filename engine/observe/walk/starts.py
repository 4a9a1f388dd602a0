"""Explains why a service is not running, from its own errors, its unit and its configuration test. No I/O."""

from collections.abc import Mapping, Sequence
from typing import Protocol

from msgspec.structs import replace

from engine.core.exit_codes import exit_in
from engine.core.lifecycle import UNEXPECTED_EXIT
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import INVALID_CONFIGURATION, LOST_LISTENER
from engine.observe.topology.proxy.container_records import ContainerState
from engine.observe.walk.container_causes import absence
from engine.observe.walk.errors import (
    MAX_LINE_CHARS,
    LoggedError,
    decisive_error,
    errors_in,
    quoted,
)
from engine.observe.walk.mentions import CONFINEMENT, MentionTests
from engine.observe.walk.model import (
    NEW_S,
    Cause,
    Step,
    StepResult,
    System,
    WalkedService,
    not_checked,
)
from engine.observe.walk.paths import path_cause, with_repair
from engine.observe.walk.relevance import (
    is_reported,
    lines_after,
    rival_of,
    unsurvived_first,
    was_survived,
)
from engine.observe.walk.suspects import blamed_file, newest_changes, suspected, unproven_cause

MAX_ERRORS = 6
FINAL_LINES = 3
"""An earlier error did not end a process that exited with 0."""
_NOT_IMITATED = "the test lacks the network, the credentials and the confinement of the service"


class _ErrorTest(Protocol):
    def __call__(
        self, service: WalkedService, error: LoggedError, verb: str, *, is_first: bool
    ) -> Cause | None: ...


def killed(service: WalkedService) -> Cause | None:
    """Return the signal or the lack of memory that has ended a service, as a cause."""
    name, ended = service.name, exit_in(service.exit)
    if ended.signal not in (9, 15) and not ended.is_out_of_memory:
        return None
    subject, summary = CheckedObject("service", name), f"{name} was killed ({service.exit})."
    return Cause(True, subject, summary, service.log_command, (name,), True, walk_causes.KILLED.id)


class StartTests:
    """The tests of one walk that concern the start of a service."""

    def __init__(self, system: System, steps: list[Step], test_error: _ErrorTest) -> None:
        """Prepare tests that append their results to ``steps``."""
        self._system, self._steps, self._test_error = system, steps, test_error
        self._mentions = MentionTests(system, steps)

    def why_not_running(self, service: WalkedService) -> Cause:
        """Explain a service that was killed or stopped, or that has failed."""
        name, subject = service.name, CheckedObject("service", service.name)
        reason = "it was stopped" if service.was_stopped else service.exit
        self._steps.append(
            Step(f"{name} is not running", StepResult.FAILED, reason, down_service=name)
        )
        if service.record and service.record.state in (
            ContainerState.MISSING,
            ContainerState.CREATED,
        ):
            return replace(absence(service.record), services=(name,))
        if service.exit == UNEXPECTED_EXIT and not service.was_stopped:
            return self._why_ended(service)
        if not service.was_stopped:
            return killed(service) or self.why_no_start(service)
        if (unmet := self._unit_path(name)) and unmet.is_confirmed:
            return unmet
        summary, kind = f"{name} was stopped.", walk_causes.STOPPED.id
        return self.with_start(Cause(True, subject, summary, "", (name,), check=kind), service)

    def _why_ended(self, service: WalkedService) -> Cause:
        name, subject = service.name, CheckedObject("service", service.name)
        policy = "Its restart policy does not start it again after a clean exit."
        lines = self._system.last_lines(name)
        own = [it for it in lines if it.strip() and not it.startswith(f"{service.unit}: ")]
        if errors := errors_in(own[-FINAL_LINES:]):
            return self._explain(service, errors, is_test=False).with_evidence(policy)
        self._mentions.unread_logs(name)
        summary, kind = f"{name} has exited with {service.exit}.", walk_causes.EXITED.id
        cause = Cause(True, subject, summary, service.log_command, (name,), check=kind)
        return self.with_start(cause.with_evidence(policy), service)

    def with_start(self, cause: Cause, service: WalkedService, socket: str = "") -> Cause:
        """Add the command that starts a service or creates its ``socket`` again, unless that would fail."""
        name = service.name
        if unmet := self._unit_path(name):
            return cause.with_evidence(unmet.summary)
        if invalid := self._configuration_error(name):
            return cause.with_evidence(f"Its configuration test fails: {quoted(invalid)}.")
        return with_repair(cause, self._system.start_repair(name, socket))

    def why_no_start(self, service: WalkedService) -> Cause:
        """Explain a failed start. The service's own error outranks its configuration test."""
        name, lines = service.name, self._system.last_lines(service.name)
        unmet, missing = self._unit_path(name), self._system.missing_settings(name)
        unmet = self._unit_account(service, missing) or unmet
        if unmet and unmet.is_confirmed:
            named = [it.rstrip(".,") for it in unmet.summary.split()]
            others = [f"{key}={it}" for key, it in missing.items() if it not in named]
            listed = f"The unit also names what does not exist: {', '.join(others)}."
            return unmet.with_evidence(listed if others else "")
        self._mentions.unread_logs(name)
        errors = unsurvived_first(errors_in(lines)[:MAX_ERRORS], lines)
        invalid = None if service.is_running else self._configuration_error(name, errors)
        if invalid is not None and is_reported(invalid, lines):
            return self._explain(service, [invalid], is_test=True)
        if invalid is not None and all(it.is_launchers for it in errors):
            return replace(self._explain(service, [invalid], is_test=True), is_confirmed=False)
        if invalid is not None:
            detail = (
                f"it fails with {quoted(invalid)}, which the start did not log; {_NOT_IMITATED}"
            )
            self._steps.append(Step(f"configuration test of {name}", StepResult.UNKNOWN, detail))
        return unmet if unmet and not errors else self._explain(service, errors, is_test=False)

    def _unit_account(self, service: WalkedService, missing: Mapping[str, str]) -> Cause | None:
        if (key := next((it for it in ("User", "Group") if it in missing), None)) is None:
            return None
        name, subject = service.name, CheckedObject("account", missing[key])
        self._steps.append(Step(f"{name} → {key}={subject.name}", StepResult.FAILED, "missing"))
        summary = (
            f"{name} cannot start, because the {key}= of its unit, {subject.name}, does not exist."
        )
        command, kind = service.definition_command, INVALID_CONFIGURATION.id
        return Cause(True, subject, summary, command, (name,), True, kind)

    def _unit_path(self, name: str) -> Cause | None:
        found = max(self._system.unit_paths(name), key=lambda it: it.is_met, default=None)
        if found is None:
            return None
        step = Step(f"{name} → {found.path}", StepResult.FAILED, str(found.test.problem))
        self._steps += () if step in self._steps else (step,)
        cause = path_cause(name, found.test, is_tied=found.is_met)
        what = "it" if found.path == found.test.path else found.path
        cause = cause.with_evidence(f"The unit's {found.setting}= requires {what}.")
        return replace(cause, is_new=cause.is_new or found.is_met)

    def _configuration_error(
        self, name: str, own: Sequence[LoggedError] = ()
    ) -> LoggedError | None:
        """Return the error of the configuration test, or else add the test's step."""
        test, step = self._system.configuration_test(name), f"configuration test of {name}"
        if test is None:
            return None
        if test.errors:
            return decisive_error(test.errors) or LoggedError(test.errors[-1])
        if test.obstacle:
            self._steps.append(not_checked(step, test.obstacle))
        elif own and own[0].source:
            detail = f"it passes now, although the start failed; {_NOT_IMITATED}"
            self._steps.append(Step(step, StepResult.UNKNOWN, detail))
        else:
            self._steps.append(Step(step, StepResult.PASSED))
        return None

    def _test_errors(
        self, service: WalkedService, errors: Sequence[LoggedError], *, is_test: bool
    ) -> tuple[Cause | None, LoggedError | None]:
        """Return what the tests find, and the error that has probably ended the start."""
        verb = "fails its configuration test" if is_test else "logged"
        lines = () if is_test else self._system.last_lines(service.name)
        suspect, decisive = None, next(iter(errors), None)
        for error in errors:
            is_first = decisive is not None and error.key == decisive.key
            cause = self._test_error(service, error, verb, is_first=is_first)
            if cause and cause.is_confirmed and cause.object.kind == "path" and not cause.is_new:
                later = lines_after(error, lines)
                rival = rival_of(error, errors_in(later), later)
                if rival or was_survived(error, later):
                    cause, decisive = suspected(cause), rival or decisive_error(later) or decisive
            if cause is not None and cause.is_confirmed:
                return cause, decisive
            suspect = suspect or cause
        return suspect, decisive

    def _explain(
        self, service: WalkedService, errors: Sequence[LoggedError], *, is_test: bool
    ) -> Cause:
        name, command = service.name, service.log_command
        located = [self._mentions.located(name, it) for it in errors]
        cause, error = self._test_errors(service, located, is_test=is_test)
        source = blamed_file(name, error, self._system) if error is not None else None
        if cause is not None and cause.is_confirmed:
            if source is not None and source.path != cause.object.name:
                return cause.with_evidence(f"The error is in {source.path} ({source.attributes}).")
            return cause
        if is_test and error is not None and source is not None:
            file = f"{source.path} ({source.attributes})"
            summary = f"{name} cannot start, because {file} is invalid: {quoted(error)}."
            # A file also becomes invalid if a module or a definition that it needs has gone.
            changed = self._system.changed_files(name)
            newer = [
                it for it in changed if it.is_missing and it.age_s < min(NEW_S, source.age_s - 5)
            ]
            subject, kind = CheckedObject("path", source.path), INVALID_CONFIGURATION.id
            invalid = Cause(not newer, subject, summary, command, (name,), True, kind)
            return invalid.with_evidence(newest_changes(name, newer))
        is_callees = service.records and cause and cause.services[:1] not in ((), (name,))
        is_new_path = service.records and cause and cause.is_new and cause.object.kind == "path"
        is_tested = cause and (cause.object.kind == CONFINEMENT or cause.check == LOST_LISTENER.id)
        if cause is not None and (is_callees or is_new_path or is_tested):
            return cause
        is_unread = bool(self._system.unread_logs(name))
        log = "its log was not read" if is_unread else "no error was found in its log"
        if service.records and (last := [it for it in self._system.last_lines(name) if it.strip()]):
            log = f"its last log line is {quoted(LoggedError(last[-1][:MAX_LINE_CHARS]))}"
        summary = f"{name} has exited ({service.exit}), and {log}."
        suspect = unproven_cause(service, error, self._system)
        if error is None and suspect is not None:
            return replace(suspect, summary=summary, evidence="").with_evidence(suspect.summary)
        subject, kind = CheckedObject("service", name), walk_causes.EXITED.id
        return suspect or cause or Cause(False, subject, summary, command, (name,), check=kind)
