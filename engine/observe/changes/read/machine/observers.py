"""The observers of a machine's mounts, firewall rules, resolver, scheduled jobs and language packages."""

import os
import re
from abc import abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase

from engine.core.types import ChangeKind
from engine.observe.changes.history import PartKey
from engine.observe.changes.machine import subjects
from engine.observe.changes.machine.listings import mount_lines, without_comments
from engine.observe.changes.observer import ContentFormat, Observer, Part, PartsReading
from engine.observe.changes.read.files import FileSignature, digest_text, signature_of
from engine.observe.changes.read.machine.firewall import firewall_lines, firewall_version
from engine.observe.changes.read.machine.listing import FileSearch
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files
from engine.observe.host.processes import proc_text

IDLE_INTERVAL_MS = 30_000
"""The time between two readings while nothing is wrong."""
_NPM_VERSION = re.compile(r'"version"\s*:\s*"([\w.+-]{1,64})"')


class _SubjectObserver(Observer):
    """Reads one subject seldom, and at every interval while something is wrong."""

    is_of_machine = True

    def __init__(self, name: str) -> None:
        self.name = name
        self._last: tuple[int, PartsReading] | None = None

    def read(self, context: CheckContext, known: Mapping[PartKey, Part]) -> PartsReading:
        last = self._last
        if last is None or context.deep or not 0 <= context.now_ms - last[0] < IDLE_INTERVAL_MS:
            last = self._last = (context.now_ms, self._read(known))
        return last[1]

    @abstractmethod
    def _read(self, known: Mapping[PartKey, Part]) -> PartsReading: ...


class ListingObserver(_SubjectObserver):
    """Compares a subject that is one list of lines, such as the mounts."""

    def __init__(
        self,
        name: str,
        lines: Callable[[], Sequence[str] | None],
        version: Callable[[], int | None] = lambda: None,
    ) -> None:
        """``lines`` returns None if the subject cannot be read. It is called once for each ``version``."""
        super().__init__(name)
        self._lines, self._version = lines, version
        self._listed: tuple[int | None, Sequence[str] | None] = (None, None)

    def _read(self, known: Mapping[PartKey, Part]) -> PartsReading:
        version, lines = self._version(), self._listed[1]
        if version is None or version != self._listed[0] or lines is None:
            self._listed = (version, lines := self._lines())
        if lines is None:
            return PartsReading()
        return PartsReading(parts=(_part(ChangeKind.OTHER, self.name, lines),), is_complete=True)


class FileObserver(_SubjectObserver):
    """Compares system files without their comments. A file is opened only after it has changed."""

    def __init__(self, name: str, patterns: Sequence[str], root: str = "") -> None:
        super().__init__(name)
        self._patterns, self._root = patterns, root
        self._parts: dict[str, tuple[FileSignature, Part]] = {}

    def _read(self, known: Mapping[PartKey, Part]) -> PartsReading:
        search = FileSearch(self._root)
        files = search.files(self._patterns)
        files |= search.files(
            f"{it.removesuffix('.timer')}.service" for it in files if it.endswith(".timer")
        )
        earlier, self._parts = self._parts, {}
        for path, status in files.items():
            if path in earlier and earlier[path][0] == signature_of(status):
                self._parts[path] = earlier[path]
            elif host_files.is_accessible(self._root + path, os.R_OK):
                self._parts[path] = (signature_of(status), self._file(path, status))
        patterns = [*self._patterns, *(it.replace(".timer", ".service") for it in self._patterns)]
        return PartsReading(
            parts=tuple(it for _, it in self._parts.values()),
            removed=_removed(known, ChangeKind.CONFIG, patterns, search),
            is_complete=search.is_complete and len(files) == len(self._parts),
        )

    def _file(self, path: str, status: os.stat_result) -> Part:
        # A link that a user has put in the place of a crontab must not reveal another file.
        is_users = _matches(path, subjects.USER_CRONTABS)
        text = proc.read_regular(
            self._root + path if is_users else host_files.real_path(self._root + path)
        )
        if not _matches(path, subjects.CRON_SCRIPTS):
            return _part(ChangeKind.CONFIG, path, without_comments(text), status)
        return Part(
            service=subjects.HOST,
            kind=ChangeKind.CONFIG,
            name=path,
            content=digest_text(text.encode()),
            format=ContentFormat.SECRET,
            changed_ms=status.st_ctime_ns // 1_000_000,
        )


class LanguagePackageObserver(_SubjectObserver):
    """Compares the names and versions of the packages that pip, npm and gem have installed system-wide."""

    def __init__(self, root: str = "") -> None:
        super().__init__(subjects.LANGUAGE_PACKAGES)
        self._root = root

    def _read(self, known: Mapping[PartKey, Part]) -> PartsReading:
        search, patterns = FileSearch(self._root), subjects.PACKAGE_DIRECTORIES
        parts = []
        for directory, status in search.package_directories(patterns).items():
            own = FileSearch(self._root)
            lines = [self._with_version(*it) for it in own.packages(directory).items()]
            if own.is_complete:
                parts.append(_part(ChangeKind.PACKAGE, directory, lines, status))
            search.is_complete &= own.is_complete
        return PartsReading(
            parts=tuple(parts),
            removed=_removed(known, ChangeKind.PACKAGE, patterns, search),
            is_complete=search.is_complete,
        )

    def _with_version(self, path: str, package: str) -> str:
        if "/node_modules/" not in path:
            return package
        found = _NPM_VERSION.search(proc.read_regular(f"{self._root}{path}/package.json"))
        return f"{package} {found[1]}" if found else package


def subject_observers() -> list[Observer]:
    """Return the observers of this machine that need no knowledge of its services."""
    return [
        ListingObserver(subjects.MOUNTS, _read_mounts),
        ListingObserver(subjects.FIREWALL, firewall_lines, firewall_version),
        FileObserver(subjects.NAME_RESOLUTION, subjects.RESOLVER_FILES),
        FileObserver(subjects.SCHEDULED_JOBS, subjects.JOB_FILES),
        LanguagePackageObserver(),
    ]


def _read_mounts() -> list[str] | None:
    # The unit of this process may give it mounts of its own.
    table = proc_text(1, "mountinfo")
    return mount_lines(table) if 0 < len(table) < proc.MAX_FILE_BYTES else None


def _part(
    kind: ChangeKind, name: str, lines: Iterable[str], status: os.stat_result | None = None
) -> Part:
    return Part(
        service=subjects.HOST,
        kind=kind,
        name=name,
        content="".join(f"{it}\n" for it in lines).encode(errors="replace"),
        changed_ms=status.st_ctime_ns // 1_000_000 if status else 0,
    )


def _matches(path: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(path, it) for it in patterns)


def _removed(
    known: Iterable[PartKey], kind: ChangeKind, patterns: Sequence[str], search: FileSearch
) -> tuple[PartKey, ...]:
    """Return the known parts of a subject that no longer exist. An unreadable one may still exist."""
    own = (it for it in known if it[:2] == (subjects.HOST, kind) and _matches(it[2], patterns))
    missing = tuple(it for it in own if search.status(it[2]) is None)
    return missing if search.is_complete else ()
