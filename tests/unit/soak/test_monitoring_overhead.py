"""Monitoring overhead is measured by suspending the swarm, which must resume afterwards."""

import asyncio
import os
import signal
from pathlib import Path

from engine.core.paths import DataPaths
from engine.core.process.supervisor import ProcessState, write_states
from lab.soak.monitoring_overhead import MonitoringOverhead, stopped, with_children
from tests.until import until


def state_of(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


def test_the_overhead_is_reported_as_an_absolute_value_and_a_ratio() -> None:
    text = MonitoringOverhead(watched=0.08, alone=0.064).in_words

    assert "1.6 % of one core" in text
    assert "1.25 times as much" in text


async def test_the_swarm_and_all_its_children_are_suspended_and_resumed(tmp_path: Path) -> None:
    process = await asyncio.create_subprocess_exec("sh", "-c", "sleep 60 & wait")
    paths = DataPaths(tmp_path)
    paths.processes.parent.mkdir(parents=True, exist_ok=True)
    write_states([ProcessState("agent", process.pid, 0)], paths.processes)
    await until(lambda: len(with_children([process.pid])) == 2)
    pids = with_children([process.pid])

    async with stopped(paths):
        await until(lambda: all(state_of(pid) == "T" for pid in pids))

    await until(lambda: all(state_of(pid) == "S" for pid in pids))
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    await process.wait()
