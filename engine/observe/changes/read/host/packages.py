"""The observer of the system packages that own a service's executables and loaded libraries."""

import os
import shlex
from collections.abc import Collection, Mapping
from contextlib import suppress
from itertools import islice
from typing import Protocol

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.host.packages import installed_versions, installer_of
from engine.observe.changes.host.releases import is_system_path
from engine.observe.changes.host.servers import Loading
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.read.host import dpkg
from engine.observe.changes.read.host.processes import has_loaded, started_ms
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.read.processes import MAX_WRAPPERS
from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files
from engine.observe.host import identity
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import proc_link, proc_text, process_tree

MAX_PROCESSES = 4
"""Workers load the same libraries, so only the first processes of a service are read."""
MAX_FILES = 400
SETTLE_MS = 15_000
"""A process's libraries are read again at this age, because it loads some of them after its start."""
RPM_TIMEOUT_S = 20.0
_RPM_FILES = ("/var/lib/rpm/rpmdb.sqlite", "/var/lib/rpm/Packages", "/var/lib/rpm/Packages.db")


class PackageDatabase(Protocol):
    """The database of a package manager."""

    def changed_ns(self) -> int:
        """Return when the database was last written."""
        ...

    def owners(self, paths: Collection[str]) -> dict[str, str]:
        """Return the package of each of ``paths`` that has one."""
        ...

    def part(self, package: str) -> Part | None:
        """Return an installed package as a part without a service, or None if it is not installed."""
        ...


class DebianPackages:
    """The database of dpkg, with the history of apt."""

    def __init__(
        self, directory: str = dpkg.DATABASE, history: str = "/var/log/apt/history.log"
    ) -> None:
        self._directory, self._history_file = directory, history
        self._read_ns, self._versions, self._history = 0, dict[str, str](), ""

    def changed_ns(self) -> int:
        return _changed_ns(f"{self._directory}/status")

    def owners(self, paths: Collection[str]) -> dict[str, str]:
        return dpkg.find_owners(paths, self._directory)

    def part(self, package: str) -> Part | None:
        if (changed_ns := self.changed_ns()) != self._read_ns:
            self._versions = installed_versions(dpkg.read_text(f"{self._directory}/status"))
            self._history = dpkg.read_text(self._history_file)[-proc.MAX_FILE_BYTES :]
            self._read_ns = changed_ns
        if not (version := self._versions.get(package)):
            return None
        part = _package_part(
            package, version, _changed_ns(f"{self._directory}/info/{package}.list")
        )
        command = ("apt-get", "install", "--allow-downgrades", f"{package}={version}")
        author = installer_of(self._history, package, version)
        return replace(part, author=author, undo_command=shlex.join(command))


class RpmPackages:
    """The database of rpm, which is read with the ``rpm`` command."""

    def __init__(self) -> None:
        self._read_ns, self._installed = 0, dict[str, list[str]]()

    def changed_ns(self) -> int:
        return max(map(_changed_ns, _RPM_FILES))

    def owners(self, paths: Collection[str]) -> dict[str, str]:
        rows = _rpm("-qf", "--qf", r"[%{FILENAMES}\t%{=NAME}\n]", *paths) if paths else []
        return {it[0]: it[1] for it in rows if it[0] in paths}

    def part(self, package: str) -> Part | None:
        if (changed_ns := self.changed_ns()) != self._read_ns:
            rows = _rpm("-qa", "--qf", r"%{NAME}\t%{VERSION}-%{RELEASE}\t%{INSTALLTIME}\n")
            self._installed, self._read_ns = {it[0]: it[1:] for it in sorted(rows)}, changed_ns
        if package not in self._installed:
            return None
        version, installed_s = self._installed[package]
        part = _package_part(package, version, int(installed_s) * 10**9)
        return replace(part, undo_command=shlex.join(("dnf", "downgrade", f"{package}-{version}")))


class PackageObserver(Observer):
    """Reads the versions of packages after the package database or a service's processes have changed."""

    name = "packages"

    def __init__(self, services: Collection[str], database: PackageDatabase | None = None) -> None:
        self._services = services
        self._database = database or (
            DebianPackages() if host_files.exists(dpkg.DATABASE, follow=False) else RpmPackages()
        )
        self._changed_ns = 0
        self._owners: dict[str, str] = {}
        """The package of each file that was looked up, or "" if it has none."""
        self._packages: dict[str, set[str]] = {}
        self._read_for: dict[str, tuple[tuple[int, ...], bool]] = {}
        self._parts: dict[str, list[Part]] = {}
        self._hidden: set[str] = set()

    def read(
        self, context: CheckContext, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> PartsReading:
        changed_ns = self._database.changed_ns()
        if not changed_ns:
            raise CheckUnavailableError("this machine has no dpkg or rpm database")
        if changed_ns != self._changed_ns:
            self._changed_ns = changed_ns
            self._parts.clear()
            self._owners.clear()
        targets = [it for it in context.services if it.name in self._services]
        self._find_packages(targets, context.now_ms)
        parts: list[Part] = []
        for target in targets:
            if target.name not in self._parts:
                self._parts[target.name] = self._read_versions(target.name, known)
            self._parts[target.name] = [
                replace(it, is_loaded=True)
                if not it.is_loaded and has_loaded(target.pids, Loading.MAIN_PROCESS, it.changed_ms)
                else it
                for it in self._parts[target.name]
            ]
            parts += self._parts[target.name]
        hidden = ", ".join(sorted(self._hidden))
        problem = (
            f"The packages of {hidden} are not known, because only root can see their libraries."
        )
        return PartsReading(parts=tuple(parts), unreadable=(problem,) if hidden else ())

    def _find_packages(self, targets: Collection[ServiceTarget], now_ms: int) -> None:
        files: dict[str, set[str]] = {}
        for target in targets:
            if target.pids and self._read_for.get(target.name) != (target.pids, True):
                state = (target.pids, now_ms - started_ms(target.pids[0]) >= SETTLE_MS)
                if self._read_for.get(target.name) != state:
                    self._read_for[target.name] = state
                    files[target.name] = _mapped_files(target.pids[0])
                    self._hidden.discard(target.name)
                    if _is_hidden(target.pids[0]):
                        self._hidden.add(target.name)
        if new := {path for it in files.values() for path in it} - self._owners.keys():
            self._owners |= dict.fromkeys(new, "") | self._database.owners(new)
        for name, paths in files.items():
            self._packages.setdefault(name, set()).update(
                filter(None, map(self._owners.get, paths))
            )
            self._parts.pop(name, None)

    def _read_versions(
        self, service: str, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> list[Part]:
        earlier = {
            key[2]: it for key, it in known.items() if key[:2] == (service, ChangeKind.PACKAGE)
        }
        parts: list[Part] = []
        for package in sorted(self._packages.get(service, set()) | earlier.keys()):
            if part := self._database.part(package):
                old = earlier.get(package)
                is_loaded = old is None or (old.is_loaded and old.content == part.content)
                # A library that a service has only now loaded is not a new package.
                changed_ms = part.changed_ms if old else 0
                parts.append(
                    replace(part, service=service, is_loaded=is_loaded, changed_ms=changed_ms)
                )
        return parts


def _mapped_files(pid: int) -> set[str]:
    """Return the system's executables and libraries that a process and its first children have loaded."""
    files: set[str] = set()
    for member in islice(process_tree(pid, MAX_WRAPPERS), MAX_PROCESSES):
        rows = (it.split(None, 5) for it in proc_text(member, "maps").splitlines())
        files |= {it[5].removesuffix(" (deleted)") for it in rows if len(it) == 6 and "x" in it[1]}
    return set(
        sorted(it for it in files if is_system_path(it) or it.startswith("/opt/"))[:MAX_FILES]
    )


def _is_hidden(pid: int) -> bool:
    return identity.own_uid() != 0 and bool(started_ms(pid)) and not proc_link(pid, "exe")


def _package_part(package: str, version: str, changed_ns: int) -> Part:
    return Part(
        service="",
        kind=ChangeKind.PACKAGE,
        name=package,
        content=f"{package} {version}\n".encode(),
        version=version,
        changed_ms=changed_ns // 1_000_000,
    )


def _changed_ns(path: str) -> int:
    with suppress(OSError):
        return host_files.status(path).st_mtime_ns
    return 0


def _rpm(*arguments: str) -> list[list[str]]:
    argv = [host_files.which("rpm") or "/usr/bin/rpm", *arguments]
    try:
        done = HOST.run(ProgramTest.SYSTEM_QUERY, argv, RPM_TIMEOUT_S, variables=os.environ)
    except OSError as error:
        raise CheckUnavailableError(f"rpm failed: {error}") from None
    return [
        it.split("\t") for it in done.stdout.decode(errors="replace").splitlines() if "\t" in it
    ]
