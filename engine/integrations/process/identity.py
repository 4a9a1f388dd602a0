"""What identifies a process across restarts. Of its arguments, only the script's name is used."""

import os
import re
from itertools import pairwise
from pathlib import PurePath

from engine.integrations.process.binding import UnmanagedProcess
from engine.observe.changes.host.servers import is_general_program
from engine.observe.changes.read.host.processes import Process
from engine.observe.host import files
from engine.observe.platforms.accounts import user_name
from engine.observe.platforms.discovered import one_line

_INSTALLED = re.compile(r"/s?bin/[^/]+$|/node_modules/|^/usr/")
_VERSION = re.compile(r"(?<=[a-zA-Z])(?:-v|[-_])?\d[\d.]*(?:-SNAPSHOT)?$")


def program_of(executable: str) -> str:
    """Return an executable's name without its version, which an upgrade changes."""
    return one_line(_VERSION.sub("", PurePath(executable.removesuffix(" (deleted)")).name))


def script_of(process: Process) -> str:
    """Return the path of the script, or the name of the module, that an interpreter runs."""
    words = process.words if is_general_program(process.executable) else ()
    for before, word in pairwise(words):
        if before in ("-c", "-e"):
            break
        if before == "-m" and program_of(process.executable) in ("python", "pypy"):
            return word
        path = os.path.normpath(PurePath(process.directory, word))
        if files.is_file(path):
            return path
    return ""


def identity_of(process: Process) -> UnmanagedProcess:
    """Return the binding that identifies a process without its sockets."""
    script = script_of(process)
    code = script if is_general_program(process.executable) else process.executable
    is_own = code.startswith("/") and not _INSTALLED.search(code)
    directory = str(PurePath(code).parent) if is_own else process.directory
    name = PurePath(script).name
    return UnmanagedProcess(
        program=program_of(process.executable) or "unknown",
        user=user_name(process.user.uid) if process.user else "",
        script=f"{program_of(name[:-4])}.jar" if name.endswith(".jar") else one_line(name),
        directory=one_line(re.sub(r"/(?:releases/[^/]+|current)(?=/|$)", "", directory)),
    )
