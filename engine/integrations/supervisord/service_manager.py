"""Finds and reads the section that defines a supervisord program, for the change log."""

import posixpath
from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.integrations.supervisord import config_files
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.host.references import absolute
from engine.observe.changes.host.servers import options_in
from engine.observe.changes.ini_sections import sections_of
from engine.observe.changes.read.files import real_path
from engine.observe.changes.read.host.definitions import MAX_FILES, Definition, ServiceManager
from engine.observe.changes.read.host.processes import parent_of, read_process
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host.processes import all_pids, proc_text
from engine.observe.host.users import NOBODY, User, controller_of, user_with_id

_SUPERVISOR_DEFAULTS = ("/etc/supervisord.conf", "/etc/supervisor/supervisord.conf")


class SupervisordManager(ServiceManager):
    """A supervisord, which any user may run."""

    def manages(self, service: HostService) -> bool:
        """Check whether the service is a supervisord program."""
        return bool(service.program or service.supervisor_socket)

    def read_definition(
        self,
        service: HostService,
        pids: Sequence[int],
        paths: WatchedPaths,
        earlier: Definition,
        directories: Sequence[str] | None,
    ) -> Definition:
        """Read the program's section."""
        return read_program(service, pids, paths, earlier)

    def controller(self, service: HostService) -> User | None:
        """Return the user who controls the socket's directory, or else the socket's owner."""
        if not service.supervisor_socket:
            return None
        socket = Path(service.supervisor_socket)
        try:
            return controller_of([socket.parent]) or user_with_id(socket.lstat().st_uid)
        except OSError:
            return NOBODY


def read_program(
    service: HostService, pids: Sequence[int], paths: WatchedPaths, earlier: Definition
) -> Definition:
    """Read a supervisord program's section from the configuration of the supervisord that runs it."""
    for main, is_certain in _supervisor_files(pids, earlier):
        sections = sections_of(paths.text(main))
        server = config_files.options_of(sections.get("unix_http_server", ""), main)
        socket = real_path(absolute(posixpath.dirname(main), server.get("file", "")) or "/")
        if not sections or not (is_certain or socket == real_path(service.supervisor_socket)):
            continue
        patterns = config_files.options_of(sections.get("include", ""), main).get("files", "")
        included = [
            path
            for it in patterns.split()
            for path in paths.glob(absolute(str(Path(main).parent), it))
        ]
        by_file = {it: sections_of(paths.text(it)) for it in included[:MAX_FILES]}
        by_file = {main: sections, **by_file}
        owners = {name: path for path, it in by_file.items() for name in it}
        if name := config_files.program_section(service.program, owners):
            path = owners[name]
            return Definition(
                launch=config_files.parse_program(name, by_file[path][name], path),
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


SERVICE_MANAGER = SupervisordManager()
