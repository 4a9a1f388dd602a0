"""Runs a server's own test of its configuration in a sandbox, as the user who runs the server."""

import json
import posixpath
from collections.abc import Iterable, Sequence
from contextlib import suppress

import structlog

from engine.observe.changes.observer import Part
from engine.observe.host.as_user import run_as
from engine.observe.host.effects import SandboxTest
from engine.observe.host.local import HOST
from engine.observe.host.sandbox import ROOT, ExecutionContext, SandboxUnavailableError
from engine.observe.host.units import execution_context, read_unit
from engine.observe.host.users import NOBODY, User, parse_user, user_with_name
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError

log = structlog.get_logger()


def passes_test(
    command: Sequence[str],
    user: User | None,
    files: Iterable[str],
    timeout_s: float,
    binding: object = None,
) -> bool:
    """Check whether ``command`` accepts ``files``. Its output may quote a secret, and is discarded.

    If the service's ``binding`` is a system unit, the test gets that unit's environment.

    Raises:
        ActionRefusedError: The test cannot run, or would run another user's input as root.
    """
    if posixpath.basename(command[0]) == "runuser":  # An earlier release has saved this command.
        user, command = user_with_name(command[2]) or NOBODY, command[4:]
    context = _unit_context(binding)._replace(user=user or ROOT)
    try:
        with suppress(SandboxUnavailableError):
            test = SandboxTest.CONFIGURATION
            result = HOST.run_sandboxed(test, command, context, timeout_s, files)
            # An earlier configuration may name a host that is gone, which prevents a start.
            if result.returncode or not result.used_placeholder:
                return not result.returncode
        # Unlike an observer, a fix is about to make the server itself load these files with the
        # same rights, and to do that untested is the greater risk. Root gets none of the unit's
        # variables here, because they could load another user's code.
        variables = context.variables if context.user.uid else None
        return not run_as(user, command, timeout_s, variables=variables).returncode
    except OSError as error:
        reason = error.strerror or error
        raise ActionRefusedError(f"the configuration cannot be tested: {reason}") from None


def _unit_context(binding: object) -> ExecutionContext:
    service = binding.host_service() if isinstance(binding, OrchestratorBinding) else None
    if service is not None and service.unit and not service.is_user_unit:
        with suppress(OSError):
            return execution_context(read_unit(service.unit))
    return ExecutionContext()


def validate(
    changes: Sequence[PartChange], parts: Sequence[Part], timeout_s: float, binding: object = None
) -> None:
    """Run the tests of the restored files. ``parts`` are all parts of the service, in both states.

    Raises:
        ActionRefusedError: A test rejects the files or cannot run.
    """
    # The current part's command matches the installed program and the current user.
    tested = {it.restore.get("validate"): it for it in (it.current or it.part for it in changes)}
    for text, part in tested.items():
        if command := json.loads(text or "[]"):
            files = [it.name for it in parts if it.restore.get("validate") in (text, "[]")]
            user = parse_user(part.restore.get("validate_as", ""))
            if not passes_test(command, user, files, timeout_s, binding):
                log.warning("validation_failed", file=part.name)
                raise ActionRefusedError(f"{' '.join(command[:2])} rejects the saved {part.name}")
