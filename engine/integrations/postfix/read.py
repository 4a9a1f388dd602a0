"""Finds the master processes of Postfix, and reads their queue directories and their log.

The files are read instead of the ``showq`` socket, because that makes Postfix open every message,
and does not respond while Postfix hangs.
"""

import errno
import re
import stat
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from itertools import islice

from engine.integrations.postfix.deferrals import Deferral, parse_deferrals
from engine.integrations.postfix.deliveries import LOG_PREFIX, MailLog, parse_log
from engine.integrations.postfix.queue import Message, Spool, arrival_ms
from engine.observe.checks.collector import ServiceTarget
from engine.observe.host import files
from engine.observe.host.processes import (
    arguments_of,
    environment_of,
    name_of,
    parent_of,
    path_in_root,
    proc_path,
    process_tree,
    read_blocks,
    status_numbers,
)
from engine.observe.host.readings import reading
from engine.observe.walk.log_times import dated
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.logs import ServiceLogs

QUEUES = ("maildrop", "incoming", "active", "deferred")
MAX_ENTRIES = 50_000
"""Maximum number of names that are listed in one queue."""
MAX_DIRECTORIES = 2_000
"""Enough for a ``hash_queue_depth`` of 2 with the usual short queue ids."""
MAX_EXAMINED = 500
"""Maximum number of messages of one queue whose age and reason are read."""
MAX_WRAPPERS = 4
"""How deep the master may be below a service's main process, as in init, shell, postfix-script."""
MAX_MASTERS = 8
_START_BYTES = 256
_MAX_LOG_BYTES = 8 << 10
"""Enough for the reasons of about 20 recipients."""
MAX_CONFIG_BYTES = 256 << 10
_RELAY = re.compile(rb"^relayhost *= *\[?([\w.-]{0,100})", re.MULTILINE)
_LOG_FILE = re.compile(rb"^maillog_file *= *(/(?!dev/)[\w./-]{1,200})", re.MULTILINE)
_SYSLOG_FILES = ("/var/log/mail.log", "/var/log/maillog", "/var/log/mail/mail.log")
MAX_MAIL_LOG_BYTES = 256 << 10
_DEFAULT_CONFIG = "/etc/postfix"


def find_masters(service: ServiceTarget, others: Sequence[ServiceTarget]) -> list[tuple[int, str]]:
    """Return each master process of ``service`` with its container. Those of ``others`` are left out."""
    foreign = {pid for it in others if it.name != service.name for pid in it.pids}
    found = (
        (pid, "".join(service.containers[index : index + 1]))
        for index, main in enumerate(service.pids)
        for pid in process_tree(main, MAX_WRAPPERS, foreign)
        if _is_master(pid)
    )
    return list(islice(found, MAX_MASTERS))


def _is_master(pid: int) -> bool:
    # A daemon that the master has just forked still has the master's name.
    if name_of(pid) != "master" or name_of(parent_of(pid)) == "master":
        return False
    children = map(name_of, process_tree(pid, 1))
    return "postfix" in "".join(arguments_of(pid)[:1]) or "qmgr" in children


@reading("postfix.spool")
def read_spool(pid: int) -> Spool:
    """Return the queues of a master process. This is one reading, because the files have addresses.

    Raises:
        OSError: A queue cannot be listed, or a message in it cannot be read.
    """
    # The master works in its queue directory, and this link also leads into a container.
    root = proc_path(pid, "cwd")
    directory = files.read_link(root)
    lengths: dict[str, int] = {}
    messages: list[Message] = []
    is_complete = True
    for queue in QUEUES:
        paths, is_whole = _list_queue(f"{root}/{queue}")
        logs = _list_queue(f"{root}/defer")[0] if paths and queue == "deferred" else {}
        # The names are grouped by a hash, so an even step gives a sample of the whole queue.
        sample = list(paths)[:: len(paths) // MAX_EXAMINED + 1]
        found = (_read_message(queue, paths[it], logs.get(it)) for it in sample)
        messages += filter(None, found)
        lengths[queue], is_complete = len(paths), is_complete and is_whole
    # Any process can take a master's name, and root's postqueue runs the programs that main.cf names.
    is_trusted = status_numbers(pid, "Uid")[:1] == [0]
    config = (environment_of(pid) if is_trusted else {}).get("MAIL_CONFIG", _DEFAULT_CONFIG)
    settings = b"".join(read_blocks(pid, f"{config}/main.cf", MAX_CONFIG_BYTES, 1))
    relay = b"".join(_RELAY.findall(settings)[-1:]).decode()
    return Spool(
        directory,
        lengths,
        messages,
        is_complete,
        config * (config != _DEFAULT_CONFIG),
        relay,
        log_file=b"".join(_LOG_FILE.findall(settings)[-1:]).decode(),
        passed_ms=files.status(f"{root}/active").st_mtime_ns // 1_000_000,
    )


@reading("postfix.log", key=lambda service, *_: service.name, is_optional=True)
def read_mail_log(service: WalkedService, pid: int, log_file: str, since_ms: int, /) -> MailLog:
    """Return the deliveries since a time. This is one reading, because the lines have addresses."""
    since_s = since_ms / 1_000
    for path in (log_file,) if log_file else _SYSLOG_FILES:
        with suppress(OSError, ValueError):
            if (log := parse_log(_file_lines(path_in_root(pid, path), since_s))).is_found:
                return log
    output = ServiceLogs({service.name: service}).latest(service.name, since_s)
    return parse_log((round(1_000 * it.at_s), it.text) for it in output)


def _file_lines(path: str, since_s: float) -> list[tuple[int, str]]:
    """Return the complete lines of Postfix at the end of a file, with their times."""
    status = files.status(path, follow=False)
    if status.st_mtime <= since_s:
        return []
    offset = max(0, status.st_size - MAX_MAIL_LOG_BYTES)
    data = files.read_regular(path, MAX_MAIL_LOG_BYTES, offset=offset, follow=False).data
    lines = dated(data.decode(errors="replace").split("\n")[:-1], 0, status.st_mtime - since_s)
    own = (it for it in lines if LOG_PREFIX.match(it.text))
    return [(round(1_000 * (status.st_mtime - it.age_s)), it.text) for it in own]


def _list_queue(top: str) -> tuple[dict[str, str], bool]:
    """Return the path of each file by its queue id, and whether these are all. No link is followed."""
    if not stat.S_ISDIR(files.status(top, follow=False).st_mode):
        raise OSError(errno.ENOTDIR, "It is a link or a file", top)
    paths: dict[str, str] = {}
    pending, left = deque([top]), MAX_ENTRIES
    for _ in range(MAX_DIRECTORIES):
        if not pending or left <= 0:
            break
        directory = pending.popleft()
        with suppress(FileNotFoundError):
            for it in files.entries(directory, left):
                left -= 1
                if it.is_directory:
                    pending.append(f"{directory}/{it.name}")
                elif it.is_file:
                    paths[it.name] = f"{directory}/{it.name}"
    return paths, not pending and left > 0


def _read_message(queue: str, path: str, log: str | None) -> Message | None:
    """Return a message, or None if it has left the queue or is still being received."""
    try:
        start, status = files.read_regular(path, _START_BYTES, follow=False)
    except FileNotFoundError:
        return None
    if not status.st_mode & stat.S_IXUSR:  # Postfix sets this bit when the file is complete.
        return None
    deferrals: list[Deferral] = []
    if log is not None:
        deferrals = parse_deferrals(files.regular_text(log, _MAX_LOG_BYTES, follow=False) or "")
    # A deferred file's modification time is that of its next attempt, so it does not show the age.
    moved_ms = status.st_ctime_ns // 1_000_000
    return Message(queue, arrival_ms(start) or moved_ms, moved_ms, tuple(deferrals))
