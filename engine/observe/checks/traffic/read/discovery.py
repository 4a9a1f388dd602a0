"""Finds the access log files of a service by looking at its processes."""

from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.conventions import TRAFFIC
from engine.observe.checks.traffic.declared_formats import DeclaredLog, declared_logs
from engine.observe.checks.traffic.read.files import file_at, is_access_log, log_name
from engine.observe.checks.traffic.read.processes import (
    WrittenFile,
    process_tree,
    web_server_of,
    written_files,
)
from engine.observe.host.confined import WorkerError
from engine.observe.host.files import glob
from engine.observe.host.processes import proc_path
from engine.observe.topology.proxy.read import config_of_processes

MAX_LOGS_PER_SERVICE = 128


class FoundLogs(msgspec.Struct):
    """The result of searching one service for access logs."""

    server: str = ""
    """The name of the web server or proxy that the service runs, if it runs one."""
    files: dict[str, list[WrittenFile]] = {}
    """The files of each log, by ``log_name``."""
    denied: str = ""
    """A file or directory that may hide an access log and cannot be read."""
    error: str = ""
    """Why a file that the settings name cannot be read, or why a file was not parsed."""
    declared: dict[str, DeclaredLog] | None = None
    """What the configuration states about each log, by ``log_name``. None if it was not read."""
    skipped: set[str] = set()
    """The logs that exceed a limit."""

    def add(self, name: str, file: WrittenFile) -> None:
        """Add a file of the log ``name``, or record that there is no room for that log."""
        if len(self.files) >= MAX_LOGS_PER_SERVICE and name not in self.files:
            self.skipped.add(name)
        else:
            self.files.setdefault(name, []).append(file)


def find_access_logs(
    service: ServiceTarget, named: Iterable[str], candidates: Iterable[str], known: Collection[str]
) -> FoundLogs:
    """Find the access logs of ``service``.

    The paths in ``named`` always count as access logs. A path in ``candidates`` counts if its lines
    are in an access log format. ``known`` holds the ``log_name`` of each log that was already
    recognized.
    """
    pids = [it for pid in service.pids for it in process_tree(pid)]
    found = FoundLogs(web_server_of(pids))
    files: dict[tuple[int, int], WrittenFile] = {}
    paths = list(candidates)
    try:
        files = {it.identity: it for it in written_files(pids)}
    except PermissionError:
        found.denied = proc_path(service.pids[0], "fd")
        if (usual := TRAFFIC.for_program(found.server)) and not service.containers:
            paths += (path for it in usual.log_directories for path in glob(f"{it}/*[._]log"))
    for path in paths:
        with suppress(OSError):
            files.setdefault((file := file_at(path)).identity, file)
    certain = set()
    for path in named:
        try:
            files.setdefault((file := file_at(path)).identity, file)
            certain.add(file.identity)
        except OSError as error:
            found.error = f"The access log {path} cannot be read: {error.strerror}."
    if (config := config_of_processes(pids)).hosts:
        opened = {log_name(it.path): it.path for it in files.values()}
        # During a rotation, the open file has a suffix that the configuration lacks.
        found.declared = declared_logs(config, {it: it for it in opened}) | declared_logs(
            config, opened
        )
    for file in files.values():
        name = log_name(file.path)
        # A new or freshly rotated access log is still empty.
        is_expected = file.identity in certain or (found.server and "access" in Path(name).name)
        try:
            if (
                name in known
                or is_access_log(file)
                or is_expected
                or name in (found.declared or ())
            ):
                found.add(name, file)
        except OSError as error:
            if file.identity in certain or isinstance(error, WorkerError):
                found.error = (
                    f"The access log {file.path} cannot be read: {error.strerror or error}."
                )
            if is_expected and isinstance(error, PermissionError):
                found.denied = file.path
    return found
