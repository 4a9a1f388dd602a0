"""Disrupts running agents with a network partition, CPU starvation or memory starvation.

Unlike a kill, a disruption is temporary. When it ends, the agents have to catch up.
"""

import asyncio
import json
import os
import random
import resource
import signal
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from chaos.drill.agent_kill import (
    RECOVERY_TIMEOUT_S,
    AgentFaultResult,
    TargetAgentUnavailable,
    has_recovered,
)
from chaos.drill.observation import EngineStateFollower
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.process.supervisor import read_states

CUT_OFF_PRIMARY = "cut-off-primary"
SPLIT = "split"
STARVE_PRIMARY = "starve-primary"
NO_MEMORY_PRIMARY = "no-memory-primary"
DISRUPTIONS = (CUT_OFF_PRIMARY, SPLIT, STARVE_PRIMARY, NO_MEMORY_PRIMARY)
DISRUPTION_S = 12.0
THROTTLE_PERIOD_S = 1.0
THROTTLED_CPU_SHARE = 0.05
"""Fraction of the time in which a CPU-starved agent may run."""
MIN_MEMORY_BYTES = 1 << 20
"""An address-space limit below any process's size, so that every new allocation fails."""
POLL_S = 0.05


def partitioned_bus_config(configuration: str, groups: Iterable[Collection[str]]) -> str:
    """Return a bus configuration that blocks messages between the agent ``groups``. No I/O."""
    settings = json.loads(configuration)
    agents = {agent for group in groups for agent in group}
    for user in settings["authorization"]["users"]:
        own = next((group for group in groups if user["user"] in group), None)
        if own is not None:
            unheard = sorted(agents - set(own))
            denied = [subject for it in unheard for subject in (f"*.{it}", f"pbft.{it}.*")]
            user["permissions"]["subscribe"]["deny"] = denied
    return json.dumps(settings, indent=1)


def partition_groups(
    kind: str, agents: Sequence[str], primary: str, seed: int
) -> tuple[list[str], ...]:
    """Split the agents into the two sides of a network partition, the primary agent's side first.

    The fault ``cut-off-primary`` isolates the primary. Any other splits the agents roughly in half,
    so that neither side has a quorum.
    """
    others = [agent for agent in agents if agent != primary]
    count = 0 if kind == CUT_OFF_PRIMARY else len(agents) // 2 - 1
    with_primary = [primary, *random.Random(seed).sample(others, max(0, count))]
    return with_primary, [agent for agent in agents if agent not in with_primary]


class AgentDisruptor:
    """Partitions the agents' network or starves one of CPU or memory, then tracks their recovery."""

    def __init__(self, paths: DataPaths, screen: EngineStateFollower) -> None:
        """Store the source of the agents' status, which the caller keeps up to date."""
        self._paths = paths
        self._screen = screen
        self._groups: tuple[list[str], ...] = ()
        self._kind = ""
        self._victim = 0
        """ID of the process that is starved of CPU or memory."""

    def strike(self, kind: str, seed: int) -> AgentFaultResult:
        """Select the agents to disrupt, without disrupting them yet. The ``follow`` method does that.

        Raises:
            TargetAgentUnavailable: The swarm's state is unavailable, or the primary is down.
        """
        swarm, agents = self._screen.state.swarm, self._screen.state.agents
        if swarm is None or swarm.primary not in agents:
            raise TargetAgentUnavailable(
                "the state of the agents is unavailable, so none can be disrupted"
            )
        victims = [swarm.primary]
        self._kind = kind
        if kind in (STARVE_PRIMARY, NO_MEMORY_PRIMARY):
            self._victim = self._pid(swarm.primary)
        else:
            self._groups = partition_groups(kind, sorted(agents), swarm.primary, seed)
            victims = self._groups[0]
        at_ns = int(asyncio.get_running_loop().time() * 1e9)
        return AgentFaultResult(
            {name: agents[name].restarts for name in victims}, at_ns, swarm.view
        )

    async def follow(self, harmed: AgentFaultResult) -> None:
        """Disrupt the selected agents for ``DISRUPTION_S`` seconds, then wait for them to recover.

        The recovery times are stored in the fault's result object.
        """
        if self._kind == STARVE_PRIMARY:
            await _throttle_cpu(self._victim)
        elif self._kind == NO_MEMORY_PRIMARY:
            await deny_memory(self._victim, DISRUPTION_S)
        else:
            await self._part()
        loop = asyncio.get_running_loop()
        while (passed_s := loop.time() - harmed.at_ns / 1e9) < DISRUPTION_S + RECOVERY_TIMEOUT_S:
            state = self._screen.state
            view = state.swarm.view if state.swarm is not None else harmed.view
            if harmed.noticed_s is None and view > harmed.view:
                harmed.noticed_s = round(passed_s, 3)
            if all(
                name in state.agents and has_recovered(state.agents[name], -1, view)
                for name in harmed.victims
            ):
                harmed.back_s = round(passed_s, 3)
                return
            await asyncio.sleep(POLL_S)

    async def _part(self) -> None:
        """Partition the agents' network for ``DISRUPTION_S`` seconds by reconfiguring the message bus."""
        path = self._paths.bus / "nats.conf"
        whole = path.read_text()
        try:
            self._restart_bus(path, partitioned_bus_config(whole, self._groups))
            await asyncio.sleep(DISRUPTION_S)
        finally:
            self._restart_bus(path, whole)

    def _restart_bus(self, path: Path, configuration: str) -> None:
        replace_file(path, configuration, mode=PRIVATE)
        # The supervisor restarts the bus almost at once, and all clients reconnect.
        with suppress(ProcessLookupError, TargetAgentUnavailable):
            os.kill(self._pid("nats"), signal.SIGKILL)

    def _pid(self, name: str) -> int:
        state = read_states(self._paths.processes).get(name)
        if state is None or not state.pid:
            raise TargetAgentUnavailable(f"{name} went down before it could be disrupted")
        return state.pid


async def _throttle_cpu(pid: int) -> None:
    """Limit a process to a small share of CPU time by stopping and resuming it."""
    try:
        for _ in range(int(DISRUPTION_S / THROTTLE_PERIOD_S)):
            os.kill(pid, signal.SIGSTOP)
            await asyncio.sleep(THROTTLE_PERIOD_S * (1 - THROTTLED_CPU_SHARE))
            os.kill(pid, signal.SIGCONT)
            await asyncio.sleep(THROTTLE_PERIOD_S * THROTTLED_CPU_SHARE)
    except ProcessLookupError:
        return  # The process was replaced, which ends the fault.
    finally:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


async def deny_memory(pid: int, for_s: float) -> None:
    """Make the kernel reject all new memory allocations of a process for ``for_s`` seconds."""
    with suppress(ProcessLookupError):
        before = resource.prlimit(
            pid, resource.RLIMIT_AS, (MIN_MEMORY_BYTES, resource.RLIM_INFINITY)
        )
        try:
            await asyncio.sleep(for_s)
        finally:
            resource.prlimit(pid, resource.RLIMIT_AS, before)
