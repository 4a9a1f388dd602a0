"""Runs a server's own test of its configuration, as the user who runs the server."""

import json
import posixpath
from collections.abc import Iterable, Sequence

import structlog

from engine.changes.observer import Part
from engine.changes.read.files import user_name
from engine.host.as_user import run_as
from engine.host.users import NOBODY, User, controller_of, parse_user, user_with_name
from engine.remediation.orchestrators.restorer import PartChange
from engine.remediation.orchestrators.tools import ActionRefusedError

log = structlog.get_logger()


def passes_test(
    command: Sequence[str], user: User | None, files: Iterable[str], timeout_s: float
) -> bool:
    """Check whether ``command`` accepts ``files``. Its output may quote a secret, and is discarded.

    Raises:
        ActionRefusedError: The test cannot run, or would run another user's input as root.
    """
    if posixpath.basename(command[0]) == "runuser":  # An earlier release has saved this command.
        user, command = user_with_name(command[2]) or NOBODY, command[4:]
    if not (user and user.uid):
        for path in (it for it in (command[0], *files) if it.startswith("/")):
            if other := controller_of([path]):
                raise ActionRefusedError(
                    f"the configuration is not tested as root, because {user_name(other.uid)} "
                    f"can change {path}"
                )
    try:
        return not run_as(user, command, timeout_s).returncode
    except OSError as error:
        raise ActionRefusedError(f"the configuration cannot be tested: {error}") from None


def validate(changes: Sequence[PartChange], parts: Sequence[Part], timeout_s: float) -> None:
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
            if not passes_test(command, user, files, timeout_s):
                log.warning("validation_failed", file=part.name)
                raise ActionRefusedError(f"{' '.join(command[:2])} rejects the saved {part.name}")
