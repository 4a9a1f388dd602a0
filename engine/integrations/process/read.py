"""Finds the processes of services that no manager owns, also after somebody has restarted them."""

import asyncio
from collections.abc import Mapping, Sequence

from engine.core.procfs.stat import ProcessStat
from engine.integrations.process.binding import UnmanagedProcess
from engine.integrations.process.identity import identity_of, program_of
from engine.integrations.systemd.cgroups import main_processes
from engine.observe.changes.read.host.processes import read_process, started_ms
from engine.observe.host import clock
from engine.observe.host.identity import own_uid
from engine.observe.host.processes import all_pids, proc_link, socket_inodes
from engine.observe.host.procfs import read_process_stat
from engine.observe.platforms.accounts import user_name
from engine.observe.platforms.host_sockets import HostSockets
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

MAX_PROCESSES = 65_536
SEARCH_INTERVAL_S = 30.0
"""How often further instances of a running service are looked for."""


def source(_binding: UnmanagedProcess) -> tuple[ProcessReader, Sequence[str]]:
    """Return the reader and an empty watch command, so the processes are polled every second."""
    return ProcessReader(), ()


class ProcessReader:
    """Checks the known processes of each service, and searches for new ones if they are gone."""

    def __init__(self) -> None:
        self._known: dict[str, list[ProcessStat]] = {}
        self._search_due_s = 0.0

    async def poll(
        self, bindings: Mapping[str, UnmanagedProcess]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``."""
        for name in bindings:
            self._known[name] = list(filter(_is_running, self._known.get(name, ())))
        if is_due := clock.monotonic_s() >= self._search_due_s:
            self._search_due_s = clock.monotonic_s() + SEARCH_INTERVAL_S
        if wanted := {name: it for name, it in bindings.items() if is_due or not self._known[name]}:
            found = await asyncio.to_thread(_search, wanted)
            # A process still counts after it has changed its title or its directory.
            self._known |= {name: it for name, it in found.items() if it}
        return {name: _state(it, self._known[name]) for name, it in bindings.items()}


def _is_running(known: ProcessStat) -> bool:
    now = read_process_stat(known.pid)
    return now is not None and now.start_ticks == known.start_ticks and not now.has_exited


def _search(bindings: Mapping[str, UnmanagedProcess]) -> dict[str, list[ProcessStat]]:
    sockets, by_program = HostSockets(), dict[str, list[int]]()
    for pid in all_pids(MAX_PROCESSES):
        by_program.setdefault(program_of(proc_link(pid, "exe")), []).append(pid)
    return {
        name: main_processes(
            [
                pid
                for pid in by_program.get(program_of(it.program), ())
                if _matches(it, pid, sockets)
            ]
        )
        for name, it in bindings.items()
    }


def _matches(binding: UnmanagedProcess, pid: int, sockets: HostSockets) -> bool:
    if binding.port and binding.port not in map(sockets.ports.get, socket_inodes(pid)):
        return False
    if binding.socket and binding.socket not in map(sockets.unix_listeners.get, socket_inodes(pid)):
        return False
    if (process := read_process(pid)) is None:
        return False
    found = identity_of(process)
    return (
        binding.user in ("", found.user)
        and binding.script in ("", found.script)
        and binding.directory in ("", found.directory)
    )


def _state(
    binding: UnmanagedProcess, mains: Sequence[ProcessStat]
) -> ObservedState | StateUnavailableError:
    if mains:
        pids = tuple(it.pid for it in mains)
        run = f"{pids[0]} {mains[0].start_ticks}"
        return ObservedState(True, run, pids[0], started_ms(pids[0]), processes=pids)
    if own_uid() and binding.user not in ("", user_name(own_uid())):
        return StateUnavailableError(f"only root can inspect the processes of {binding.user}")
    return ObservedState(False, exit="the process is gone")
