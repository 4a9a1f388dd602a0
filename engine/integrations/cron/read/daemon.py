"""Finds the cron daemon of this machine, and the jobs that it is running."""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from engine.integrations.cron.log import run_key
from engine.observe.host import files, identity
from engine.observe.host.processes import (
    all_pids,
    arguments_of,
    environment_of,
    name_of,
    parent_of,
    status_numbers,
)
from engine.observe.host.procfs import read_children
from engine.observe.host.readings import reading
from engine.observe.work.read.waits import started_ms

_NAMES = ("cron", "crond")


class Daemon(NamedTuple):
    """The running daemon."""

    pid: int
    started_ms: int
    zone: str
    log_level: int
    """The value of Debian's option ``-L``: 1 logs starts, and 4 logs failures."""


@reading("cron.has_run", is_optional=True)
def has_run_since_boot() -> bool:
    """Check for the file by which a daemon notes that it has started its ``@reboot`` jobs."""
    return any(map(files.exists, ("/run/crond.reboot", "/run/cron.reboot")))


def find_daemon(known: Daemon | None) -> Daemon | None:
    """Return the daemon. One in a container has an id in a second namespace, and does not count."""
    if known and name_of(known.pid) in _NAMES and started_ms(known.pid):
        return known
    for pid in all_pids():
        if name_of(pid) in _NAMES and name_of(parent_of(pid)) not in _NAMES:
            words = arguments_of(pid)
            # The process that waits for a job has its name in capitals, and outlives the daemon.
            if words and "CRON" not in words[0] and len(status_numbers(pid, "NSpid")) < 2:
                level = re.search(r" -\w*L ?(\d{1,2})", " ".join(words))
                zone = environment_of(pid).get("TZ", "")
                return Daemon(pid, started_ms(pid), zone, int(level[1]) if level else 1)
    return None


def running_jobs(daemon: Daemon) -> Iterator[tuple[str, int, int]]:
    """Yield the ``run_key``, the start and the shell of each run, which may be older than the log."""
    for pid in (it for child in read_children(daemon.pid) for it in read_children(child)):
        words = arguments_of(pid)
        with suppress(KeyError, IndexError):
            if words[1] == "-c" and (at_ms := started_ms(pid)):
                user = identity.account(status_numbers(pid, "Uid")[0]).pw_name
                yield run_key(user, words[2]), at_ms, pid
