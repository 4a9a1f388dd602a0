"""``python -m tests.other_system win32 COMMAND…`` runs our commands without Linux-only features.

Each ``COMMAND`` is one argument with spaces between its words. Portable modules are imported first,
because the standard library detects the platform on import. Our own imports come after that.
"""

import asyncio
import asyncio.subprocess
import concurrent.futures
import getpass
import http.client
import importlib.abc
import logging.handlers
import multiprocessing
import os
import random
import select
import shlex
import shutil
import signal
import socket
import sqlite3
import ssl
import subprocess
import sys
import tempfile
import tomllib
import urllib.request
import uuid
import webbrowser
import zoneinfo
from collections.abc import Sequence
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import NoReturn

import platformdirs

EVERYWHERE = (
    *(asyncio.subprocess, concurrent.futures, getpass, http.client, logging.handlers),
    *(multiprocessing, random, select, shutil, sqlite3, ssl, subprocess, tempfile, urllib.request),
    *(uuid, webbrowser, zoneinfo, platformdirs),
)
ROOT = Path(__file__).resolve().parents[1]
OF_LINUX = {
    os: "O_PATH O_TMPFILE eventfd fdatasync memfd_create pidfd_open posix_fadvise posix_fallocate "
    "sched_getaffinity sched_setaffinity setresuid",
    select: "epoll",
    signal: "SIGPWR SIGRTMAX SIGRTMIN SIGSTKFLT sigtimedwait sigwaitinfo",
    socket: "SOCK_SEQPACKET",
}
"""The missing names by module. macOS has all other names listed here."""
OF_UNIX = {
    asyncio: "open_unix_connection start_unix_server",
    os: "O_CLOEXEC O_DIRECTORY O_NOFOLLOW O_NONBLOCK O_SYNC chown fchmod fchown fork forkpty getegid geteuid "
    "getgid getloadavg getpgid getpgrp getpriority getsid getuid initgroups killpg lchown mkfifo nice openpty "
    "posix_spawn pread pwrite register_at_fork sendfile setgid setgroups setpriority setsid setuid statvfs "
    "sysconf uname wait3 wait4 waitid",
    select: "poll",
    signal: "SIGALRM SIGCHLD SIGCONT SIGHUP SIGKILL SIGPIPE SIGQUIT SIGSTOP SIGTSTP SIGUSR1 SIGUSR2 SIGWINCH "
    "alarm pthread_kill pthread_sigmask setitimer sigwait",
    socket: "AF_UNIX recv_fds send_fds",
}
MODULES_OF_UNIX = {
    "curses",
    "fcntl",
    "grp",
    "pty",
    "pwd",
    "readline",
    "resource",
    "syslog",
    "termios",
    "tty",
}


class Missing(importlib.abc.MetaPathFinder):
    """An import hook that hides the modules which the target platform lacks."""

    def __init__(self, names: set[str]) -> None:
        self._names = names

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name.partition(".")[0] in self._names:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)


def packages_of_linux() -> set[str]:
    """Return the import names of the packages that ``pyproject.toml`` installs only on Linux."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    wanted = [it for it in project["dependencies"] if "sys_platform == 'linux'" in it]
    ours = {
        it.split(";")[0].split(">")[0].strip()
        for it in (*wanted, *project["optional-dependencies"]["shop"])
    }
    return {name for name, found in packages_distributions().items() if ours & set(found)}


def become(system: str) -> None:
    """Remove from this process what ``system`` (``darwin`` or ``win32``) lacks."""
    asyncio.new_event_loop().close()  # asyncio chooses its kind of loop at the first use.
    names = packages_of_linux()
    taken = [OF_LINUX]
    if system == "win32":
        names |= MODULES_OF_UNIX
        taken.append(OF_UNIX)
        _emulate_windows()
    for module, words in ((module, words) for it in taken for module, words in it.items()):
        for word in words.split():
            if hasattr(module, word):
                delattr(module, word)
    for name in [it for it in sys.modules if it.partition(".")[0] in names]:
        del sys.modules[name]
    sys.meta_path.insert(0, Missing(names))
    sys.platform = system


def _emulate_windows() -> None:
    pair, family = socket.socketpair, socket.AF_UNIX
    socket.socketpair = lambda *_: pair(family)  # Windows emulates a socket pair.

    def refuse(*_: object) -> NoReturn:
        raise NotImplementedError

    loop = asyncio.SelectorEventLoop
    loop.add_signal_handler = loop.remove_signal_handler = refuse  # type: ignore[assignment,method-assign]

    def end(pid: int, number: int) -> NoReturn:
        raise SystemError(f"os.kill({pid}, {number}) ends the process there")

    os.kill = end


def run(commands: Sequence[str]) -> None:
    """Run each command in a headless terminal, and print its exit status."""
    import main

    for stream in (sys.stdout, sys.stderr):
        stream.isatty = lambda: True  # type: ignore[method-assign]
    for command in commands:
        sys.stdout.write(f"$ {command}\n")
        sys.stdout.flush()
        try:
            code = main.main(shlex.split(command))
        except SystemExit as left:  # After --help.
            code = left.code
        sys.stdout.write(f"= {code}\n")


if __name__ == "__main__":
    become(sys.argv[1])
    run(sys.argv[2:])
