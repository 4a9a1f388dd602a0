"""Measurement of monitoring overhead: the services' CPU use with the swarm running and paused."""

import asyncio
import os
import signal
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.core.paths import DataPaths
from engine.observe.host.procfs import read_process_stat, ticks_per_second
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.sources import read_service_state
from lab.harness import shell
from lab.soak.observed_instance import pids_of

INTERVAL_S = 30.0
PAIRS = 4
"""Pairs of intervals with and without the swarm. They alternate so that both see similar traffic."""
SETTLES_S = 5.0
"""Unmeasured settling time after each pause or resume."""
MINUTES = round(2 * PAIRS * (INTERVAL_S + SETTLES_S) / 60)


class MonitoringOverhead(msgspec.Struct, frozen=True):
    """CPU use of the monitored services, as a fraction of one core."""

    watched: float
    alone: float
    """CPU use while the swarm was paused."""

    @property
    def in_words(self) -> str:
        """A one-line summary for display."""
        times = f", {self.watched / self.alone:.2f} times as much" if self.alone else ""
        return (
            f"monitoring costs the services {100 * (self.watched - self.alone):.1f} % of "
            f"one core: they use {100 * self.watched:.1f} % with it and "
            f"{100 * self.alone:.1f} % without{times}"
        )


async def measure(paths: DataPaths, bindings: Mapping[str, LocalBinding]) -> MonitoringOverhead:
    """Pause and resume the swarm's processes repeatedly and measure the monitored services' CPU use.

    Raises:
        CommandError: No process of a monitored service was found on this machine.
    """
    used = {True: 0.0, False: 0.0}
    for _ in range(PAIRS):
        used[True] += await _measure_interval(bindings)
        async with stopped(paths):
            used[False] += await _measure_interval(bindings)
    span_s = PAIRS * INTERVAL_S
    return MonitoringOverhead(used[True] / span_s, used[False] / span_s)


async def _measure_interval(bindings: Mapping[str, LocalBinding]) -> float:
    await asyncio.sleep(SETTLES_S)
    pids = await _services(bindings)
    before, began_s = _cpu_seconds(pids), time.monotonic()
    await asyncio.sleep(INTERVAL_S)
    used = _cpu_seconds(pids) - before
    return max(0.0, used) * INTERVAL_S / (time.monotonic() - began_s)


async def _services(bindings: Mapping[str, LocalBinding]) -> list[int]:
    """Return the main PID of each service that runs on this machine."""
    found = []
    for binding in bindings.values():
        with suppress(StateUnavailableError):
            found.append((await read_service_state(binding)).pid)
    if not any(found):
        raise CommandError("no process of a monitored service was found on this machine")
    return [pid for pid in found if pid]


@asynccontextmanager
async def stopped(paths: DataPaths) -> AsyncGenerator[None]:
    """Pause all swarm processes during the block. They resume even if this process dies."""
    # Pause the engine first and resume it last, or it would replace the paused agents.
    pids = with_children(pids_of(paths))
    again = list(reversed(pids))
    async with shell.run_if_killed(f"kill -CONT {' '.join(map(str, again))}", paths.root):
        try:
            _send(pids, signal.SIGSTOP)
            yield
        finally:
            _send(again, signal.SIGCONT)


def _send(pids: Sequence[int], number: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def with_children(pids: Sequence[int]) -> list[int]:
    """Return ``pids`` and all their descendants, parents first."""
    found = list(dict.fromkeys(pids))
    for pid in found:
        with suppress(OSError):
            for task in Path(f"/proc/{pid}/task").iterdir():
                begun = map(int, (task / "children").read_text().split())
                found += [it for it in begun if it not in found]
    return found


def _cpu_seconds(pids: Sequence[int]) -> float:
    """Return the CPU seconds used by ``pids`` and their descendants, including exited ones."""
    stats = filter(None, map(read_process_stat, with_children(pids)))
    return sum(it.cpu_ticks + it.children_cpu_ticks for it in stats) / ticks_per_second()
