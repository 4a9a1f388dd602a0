"""A cheap summary of the host that changes when a service may have come, gone or moved."""

from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.host import files
from engine.observe.host.identity import own_pid
from engine.observe.host.procfs import PROC, read_listening_ports, read_process_stat

MAX_PROCESSES = 65_536
DEFINITION_DIRECTORIES = ExtensionPoint[tuple[str, ...]]("definition_directories")
"""The directories whose time of change shows that an orchestrator's definitions have changed."""


class Fingerprint(NamedTuple):
    """The main processes, the listening TCP ports and the age of the unit files."""

    leaders: frozenset[int] = frozenset()
    ports: frozenset[int] = frozenset()
    units_ns: int = 0


class FingerprintReader:
    """Reads fingerprints without starting a program. Each process is inspected at most once."""

    def __init__(self, proc: Path = PROC) -> None:
        self._proc = proc
        self._is_leader: dict[int, bool | None] = {}
        """None for a process that only one reading has seen."""

    def read(self) -> Fingerprint:
        """Return the current fingerprint."""
        pids = (int(it) for it in files.names(self._proc, MAX_PROCESSES) if it.isdigit())
        self._is_leader = {it: self._classify(it) if it in self._is_leader else None for it in pids}
        units_ns = 0
        for directory in chain(*DEFINITION_DIRECTORIES.all.values()):
            with suppress(OSError):
                units_ns += files.status(directory).st_mtime_ns
        leaders = frozenset(pid for pid, leads in self._is_leader.items() if leads)
        return Fingerprint(leaders, read_listening_ports("self", self._proc), units_ns)

    def _classify(self, pid: int) -> bool:
        """Check whether a process leads a group, as a service does, and is not its parent's worker."""
        if (known := self._is_leader[pid]) is not None:
            return known
        stat = read_process_stat(pid, self._proc)
        if stat is None or stat.process_group != pid or stat.parent_pid == own_pid():
            return False
        parent = read_process_stat(stat.parent_pid, self._proc)
        return parent is None or parent.name != stat.name
