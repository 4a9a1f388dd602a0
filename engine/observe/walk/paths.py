"""Turns the test of a path into a cause. No I/O."""

import errno
import re
import shlex

from msgspec.structs import replace

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import DENIED_PATH, MISSING_PATH
from engine.observe.walk.model import NEW_S, Cause, PathProblem, PathTest
from engine.observe.walk.repairs import Repair

_DENIED = (
    PathProblem.NOT_ENTERED,
    PathProblem.NOT_READ,
    PathProblem.NOT_WRITTEN,
    PathProblem.NOT_EXECUTED,
)
_NEEDED_FILE = re.compile(
    r"^/etc/|^/usr/[^/]+/[^/]+/|\.(?:php|py|rb|[cm]?js|so|conf|ini|env|pem|key)$"
)
"""A start script looks for its runtime in places such as /usr/java, whose parents change often."""
_LOG = re.compile(r"/logs?(?:/|$)|[._-]log$")
_BUSY = re.compile(r"/root|/(?:home|var/(?:lib|log|spool))/[^/]+")
"""Paths that are private by design, and whose content changes all the time."""
_RUNTIME = ("/run/", "/var/run/", "/tmp/", "/var/tmp/")  # noqa: S108 - Only compared.
EXPECTED_PROBLEMS: dict[int, tuple[PathProblem, ...]] = {
    errno.EACCES: _DENIED,
    # Many programs report a file that they may not reach as one that does not exist.
    errno.ENOENT: (PathProblem.MISSING, PathProblem.NOT_ENTERED, PathProblem.NOT_READ),
    errno.EROFS: (PathProblem.READ_ONLY,),
    errno.ENOSPC: (PathProblem.FULL,),
}
"""For each error of the operating system, the results of a test that agree with it."""


def path_cause(service: str, test: PathTest, *, is_tied: bool, is_socket: bool = False) -> Cause:
    """Describe a failed test. ``is_tied`` says that the failing request has met the same problem.

    The command changes nothing, because a log could name any path.
    """
    path, command = test.path, shlex.join(("namei", "-l", test.path))
    if test.problem is PathProblem.MISSING:
        summary = f"{service} needs {path}, which does not exist."
    elif test.problem in _DENIED:
        summary = f"{service} runs as {test.user} and {test.problem} {path} ({test.attributes})."
    else:
        summary = f"{service} cannot write to {path}, because its file system is {test.problem}."
        command = shlex.join(("findmnt", "-o", "+AVAIL", "-T", path))
    is_file_system = test.problem in (PathProblem.READ_ONLY, PathProblem.FULL)
    # A cache or a temporary directory changes all the time, and often lacks a file.
    is_routine = test.problem is PathProblem.MISSING and not _NEEDED_FILE.search(path)
    if test.problem in (PathProblem.NOT_ENTERED, PathProblem.NOT_READ):
        is_routine = bool(_BUSY.fullmatch(path)) and not test.was_restricted
    if test.problem in _DENIED and _LOG.search(path) and not is_socket:
        is_routine = not test.was_restricted  # Each line of another writer makes a log look new.
    # A sandbox makes most paths read-only by design.
    is_routine = is_routine or test.problem is PathProblem.READ_ONLY
    # The finding would rule out the restart that creates the path again.
    is_runtime = test.problem is PathProblem.MISSING and path.startswith(_RUNTIME)
    missing = walk_causes.RUNTIME_PATH if is_runtime else MISSING_PATH
    check = DENIED_PATH if test.problem in _DENIED else missing
    return Cause(
        *(is_tied and test.is_certain, CheckedObject("path", path), summary, command),
        services=(service,),
        is_new=test.problem is PathProblem.FULL or (test.age_s < NEW_S and not is_routine),
        check=(walk_causes.FILE_SYSTEM if is_file_system else check).id,
    )


def with_repair(cause: Cause, repair: Repair) -> Cause:
    """Return ``cause`` with the command of a repair, or else with its advice."""
    if repair.command:
        return replace(cause, next_command=repair.command, is_repair=True)
    return cause.with_evidence(repair.advice)
