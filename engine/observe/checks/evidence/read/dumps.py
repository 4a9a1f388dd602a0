"""Reads the stacks of a Python, Java or PHP-FPM process with the tool that is safe for it."""

import glob
import os
import re
import signal
import sysconfig
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.container_commands import container_commands
from engine.observe.checks.evidence.stacks import (
    SLOW_LOG_WINDOW_S,
    ThreadStack,
    parse_py_spy,
    parse_slow_log,
    parse_thread_print,
)
from engine.observe.host import clock, files, identity
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import (
    confinement_of,
    inner_id,
    path_in_root,
    proc_link,
    proc_path,
    proc_text,
    status_numbers,
)
from engine.observe.host.users import User

MAX_OUTPUT_BYTES = 4 << 20
MAX_FILE_BYTES = 128 << 10
MAX_POOL_FILES = 32
_FPM_MASTER = re.compile(r"php-fpm[\d.]*: master process \((/[^)]+)\)")
_FPM_SETTING = re.compile(
    r"""^\s*(?:\[(.+)\]|(include|slowlog)\s*=\s*["']?([^\s;"']+))""", re.MULTILINE
)
_GO_NOTE = b"\x04\0\0\0Go\0\0"
"""The type and the name of the ELF note with a Go program's build id."""
_GO_NOTE_SEARCH_BYTES = 32 << 10
NO_NODE_STACK = (
    "Node.js shows its stack only to a debugger, which opens a port and pauses the process. An "
    "operator can run `node inspect -p PID` where the process runs, and enter `pause`, `bt` and `cont`."
)
NO_GO_STACK = (
    "a Go program shows its goroutines only if it serves pprof, or when it is ended. An operator can "
    "pass its URL /debug/pprof/goroutine to `go tool pprof -traces`, or run `kill -QUIT PID`, which "
    "prints all stacks to standard error and ends the process."
)

StackDump = Callable[[float], list[ThreadStack]]
"""Returns stacks before a deadline on the monotonic clock, or raises ``CheckUnavailableError``."""


def dump_for(pid: int, container: str) -> StackDump | None:
    """Return the function that reads the stacks of a process, or None if no safe tool exists."""
    program = Path(proc_link(pid, "exe").removesuffix(" (deleted)")).name
    if program.startswith("php-fpm"):
        master = _FPM_MASTER.match(proc_text(pid, "cmdline"))
        return partial(_php, pid, master[1]) if master else None
    libraries = proc_text(pid, "maps")
    if program == "java" and "/libjvm.so" in libraries:
        return partial(_java, pid, container)
    if program.startswith("python") or "/libpython3" in libraries:
        return partial(_python, pid)
    return None


def why_no_dump(pid: int) -> str:
    """Return why a Node.js or Go process has no safe stack tool and what an operator can do, or ""."""
    program = Path(proc_link(pid, "exe").removesuffix(" (deleted)")).name
    if program in ("node", "nodejs"):
        return NO_NODE_STACK
    with suppress(OSError):
        if _GO_NOTE in files.read_bytes(proc_path(pid, "exe"), _GO_NOTE_SEARCH_BYTES):
            return NO_GO_STACK
    return ""


def _python(pid: int, deadline_s: float) -> list[ThreadStack]:
    tool = files.which("py-spy", sysconfig.get_path("scripts")) or files.which("py-spy")
    if tool is None:
        raise CheckUnavailableError("py-spy is not installed")
    command = [tool, "dump", "--nonblocking", "--json", "--pid", str(pid)]
    try:
        return parse_py_spy(_output(command, deadline_s), pid)
    except ValueError:
        raise CheckUnavailableError("py-spy printed no stacks") from None


def _java(pid: int, container: str, deadline_s: float) -> list[ThreadStack]:
    """Run the JVM's own jcmd, with no more privileges than the JVM has."""
    status, java = proc_text(pid, "status"), Path(proc_link(pid, "exe"))
    caught = re.search(r"^SigCgt:\s*([0-9a-f]+)$", status, re.MULTILINE)
    # jcmd sends SIGQUIT, which ends a JVM that is still starting or that runs with -Xrs.
    if not caught or not int(caught[1], 16) >> (signal.SIGQUIT - 1) & 1:
        raise CheckUnavailableError("jcmd is unsafe, because the JVM does not handle SIGQUIT")
    if re.search(r"^State:\s*[TtZ]", status, re.MULTILINE):
        raise CheckUnavailableError("jcmd cannot attach to a stopped JVM")
    uids, gids, inner = (status_numbers(pid, it) for it in ("Uid", "Gid", "NSpid"))
    # Java 8 runs from jre/bin, and keeps its tools in bin.
    tools = (java.with_name("jcmd"), java.parent.parent.parent / "bin" / "jcmd")
    tool = next((str(it) for it in tools if files.is_file(path_in_root(pid, str(it)))), None)
    if tool is None or not uids or not gids:
        raise CheckUnavailableError("the Java installation has no jcmd")
    if container:
        # The ids on this machine differ from those in a container that has a user namespace.
        owner = f"{inner_id(pid, 'uid', uids[1])}:{inner_id(pid, 'gid', gids[1])}"
        command = [*container_commands().exact(container, owner), tool, str([pid, *inner][-1])]
        output = _output([*command, "Thread.print"], deadline_s)
    elif uids[1] == 0 and confinement_of(pid) != confinement_of(identity.own_pid()):
        raise CheckUnavailableError("the JVM runs as root in a sandbox, which jcmd would not be in")
    elif files.is_same_file(java, proc_path(pid, "exe")):
        output = _output([tool, str(pid), "Thread.print"], deadline_s, (uids[1], gids[1]))
    else:
        raise CheckUnavailableError("the JVM runs in an unknown container, or was upgraded")
    return parse_thread_print(output.decode(errors="replace"), pid)


def _output(command: list[str], deadline_s: float, owner: tuple[int, int] | None = None) -> bytes:
    """Run a tool until the deadline. With ``owner``, it runs as that user and without an environment."""
    name, left_s = Path(command[0]).name, deadline_s - time.monotonic()
    if left_s <= 0:
        raise CheckUnavailableError(f"no time was left for {name}")
    if owner and identity.own_uid() not in (0, owner[0]):
        raise CheckUnavailableError(f"{name} must run as the process's user")
    try:
        done = HOST.run(
            ProgramTest.STACK_DUMP,
            command,
            left_s,
            user=owner and User(*owner),
            variables=None if owner else os.environ,
        )
    except TimeoutError:
        raise CheckUnavailableError(f"{name} did not finish in time") from None
    if done.returncode:
        reason = (done.stderr or done.stdout).decode(errors="replace").strip().partition("\n")[0]
        raise CheckUnavailableError(f"{name} failed: {reason[:200]}")
    return done.stdout[:MAX_OUTPUT_BYTES]


def _php(pid: int, config: str, _deadline_s: float) -> list[ThreadStack]:
    logs = set(_slow_logs(pid, config))
    if not logs:
        raise CheckUnavailableError("set slowlog and request_slowlog_timeout in the PHP-FPM pool")
    since_s = clock.time_s() - SLOW_LOG_WINDOW_S
    return [stack for it in logs for stack in parse_slow_log(_tail(pid, it, since_s))]


def _slow_logs(pid: int, config: str, *, is_included: bool = False) -> Iterator[str]:
    pool = ""
    for section, key, value in _FPM_SETTING.findall(_tail(pid, config)):
        pool = section or pool
        if key == "slowlog":
            yield value.replace("$pool", pool)
        elif key == "include" and not is_included:
            # A relative pattern starts at PHP's prefix, which contains etc/php-fpm.conf.
            pattern = Path(config).parent.parent / value
            directory = glob.escape(path_in_root(pid, str(pattern.parent)))
            for file in files.glob(Path(directory, pattern.name), MAX_POOL_FILES, hidden=True):
                name = Path(file).name
                yield from _slow_logs(pid, str(pattern.with_name(name)), is_included=True)


def _tail(pid: int, path: str, since_s: float = 0.0) -> str:
    """Return the end of a process's regular file, or "" if it was last changed before ``since_s``."""
    with suppress(OSError):
        seen = path_in_root(pid, path)
        data, status = files.read_regular(
            seen, MAX_FILE_BYTES, offset=-MAX_FILE_BYTES, follow=False
        )
        if status.st_mtime >= since_s:
            return data.decode(errors="replace")
    return ""
