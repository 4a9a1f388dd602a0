"""Finds and reads the systemd unit or the supervisord program that defines a service."""

import os
import posixpath
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from engine.changes import supervisor_files
from engine.changes.host import unit_files
from engine.changes.host.launch import HostService, Launch
from engine.changes.host.references import absolute
from engine.changes.host.servers import options_in
from engine.changes.read.files import real_path
from engine.changes.read.host.processes import parent_of, read_process
from engine.changes.read.host.watched_paths import WatchedPaths
from engine.host.processes import all_pids, proc_text
from engine.host.users import NOBODY, User, controller_of, user_with_id, user_with_name

MAX_FILES = 200
"""Maximum number of drop-ins of a unit, and of files that one supervisord includes."""
_SUPERVISOR_DEFAULTS = ("/etc/supervisord.conf", "/etc/supervisor/supervisord.conf")


class Definition(msgspec.Struct, frozen=True, kw_only=True):
    """The files that define a service, and what they say."""

    launch: Launch = Launch()
    files: tuple[str, ...] = ()
    """The unit file and then its drop-ins, or the file with the supervisord program."""
    section: str = ""
    """The program's section, if its file also has other sections."""
    supervisor_file: str = ""
    """The main configuration file of supervisord."""


def manager_user(service: HostService) -> User | None:
    """Return the user who controls a service's manager, or None for the machine's own systemd."""
    if service.owner:
        return user_with_name(service.owner) or NOBODY
    if not service.supervisor_socket:
        return None
    socket = Path(service.supervisor_socket)
    try:
        return controller_of([socket.parent]) or user_with_id(socket.lstat().st_uid)
    except OSError:
        return NOBODY


def read_unit(service: HostService, paths: WatchedPaths, directories: Sequence[str]) -> Definition:
    """Read a unit's files from ``directories``, where an edit shows before systemd reloads."""
    home = os.path.expanduser(f"~{service.owner}")  # noqa: PTH111 - Path.home raises for a user without a home.
    if service.is_user_unit:
        directories = unit_files.user_directories(home)
    candidates = (
        f"{it}/{name}" for name in unit_files.file_names(service.unit) for it in directories
    )
    main = next(filter(paths.watch, candidates), "")
    if not main:
        return Definition()
    # An alias, such as mysql.service, is a link to the unit whose drop-ins also apply.
    units = dict.fromkeys((service.unit, posixpath.basename(real_path(main))))
    drop_ins: dict[str, str] = {}
    for directory in directories:
        for name in (it for unit in units for it in unit_files.drop_in_names(unit)):
            if name in paths.names(directory):
                for path in paths.glob(f"{directory}/{name}/*.conf"):
                    drop_ins.setdefault(posixpath.basename(path), path)
    files = (main, *(drop_ins[it] for it in sorted(drop_ins)[:MAX_FILES]))
    launch = unit_files.parse_unit(service.unit, map(paths.text, files), home)
    return Definition(launch=launch, files=files)


def read_program(
    service: HostService, pids: Sequence[int], paths: WatchedPaths, earlier: Definition
) -> Definition:
    """Read a supervisord program's section from the configuration of the supervisord that runs it."""
    for main, is_certain in _supervisor_files(pids, earlier):
        sections = supervisor_files.sections_of(paths.text(main))
        server = supervisor_files.options_of(sections.get("unix_http_server", ""), main)
        socket = real_path(absolute(posixpath.dirname(main), server.get("file", "")) or "/")
        if not sections or not (is_certain or socket == real_path(service.supervisor_socket)):
            continue
        patterns = supervisor_files.options_of(sections.get("include", ""), main).get("files", "")
        included = [
            path
            for it in patterns.split()
            for path in paths.glob(absolute(str(Path(main).parent), it))
        ]
        by_file = {it: supervisor_files.sections_of(paths.text(it)) for it in included[:MAX_FILES]}
        by_file = {main: sections, **by_file}
        owners = {name: path for path, it in by_file.items() for name in it}
        if name := supervisor_files.program_section(service.program, owners):
            path = owners[name]
            return Definition(
                launch=supervisor_files.parse_program(name, by_file[path][name], path),
                files=(path,),
                section=name if len(by_file[path]) > 1 else "",
                supervisor_file=main,
            )
        return Definition(supervisor_file=main)
    return Definition()


def _supervisor_files(pids: Sequence[int], earlier: Definition) -> Iterator[tuple[str, bool]]:
    """Yield the possible main files of supervisord, each with whether it is certain to be the right one."""
    if earlier.supervisor_file:
        yield earlier.supervisor_file, True
    for pid in pids[:1]:
        yield from ((it, True) for it in _configured_files(parent_of(pid)))
    yield from ((it, False) for it in _SUPERVISOR_DEFAULTS)
    for name in map(str, all_pids()):
        if "supervisord" in proc_text(name, "cmdline"):
            yield from ((it, False) for it in _configured_files(int(name)))


def _configured_files(pid: int) -> list[str]:
    process = read_process(pid)
    if process is None:
        return []
    named = [value for _, value in options_in(process.words, ("-c", "--configuration"))]
    usual = ("supervisord.conf", "etc/supervisord.conf")
    return list(filter(None, (absolute(process.directory, it) for it in named[-1:] or usual)))
