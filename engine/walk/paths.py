"""Turns the test of a path into a cause. No I/O."""

import errno
import shlex

from engine.checks.model import CheckedObject
from engine.walk.model import Cause, PathProblem, PathTest

_DENIED = (PathProblem.NOT_ENTERED, PathProblem.NOT_READ, PathProblem.NOT_WRITTEN)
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
        if is_socket and test.is_certain:
            rights = "g+x" if test.problem is PathProblem.NOT_ENTERED else "g+rw"
            steps = (("chgrp", test.group, path), ("chmod", rights, path))
            command = " && ".join(map(shlex.join, steps))
    else:
        summary = f"{service} cannot write to {path}, because its file system is {test.problem}."
        command = shlex.join(("findmnt", "-o", "+AVAIL", "-T", path))
    return Cause(is_tied and test.is_certain, CheckedObject("path", path), summary, command)
