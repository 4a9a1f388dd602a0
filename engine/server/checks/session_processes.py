"""Remembers which processes run in somebody's terminal, where Ctrl-C is their usual end."""

from collections.abc import Collection
from pathlib import Path

from engine.observe.checks.stored_value import StoredValue
from engine.observe.host.processes import proc_link
from engine.observe.platforms.observed_state import ObservedState

TERMINALS = ("/dev/pts/", "/dev/tty")


class SessionProcesses:
    """The services whose last process wrote to a terminal. They stay known across a restart."""

    def __init__(self, state_dir: Path) -> None:
        self._file = StoredValue(state_dir, "sessions.json", set[str])
        self._names = self._file.load()
        self._candidates: Collection[str] = ()
        self._pids: dict[str, int] = {}

    def follow(self, candidates: Collection[str]) -> None:
        """Consider only these services from now on."""
        self._candidates = candidates
        self._names.intersection_update(candidates)

    def has_ended(self, service: str, seen: ObservedState) -> bool:
        """Note where a running process writes, and check whether one in a terminal has ended."""
        if not seen.alive:
            return service in self._names
        is_new = service in self._candidates and self._pids.get(service) != seen.pid
        if is_new and seen.pid and (output := proc_link(seen.pid, "fd/1")):
            self._pids[service] = seen.pid
            self._names.discard(service)
            if output.startswith(TERMINALS):
                self._names.add(service)
            self._file.save(self._names, frozenset(self._names), 0)
        return False
