"""Finds and reads the unit files that define a service, for the change log."""

import os
import posixpath
from collections.abc import Sequence

from engine.integrations.systemd import unit_files
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.read.files import real_path
from engine.observe.changes.read.host.definitions import MAX_FILES, Definition, ServiceManager
from engine.observe.changes.read.host.watched_paths import WatchedPaths


class SystemdManager(ServiceManager):
    """The machine's systemd, or a user's own."""

    generated_paths = ("/run/systemd/gen", "/run/systemd/tran")

    def manages(self, service: HostService) -> bool:
        """Check whether the service is a unit."""
        return bool(service.unit)

    def read_definition(
        self,
        service: HostService,
        pids: Sequence[int],
        paths: WatchedPaths,
        earlier: Definition,
        directories: Sequence[str] | None,
    ) -> Definition:
        """Read the unit's file and its drop-ins."""
        searched = unit_files.SYSTEM_DIRECTORIES if directories is None else directories
        return read_unit(service, paths, searched)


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


SERVICE_MANAGER = SystemdManager()
