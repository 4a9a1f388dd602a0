"""Turns the test of a path into a cause. No I/O."""

import errno
import re
import shlex

from engine.checks.model import CheckedObject
from engine.checks.sites.catalogue import DENIED_PATH, MISSING_PATH
from engine.walk.model import NEW_S, Cause, PathProblem, PathTest

_DENIED = (PathProblem.NOT_ENTERED, PathProblem.NOT_READ, PathProblem.NOT_WRITTEN)
_NEEDED_FILE = re.compile(r"^/(?:etc|usr)/|\.(?:php|py|rb|[cm]?js|so|conf|ini|env|pem|key)$")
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

    Only the socket of a route gets a command that changes something, because a log could name any path.
    """
    path, command = test.path, shlex.join(("namei", "-l", test.path))
    if test.problem is PathProblem.MISSING:
        summary = f"{service} needs {path}, which does not exist."
    elif test.problem in _DENIED:
        summary = f"{service} runs as {test.user} and {test.problem} {path} ({test.attributes})."
        is_home = path == "/root" or path.rpartition("/")[0] == "/home"
        if is_socket and test.is_certain and not is_home:
            rights = "g+x" if test.problem is PathProblem.NOT_ENTERED else "g+rw"
            steps = (("chgrp", test.group, path), ("chmod", rights, path))
            command = " && ".join(map(shlex.join, steps))
    else:
        summary = f"{service} cannot write to {path}, because its file system is {test.problem}."
        command = shlex.join(("findmnt", "-o", "+AVAIL", "-T", path))
    is_file_system = test.problem in (PathProblem.READ_ONLY, PathProblem.FULL)
    # A cache or a temporary directory changes all the time, and often lacks a file.
    is_routine = test.problem is PathProblem.MISSING and not _NEEDED_FILE.search(path)
    if test.problem in (PathProblem.NOT_ENTERED, PathProblem.NOT_READ):
        is_routine = bool(_BUSY.fullmatch(path)) and not test.was_restricted
    # A sandbox makes most paths read-only by design.
    is_routine = is_routine or test.problem is PathProblem.READ_ONLY
    # The finding would rule out the restart that creates the path again.
    is_runtime = test.problem is PathProblem.MISSING and path.startswith(_RUNTIME)
    check = DENIED_PATH if test.problem in _DENIED else MISSING_PATH
    return Cause(
        *(is_tied and test.is_certain, CheckedObject("path", path), summary, command),
        services=(service,),
        is_new=test.problem is PathProblem.FULL or (test.age_s < NEW_S and not is_routine),
        check="" if is_file_system or is_runtime else check.id,
    )
