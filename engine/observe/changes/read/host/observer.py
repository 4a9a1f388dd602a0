"""The observer of the releases, units, variables, configuration files and certificates of services."""

from collections.abc import Collection, Mapping, Sequence

from engine.observe.changes.host.launch import HostService
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.read.files import FileReader
from engine.observe.changes.read.host.code import CodeReader
from engine.observe.changes.read.host.configuration import MAX_FILES
from engine.observe.changes.read.host.scan import PartKey, ServiceMemory, ServiceScan
from engine.observe.changes.read.host.sqlite_schemas import SqliteSchemas
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.store.program_copies import ProgramCopies
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.host.users import User

RESCAN_MS = 300_000
"""A service is scanned at least this often, because it may have opened further files."""


class HostObserver(Observer):
    """Reads the services under systemd or supervisord, and plain processes.

    While nothing changes, a reading takes one ``stat`` call for each watched path.
    """

    name = "files of services"
    interval_s = 3.0

    def __init__(
        self,
        services: Mapping[str, HostService],
        unit_directories: Sequence[str] | None = None,
        copies: ProgramCopies | None = None,
    ) -> None:
        """Without ``copies``, a replaced executable is recorded but cannot be restored."""
        self._copies = copies
        self._services = services
        self._unit_directories = unit_directories
        self._reader = FileReader()
        self._code = CodeReader()
        self._databases = {it: SqliteSchemas() for it in services}
        self._memories = {it: ServiceMemory() for it in services}
        self._scans: dict[str, ServiceScan] = {}
        self._inputs: dict[str, tuple[object, int]] = {}
        """What each scan depends on besides files, and the scan's time."""

    def resume(self, read_ms: int, services: Collection[str]) -> None:
        for name in self._memories.keys() & services:
            self._memories[name].scanned_ms = read_ms

    def read(self, context: CheckContext, known: Mapping[PartKey, Part]) -> PartsReading:
        targets = [it for it in context.services if it.name in self._services]
        for target in targets:
            self._refresh(target, context, known)
        # The document roots of php-fpm are known only after the web servers have been read.
        for target in filter(self._is_php, targets):
            self._refresh(target, context, known)
        parts: list[Part] = []
        removed: list[PartKey] = []
        unreadable: list[str] = []
        remedies: dict[str, str] = {}
        for scan in (self._scans[it.name] for it in targets):
            own = list(scan.parts())
            parts += own + self._code.parts(scan, own, known, context)
            if self._services[scan.name].discover:
                parts += self._databases[scan.name].parts(scan, known)
            removed += [it for it in scan.removed if it in known]
            if denied := sorted(scan.paths.denied):
                others = f" and {len(denied) - 1} other files" if denied[1:] else ""
                unreadable.append(
                    f"Changes to {denied[0]}{others} of {scan.name} are not seen without read access."
                )
            if scan.search.is_truncated:
                unreadable.append(f"{scan.name} has too many configuration files.")
                remedies[unreadable[-1]] = f"At most {MAX_FILES} are watched."
        return PartsReading(
            parts=tuple(parts),
            removed=tuple(removed),
            unreadable=tuple(unreadable),
            remedies=remedies,
        )

    def directories_of(self, service: str) -> list[str]:
        """Return the directories that a service serves or runs code from, as of its last scan."""
        scan = self._scans.get(service)
        return [*scan.search.document_roots, *scan.code_directories] if scan else []

    def _refresh(
        self, target: ServiceTarget, context: CheckContext, known: Mapping[PartKey, Part]
    ) -> None:
        name, roots = target.name, self._php_roots(target, context)
        scan, inputs = self._scans.get(name), (target.pids, roots)
        if scan and scan.is_settled and self._inputs[name][0] == inputs:
            is_recent = 0 <= context.now_ms - self._inputs[name][1] < RESCAN_MS
            if is_recent and not scan.paths.has_changed():
                return
        paths = WatchedPaths(self._reader)
        service, memory = self._services[name], self._memories[name]
        scan = ServiceScan(name, service, target.pids, memory, known, paths, self._copies)
        choosers = {root: user for root, user in roots.items() if user}
        scan.run(self._unit_directories, list(roots), choosers)
        self._scans[name], self._inputs[name] = scan, (inputs, context.now_ms)

    def _is_php(self, target: ServiceTarget) -> bool:
        scan = self._scans.get(target.name)
        return bool(scan and scan.server and scan.server.name == "php-fpm")

    def _php_roots(self, target: ServiceTarget, context: CheckContext) -> dict[str, User | None]:
        """Return the document roots of the web servers that pass requests to a php-fpm service.

        Each has the user who chose it, or None for root.
        """
        if not self._is_php(target):
            return {}
        pools = {it.name for it in context.services if self._is_php(it)}
        roots: dict[str, User | None] = {}
        for web in context.services:
            scan = self._scans.get(web.name)
            is_caller = target.name in web.calls or pools.isdisjoint(web.calls)
            if scan and scan.search.passes_to_php and is_caller:
                for root in scan.search.document_roots:
                    chooser = scan.search.root_choosers.get(root)
                    roots[root] = chooser and roots.get(root, chooser)
        return roots
