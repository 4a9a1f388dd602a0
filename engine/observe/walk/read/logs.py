"""Reads the end of a service's log files, and the output that its platform has kept."""

import os
import re
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from glob import escape
from itertools import islice
from pathlib import PurePosixPath

from engine.observe.checks.traffic.read.processes import written_files
from engine.observe.host import clock
from engine.observe.host.files import glob, is_accessible, status, status_or_none
from engine.observe.host.identity import is_root
from engine.observe.host.logs import is_descriptor, read_log
from engine.observe.host.processes import proc_path, process_tree
from engine.observe.walk.log_times import dated
from engine.observe.walk.model import LogLine, WalkedService
from engine.observe.walk.read.changes import name_stems
from engine.observe.walk.read.platforms import MAX_LINES, OutputLine, Platforms

MAX_BYTES, MAX_FILES, MAX_ENTRIES = 64 << 10, 12, 2_000
RECENT_S = 300
_LOG_NAME = re.compile(r"(?:[._-](?:log|err|out)|/logs?/[^.]+)$")
_NOT_ERRORS = re.compile(r"(?:access|slow|audit|bin|wtmp|btmp|lastlog|mail|auth)[^/]*$")
_OWN_LOGS = ("*log", "log*/*", "*/*.log", "*/log*/*.log", "*/log*/*/*.log")


def _read_lines(path: str, start: int | None, identity: tuple[int, int] | None) -> list[str]:
    lines = read_log(path, MAX_BYTES, start, identity).decode(errors="replace").splitlines()
    return lines[-MAX_LINES:] if start is None else lines[:MAX_LINES]


def _is_error_log(path: str) -> bool:
    return bool(_LOG_NAME.search(path)) and not _NOT_ERRORS.search(path)


def _closed_logs(directories: Iterable[str]) -> Iterator[str]:
    """Yield the log files that a script may open for each message, as PHP applications do."""
    for directory in map(PurePosixPath, directories):
        is_public = directory.name in ("public", "public_html", "web", "htdocs", "www")
        bases = [directory, *([directory.parent] if is_public else ())]
        if directory.is_relative_to("/usr/share"):  # A package keeps its data apart from its code.
            bases += (PurePosixPath("/var/lib", it) for it in directory.parts[3:4])
        for base in bases:
            yield from _matches(escape(str(base)), _OWN_LOGS)


def _usual_logs(service: str) -> Iterator[str]:
    """Yield the files in ``/var/log`` that are named after a service."""
    for stem in name_stems([service]):
        yield from filter(_is_error_log, _matches("/var/log", (f"{stem}/*", f"{stem}*")))


def _matches(base: str, patterns: Iterable[str]) -> Iterator[str]:
    found = (at for it in patterns for at in glob(f"{base}/{it}", MAX_ENTRIES, hidden=True))
    return islice(found, MAX_ENTRIES)


class ServiceLogs:
    """Finds and reads the logs of this machine's services. Each is read at most once for each question."""

    def __init__(self, services: Mapping[str, WalkedService]) -> None:
        """Prepare to read the logs of ``services``."""
        self._services, self._now_s = services, clock.time_s()
        self._recent: dict[str, list[LogLine]] = {}
        self.platforms = Platforms()
        self._noting = self.platforms.unmanaged.noting

    def unread(self, name: str) -> list[str]:
        """Return why the lines that were read for a service are incomplete."""
        service = self._services[name]
        for path in service.log_files:
            with self._noting(path), suppress(FileNotFoundError):
                status(path)
        sources = [*self._files(service), *self.platforms.of(service).output_sources(service)]
        failed = (
            self.platforms.failures.get(it) for it in dict.fromkeys((*sources, *service.log_files))
        )
        found = list(filter(None, failed))
        if not (
            is_root() or all(is_accessible(proc_path(it, "fd"), os.R_OK) for it in service.pids)
        ):
            found.append("only root can find the logs of another user's process")
        return found or ([] if sources else ["no log file was found"])

    @cached_property
    def _open_files(self) -> dict[str, dict[tuple[int, int], str]]:
        """By service, a path for each log that its settings name or that it has open."""
        found: dict[str, dict[tuple[int, int], str]] = {}
        for name, service in self._services.items():
            named = ((status_or_none(it), it) for it in service.log_files)
            own = found[name] = {(at.st_dev, at.st_ino): it for at, it in named if at}
            with suppress(OSError):
                written = written_files([it for pid in service.pids for it in process_tree(pid)])
                own |= {it.identity: it.link for it in written if _is_error_log(it.path)}
        return found

    def _lines(self, path: str, start: int | None = None) -> list[str]:
        """Read a log. A process can make its descriptor lead to a file that it may not read."""
        opened = (at for own in self._open_files.values() for at, it in own.items() if it == path)
        identity = next(opened, None) if is_descriptor(path) else None
        found: list[str] = []
        with self._noting(path):
            found += _read_lines(path, start, identity)
        return found

    def _files(self, service: WalkedService) -> list[str]:
        found = dict(self._open_files[service.name])
        if service.directories and not service.is_container:
            taken = {it for files in self._open_files.values() for it in files}
            pids = (it for pid in service.pids for it in process_tree(pid))
            users = {at.st_uid for it in pids if (at := status_or_none(proc_path(it)))} - {0}
            for path in filter(_is_error_log, _closed_logs((*service.directories, "/var/log"))):
                at = status_or_none(path)
                is_own = at is not None and at.st_uid in users and stat.S_ISREG(at.st_mode)
                if at and is_own and at.st_mtime > self._now_s - RECENT_S:
                    found |= dict.fromkeys({(at.st_dev, at.st_ino)} - taken, path)
        if not (service.pids or service.is_container or service.is_remote or found):
            found = {
                (at.st_dev, at.st_ino): it
                for it in _usual_logs(service.name)
                if (at := status_or_none(it)) and stat.S_ISREG(at.st_mode)
            }
        return list(found.values())[:MAX_FILES]

    def mark(self) -> dict[str, dict[str, int]]:
        """Return the size of each service's files, for ``since``."""
        files = ((name, self._files(it)) for name, it in self._services.items())
        return {
            name: {it: at.st_size for it in own if (at := status_or_none(it))}
            for name, own in files
        }

    def since(
        self, names: Iterable[str], sizes: Mapping[str, Mapping[str, int]], since_s: float
    ) -> dict[str, list[str]]:
        """Return what the named services have logged since ``mark`` returned ``sizes``."""
        found: dict[str, list[str]] = {}
        for service in (self._services[it] for it in names):
            entries = self.platforms.of(service).output(service, since_s)
            lines = found[service.name] = [it.text for it in entries]
            lines += (
                it for path, at in sizes[service.name].items() for it in self._lines(path, at)
            )
        return found

    def recent(self, name: str) -> list[LogLine]:
        """Return what a service has logged in the last ``RECENT_S``."""
        if name in self._services and name not in self._recent:
            service, now_s = self._services[name], self._now_s
            entries = self.platforms.of(service).output(service, now_s - RECENT_S)[-MAX_LINES:]
            found = self._recent[name] = [LogLine(now_s - it.at_s, it.text) for it in entries]
            for path in self._files(service):
                if (at := status_or_none(path)) and now_s - at.st_mtime < RECENT_S:
                    found += dated(self._lines(path), now_s - at.st_mtime, RECENT_S)
        return self._recent.get(name, [])

    def latest(self, name: str, since_s: float) -> list[OutputLine]:
        """Return the last lines that one service has logged since a Unix time."""
        service = self._services[name]
        found = list(self.platforms.of(service).own_output(service, since_s))
        for path in self._files(service):
            if (at := status_or_none(path)) and at.st_mtime > since_s:
                lines = dated(self._lines(path), 0, at.st_mtime - since_s)
                found += (OutputLine(at.st_mtime - it.age_s, it.text) for it in lines)
        return found

    def last_start(self, service: WalkedService, invocation: str) -> list[str]:
        """Return the output of a service's last start, and the last lines of its files."""
        start = self.platforms.of(service).last_start(service, invocation)
        found = [it.text for it in start.lines]
        if start.is_complete:
            return found
        # A file may still hold the errors of earlier starts, which ended before this one began.
        span_s = self._now_s - start.lines[0].at_s + 2 if start.has_error else float("inf")
        for path in self._files(service):
            age_s = self._now_s - at.st_mtime if (at := status_or_none(path)) else 0
            found += (
                it.text for it in dated(self._lines(path)[-50:], age_s, min(span_s, age_s + 10))
            )
        return found
