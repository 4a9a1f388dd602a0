"""Reads the end of a service's log files, of its journal and of its containers' output."""

import errno
import os
import re
import stat
import time
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from functools import cached_property
from itertools import islice
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.checks.traffic.read.processes import process_tree, written_files
from engine.host.as_user import may_read
from engine.host.effects import ProgramTest
from engine.host.local import HOST, ProgramOutput
from engine.host.users import controller_of
from engine.walk.errors import decisive_error
from engine.walk.log_times import dated
from engine.walk.model import LogLine, WalkedService
from engine.walk.read.changes import name_stems

MAX_BYTES, MAX_LINES, MAX_JOURNAL_LINES, TOOL_TIMEOUT_S = 64 << 10, 400, 2_000, 3.0
MAX_FILES, MAX_ENTRIES, MAX_CONTAINERS = 12, 2_000, 2
RECENT_S, CRASH_LOOP_S = 300, 15
_LOG_NAME = re.compile(r"(?:[._-](?:log|err|out)|/logs?/[^.]+)$")
_NOT_ERRORS = re.compile(r"(?:access|slow|audit|bin|wtmp|btmp|lastlog|mail|auth)[^/]*$")
_OWN_LOGS = ("*log", "log*/*", "*/*.log", "*/log*/*.log", "*/log*/*/*.log")
_JOURNAL = "the journal"
_NO_JOURNAL = re.compile(rb"No journal files|not seeing messages")
_DESCRIPTOR = re.compile(r"/proc/\d+/fd/\d+")


@contextmanager
def _opened(path: str) -> Generator[tuple[int, os.stat_result]]:
    """Yield a log's descriptor and status. A link must not show more than its owner could read."""
    handle = os.open(path, os.O_PATH)
    try:
        status, real_path = os.fstat(handle), str(Path(f"/proc/self/fd/{handle}").readlink())
        is_linked = (real_path != path or status.st_nlink > 1) and not _DESCRIPTOR.fullmatch(path)
        controller = controller_of([path]) if is_linked else None
        if not stat.S_ISREG(status.st_mode) or (
            controller is not None and not may_read(controller, real_path, status.st_ino)
        ):
            raise PermissionError(errno.EACCES, "it is no regular file, or an unsafe link")
        with Path(f"/proc/self/fd/{handle}").open("rb") as file:
            yield file.fileno(), status
    finally:
        os.close(handle)


def _status(path: str) -> os.stat_result | None:
    with suppress(OSError):
        return Path(path).stat()
    return None


def file_lines(
    path: str, start: int | None = None, identity: tuple[int, int] | None = None
) -> list[str]:
    """Return the lines of a log from the offset ``start``, by default its last lines.

    Nothing is read unless the file has the device and inode in ``identity``, if that is given.
    """
    with suppress(OSError):
        return _read_lines(path, start, identity)
    return []


def _read_lines(path: str, start: int | None, identity: tuple[int, int] | None) -> list[str]:
    with _opened(path) as (descriptor, status):
        if identity not in (None, (status.st_dev, status.st_ino)):
            raise OSError(errno.ESTALE, "it was replaced")
        offset = max(0, status.st_size - MAX_BYTES) if start is None else start
        lines = os.pread(descriptor, MAX_BYTES, offset).decode(errors="replace").splitlines()
        return lines[-MAX_LINES:] if start is None else lines[:MAX_LINES]


def _query(*argv: str) -> ProgramOutput:
    return HOST.run(ProgramTest.SYSTEM_QUERY, argv, TOOL_TIMEOUT_S)


def tool_output(*argv: str) -> str:
    """Return what a system tool prints, or "" if it cannot run."""
    with suppress(OSError):
        return _query(*argv).stdout.decode(errors="replace")
    return ""


class _Entry(NamedTuple):
    unit: str
    at_s: float
    text: str


def read_journal(matches: Sequence[str], limit: int = MAX_LINES) -> list[_Entry]:
    """Return the last lines of the journal that match.

    Raises:
        OSError: There is no journal, or this user cannot read it.
    """
    fields = "--output-fields=MESSAGE,_SYSTEMD_UNIT,_SYSTEMD_USER_UNIT"
    options = ("--no-pager", "--all", "--output=json", fields, f"--lines={limit}")
    found: list[_Entry] = []
    done = _query("journalctl", *options, *matches)
    if not done.stdout and (done.returncode or _NO_JOURNAL.search(done.stderr)):
        reason = done.stderr.decode(errors="replace").partition("\n")[0].rstrip(".")
        raise OSError(errno.EIO, reason[:100] or "journalctl has failed")
    for row in done.stdout.splitlines():
        with suppress(msgspec.DecodeError, ValueError, TypeError, KeyError):
            entry = msgspec.json.decode(row)
            message, at_s = entry.get("MESSAGE") or "", int(entry["__REALTIME_TIMESTAMP"]) / 1e6
            # The journal gives a message with control characters as a list of bytes.
            text = message if isinstance(message, str) else bytes(message).decode(errors="replace")
            # Any user can give a unit the name of one of the system's.
            own = entry.get("_SYSTEMD_USER_UNIT")
            unit = f"user/{own}" if own else str(entry.get("_SYSTEMD_UNIT"))
            found += (_Entry(unit, at_s, it) for it in text.splitlines())
    return found


def _output_name(container: str) -> str:
    return f"the output of the container {container}"


def _is_error_log(path: str) -> bool:
    return bool(_LOG_NAME.search(path)) and not _NOT_ERRORS.search(path)


def _closed_logs(directories: Iterable[str]) -> Iterator[str]:
    """Yield the log files that a script may open for each message, as PHP applications do."""
    for directory in directories:
        is_public = Path(directory).name in ("public", "public_html", "web", "htdocs", "www")
        bases = [Path(directory), *([Path(directory).parent] if is_public else ())]
        if directory.startswith("/usr/share/"):  # A package keeps its data apart from its code.
            bases += (Path("/var/lib", it) for it in Path(directory).parts[3:4])
        for base in bases:
            with suppress(OSError):
                found = (it for pattern in _OWN_LOGS for it in base.glob(pattern))
                yield from map(str, islice(found, MAX_ENTRIES))


def _usual_logs(service: str) -> list[str]:
    """Return the files in ``/var/log`` that are named after a service."""
    found: list[str] = []
    for stem in name_stems([service]):
        with suppress(OSError):
            paths = (
                it for pattern in (f"{stem}/*", f"{stem}*") for it in Path("/var/log").glob(pattern)
            )
            found += filter(_is_error_log, map(str, islice(paths, MAX_ENTRIES)))
    return found


class ServiceLogs:
    """Finds and reads the logs of this machine's services. Each is read at most once for each question."""

    def __init__(self, services: Mapping[str, WalkedService]) -> None:
        """Prepare to read the logs of ``services``."""
        self._services, self._now_s = services, time.time()
        self._recent: dict[str, list[LogLine]] = {}
        self._has_docker = True
        self._failures: dict[str, str] = {}
        """Why a file, a container's output or the journal could not be read."""

    def unread(self, name: str) -> list[str]:
        """Return why the lines that were read for a service are incomplete."""
        service = self._services[name]
        for path in service.log_files:
            with self._noting(path), suppress(FileNotFoundError):
                Path(path).stat()
        sources = [*self._files(service), *map(_output_name, service.containers)]
        sources += [_JOURNAL] * bool(service.unit or service.user_unit)
        failed = (self._failures.get(it) for it in dict.fromkeys((*sources, *service.log_files)))
        found = list(filter(None, failed))
        if os.geteuid() and not all(os.access(f"/proc/{it}/fd", os.R_OK) for it in service.pids):
            found.append("only root can find the logs of another user's process")
        return found or ([] if sources else ["no log file was found"])

    @contextmanager
    def _noting(self, source: str) -> Generator[None]:
        """Record a failure to read ``source``, instead of raising it."""
        try:
            yield
        except OSError as error:
            self._failures[source] = f"{source} cannot be read ({error.strerror or error})"

    def _journal(self, matches: Sequence[str], limit: int = MAX_LINES) -> list[_Entry]:
        found: list[_Entry] = []
        with self._noting(_JOURNAL):
            found += read_journal(matches, limit)
        return found

    @cached_property
    def _open_files(self) -> dict[str, dict[tuple[int, int], str]]:
        """By service, a path for each log that its settings name or that it has open."""
        found: dict[str, dict[tuple[int, int], str]] = {}
        for name, service in self._services.items():
            named = ((_status(it), it) for it in service.log_files)
            own = found[name] = {(at.st_dev, at.st_ino): it for at, it in named if at}
            with suppress(OSError):
                written = written_files([it for pid in service.pids for it in process_tree(pid)])
                own |= {it.identity: it.link for it in written if _is_error_log(it.path)}
        return found

    def _lines(self, path: str, start: int | None = None) -> list[str]:
        """Read a log. A process can make its descriptor lead to a file that it may not read."""
        opened = (at for own in self._open_files.values() for at, it in own.items() if it == path)
        identity = next(opened, None) if _DESCRIPTOR.fullmatch(path) else None
        found: list[str] = []
        with self._noting(path):
            found += _read_lines(path, start, identity)
        return found

    def _files(self, service: WalkedService) -> list[str]:
        found = dict(self._open_files[service.name])
        if service.directories and not service.is_container:
            taken = {it for files in self._open_files.values() for it in files}
            pids = (it for pid in service.pids for it in process_tree(pid))
            users = {at.st_uid for it in pids if (at := _status(f"/proc/{it}"))} - {0}
            for path in filter(_is_error_log, _closed_logs((*service.directories, "/var/log"))):
                at = _status(path)
                is_own = at is not None and at.st_uid in users and stat.S_ISREG(at.st_mode)
                if at and is_own and at.st_mtime > self._now_s - RECENT_S:
                    found |= dict.fromkeys({(at.st_dev, at.st_ino)} - taken, path)
        if not (service.pids or service.is_container or found):
            found = {
                (at.st_dev, at.st_ino): it
                for it in _usual_logs(service.name)
                if (at := _status(it)) and stat.S_ISREG(at.st_mode)
            }
        return list(found.values())[:MAX_FILES]

    def mark(self) -> dict[str, dict[str, int]]:
        """Return the size of each service's files, for ``since``."""
        files = ((name, self._files(it)) for name, it in self._services.items())
        return {name: {it: at.st_size for it in own if (at := _status(it))} for name, own in files}

    def since(
        self, names: Iterable[str], sizes: Mapping[str, Mapping[str, int]], since_s: float
    ) -> dict[str, list[str]]:
        """Return what the named services have logged since ``mark`` returned ``sizes``."""
        journal = self._journal_since(since_s)
        found: dict[str, list[str]] = {}
        for service in (self._services[it] for it in names):
            entries = self._output(service, journal, since_s)
            lines = found[service.name] = [it.text for it in entries]
            lines += (
                it for path, at in sizes[service.name].items() for it in self._lines(path, at)
            )
        return found

    def _journal_since(self, since_s: float) -> list[_Entry]:
        has_units = any(it.unit or it.user_unit for it in self._services.values())
        return self._journal([f"--since=@{since_s:.6f}"], MAX_JOURNAL_LINES) if has_units else []

    def _output(
        self, service: WalkedService, journal: Sequence[_Entry], since_s: float
    ) -> list[_Entry]:
        unit = service.unit or f"user/{service.user_unit}"
        return [it for it in journal if it.unit == unit] + self._container_output(service, since_s)

    def _container_output(self, service: WalkedService, since_s: float = 0) -> list[_Entry]:
        found: list[_Entry] = []
        for name in service.containers[:MAX_CONTAINERS]:
            rows: list[str] = []
            with self._noting(_output_name(name)):
                rows = self._docker_logs(name, since_s)
            for row in rows:
                stamp, _, text = row.partition(" ")
                with suppress(ValueError):
                    found.append(_Entry(name, datetime.fromisoformat(stamp).timestamp(), text))
        return sorted(found, key=lambda it: it.at_s)

    def _docker_logs(self, container: str, since_s: float) -> list[str]:
        if not self._has_docker:
            raise TimeoutError("Docker does not answer")
        options = ("--timestamps", f"--tail={MAX_LINES}", f"--since={since_s:.3f}")
        try:
            result = _query("docker", "logs", *options, "--", container)
        except OSError:
            self._has_docker = False  # Each further call would wait as long.
            raise
        if result.returncode:
            raise OSError(errno.EIO, "`docker logs` has failed")
        return (result.stdout + result.stderr).decode(errors="replace").splitlines()

    @cached_property
    def _recent_journal(self) -> list[_Entry]:
        return self._journal_since(self._now_s - RECENT_S)

    def recent(self, name: str) -> list[LogLine]:
        """Return what a service has logged in the last ``RECENT_S``."""
        if name in self._services and name not in self._recent:
            service, now_s = self._services[name], self._now_s
            entries = self._output(service, self._recent_journal, now_s - RECENT_S)[-MAX_LINES:]
            found = self._recent[name] = [LogLine(now_s - it.at_s, it.text) for it in entries]
            for path in self._files(service):
                if (at := _status(path)) and now_s - at.st_mtime < RECENT_S:
                    found += dated(self._lines(path), now_s - at.st_mtime, RECENT_S)
        return self._recent.get(name, [])

    def _start_error(self, service: WalkedService) -> list[str]:
        """Return why Docker could not start a container, whose own output is then older."""
        if service.pids or not (service.containers and self._has_docker):
            return []
        argv = ("docker", "inspect", "--format={{.State.Error}}", "--", service.containers[0])
        return tool_output(*argv).strip().splitlines()

    def last_start(self, service: WalkedService, invocation: str) -> list[str]:
        """Return the output of a service's last start, and the last lines of its files."""
        matches = (f"_SYSTEMD_INVOCATION_ID={invocation}", "+", f"INVOCATION_ID={invocation}")
        entries = self._journal(matches) if invocation else []
        error = decisive_error(found := [it.text for it in entries])
        if error is not None and not error.is_launchers:
            return found
        has_error = error is not None
        if not has_error and (service.unit or service.user_unit):
            # In a crash loop, the newest start may not have failed yet.
            own = f"_SYSTEMD_USER_UNIT={service.user_unit}"
            earlier = self._journal([f"--unit={service.unit}" if service.unit else own])[-100:]
            since_s = entries[0].at_s - CRASH_LOOP_S if entries else 0
            entries = [it for it in earlier if it.at_s >= since_s]
        if refusal := self._start_error(service):
            return refusal
        entries = entries or self._container_output(service)[-50:]
        found = [it.text for it in entries]
        # A file may still hold the errors of earlier starts, which ended before this one began.
        span_s = self._now_s - entries[0].at_s + 2 if has_error else float("inf")
        for path in self._files(service):
            age_s = self._now_s - at.st_mtime if (at := _status(path)) else 0
            found += (
                it.text for it in dated(self._lines(path)[-50:], age_s, min(span_s, age_s + 10))
            )
        return found
