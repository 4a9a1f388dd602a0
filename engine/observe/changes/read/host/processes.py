"""Reads the commands, directories and start times of a service's processes from ``/proc``."""

import os
import posixpath
import re
from collections.abc import Iterator, Sequence

import msgspec

from engine.observe.changes.host.launch import MAX_WORDS
from engine.observe.changes.host.servers import Loading, is_general_program, server_of
from engine.observe.checks.datastores.read.processes import MAX_WRAPPERS
from engine.observe.checks.host.read import proc
from engine.observe.host import clock, files
from engine.observe.host.processes import arguments_of, open_files, proc_link, process_tree
from engine.observe.host.procfs import read_process_stat, ticks_per_second
from engine.observe.host.users import User, process_user

CLOCK_STEP_MS = 20
"""The kernel records start times and file times in steps of up to 10 ms each."""
MIN_CHILD_AGE_MS = 2_000
"""A wrapper's child that is younger may be a command that ends at once."""
_KEEPS_TEXT = re.compile(r"(?:^|[\s;&|({])(?:\.|source|eval)\s|=\"?(?:\$\(|`)")
"""The ways in which a shell keeps the content of a file."""
_SHELL = re.compile(r"(?:ba|da|k|z|a)?sh")


class Process(msgspec.Struct, frozen=True, kw_only=True):
    """One process of a service."""

    pid: int
    executable: str
    words: tuple[str, ...]
    directory: str
    started_ms: int
    user: User | None = None


def read_process(pid: int) -> Process | None:
    """Return a running process, or None if it has ended."""
    words = arguments_of(pid) or [""]
    start_ms = started_ms(pid)
    user = process_user(pid)
    if not (start_ms and words[0] and user):
        return None
    executable = proc_link(pid, "exe").removesuffix(" (deleted)")
    return Process(
        pid=pid,
        executable=executable or words[0].split(" ")[0].rstrip(":"),
        # A server that sets its process title has one word with spaces.
        words=tuple((words if len(words) > 1 else words[0].split())[:MAX_WORDS]),
        directory=proc_link(pid, "cwd").removesuffix(" (deleted)"),
        started_ms=start_ms,
        user=user,
    )


def program_processes(pids: Sequence[int]) -> list[Process]:
    """Return a service's main process and, if that is a wrapper, the program that it has started."""
    main = read_process(pids[0]) if pids else None
    if main is None:
        return []
    if not is_general_program(main.executable):
        return [main]
    found = [main]
    for pid in list(process_tree(main.pid, MAX_WRAPPERS))[1:8]:
        child = read_process(pid)
        # The commands that a wrapper runs later, such as those of a loop, come and go.
        if child and child.executable != main.executable and _is_lasting(child, main):
            found.append(child)
            if server_of(child.executable):
                break
    return found


def _is_lasting(child: Process, main: Process) -> bool:
    is_old = clock.time_s() * 1000 - child.started_ms >= MIN_CHILD_AGE_MS
    return bool(server_of(child.executable)) or (
        is_old and child.started_ms - main.started_ms < MIN_CHILD_AGE_MS
    )


def started_ms(pid: int) -> int:
    """Return when a process started, in Unix milliseconds, or 0 if it has ended."""
    stat = read_process_stat(pid)
    if stat is None:
        return 0
    booted_s = clock.time_s() - clock.uptime_s()
    return int((booted_s + stat.start_ticks / ticks_per_second()) * 1000)


def parent_of(pid: int) -> int:
    """Return a process's parent, or 0 if the process has ended."""
    stat = read_process_stat(pid)
    return stat.parent_pid if stat else 0


def read_only_files(pid: int) -> Iterator[str]:
    """Yield the paths that a process has open only for reading."""
    return (it.target for it in open_files(pid, proc.MAX_OPEN_FILES) if not it.is_written)


def writable_files(pid: int) -> Iterator[str]:
    """Yield the paths that a process has open for writing."""
    return (it.target for it in open_files(pid, proc.MAX_OPEN_FILES) if it.is_written)


def has_loaded(pids: Sequence[int], loading: Loading, changed_ms: int, path: str = "") -> bool:
    """Check whether a service may have read a file since ``changed_ms``.

    A service that is down counts as having read the file, because the file may be why it is down.
    """
    since_ms = changed_ms - CLOCK_STEP_MS
    main_ms = started_ms(pids[0]) if pids else 0
    if loading is Loading.AT_ONCE or not main_ms or main_ms >= since_ms:
        return True
    if loading is Loading.MAIN_PROCESS:
        return False
    if loading is Loading.UNKNOWN and is_sleeping_loop(pids[0]):
        return True
    if loading is not Loading.ACCESS:
        starts = filter(None, map(started_ms, list(process_tree(pids[0], MAX_WRAPPERS))[1:]))
        are_new = [it >= since_ms for it in starts]
        if any(are_new) and (loading is not Loading.ALL_WORKERS or all(are_new)):
            return True
    return loading in (Loading.ACCESS, Loading.UNKNOWN) and bool(path) and _may_have_been_read(path)


def is_sleeping_loop(pid: int) -> bool:
    """Check whether ``sh -c`` only waits for its next command, which will read all files afresh.

    A shell that runs a script keeps the script's old text, and so does one that has sourced a file.
    """
    family = list(filter(None, map(read_process, process_tree(pid, MAX_WRAPPERS))))
    if any(_KEEPS_TEXT.search(word) for process in family for word in process.words[2:]):
        return False
    commands = [(posixpath.basename(it.words[0]), *it.words[1:2]) for it in family if it.words]
    others = [it for it in commands if it[0] != "sleep"]
    is_inline = all(_SHELL.fullmatch(it[0]) and it[1:] == ("-c",) for it in others)
    return is_inline and 0 < len(others) < len(commands)


def only_serves_files(pid: int) -> bool:
    """Check whether a process and all its children are a web server that runs no application's code."""
    family = filter(None, map(read_process, process_tree(pid, MAX_WRAPPERS)))
    servers = [server_of(process.executable) for process in family]
    return bool(servers) and all(server and not server.runs_code for server in servers)


def _may_have_been_read(path: str) -> bool:
    try:
        status = files.status(path)
        is_recorded = not files.filesystem_status(path).f_flag & os.ST_NOATIME
    except OSError:
        return True
    return not is_recorded or status.st_atime_ns > status.st_ctime_ns
