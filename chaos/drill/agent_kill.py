"""Kills agents during a drill and measures how the swarm recovers.

The drill's seed selects the agents. Recovery is observed as a UI client would see it, from the
status that the agents report.
"""

import asyncio
import os
import random
import signal
from collections.abc import Mapping, Sequence

import msgspec

from chaos.drill.observation import EngineStateFollower
from engine.core.paths import DataPaths
from engine.core.process.supervisor import ProcessState, read_states
from engine.stream.state import AgentRow, Health

KILL_PRIMARY = "kill-primary"
KILL_SHARE = "kill-30-percent"
SHARE_PERCENT = 30
KILL_SHARE_SWARM_SIZE = 15
"""Three agents of each role. 30 % of 15 is four, the most failures that consensus tolerates."""
RECOVERY_TIMEOUT_S = 45.0
POLL_S = 0.05


class AgentFaultResult(msgspec.Struct):
    """The agents hit by a fault and their recovery times, in seconds since the fault."""

    restarts: Mapping[str, int]
    """Restart count of each affected agent before the fault. The primary comes first."""
    at_ns: int
    view: int
    """The consensus view at the time of the fault."""
    noticed_s: float | None = None
    """Time until f+1 agents moved to a later view, which replaces the primary.

    None if the primary recovered before any agent timed out on it.
    """
    back_s: float | None = None
    """Time until every affected agent was healthy again, as a new process in the current view."""

    @property
    def victims(self) -> tuple[str, ...]:
        """The names of the affected agents."""
        return tuple(self.restarts)


class TargetAgentUnavailable(RuntimeError):
    """An agent fault cannot be injected because its target is down. The message names the agent."""


def choose_victims(kind: str, agents: Sequence[str], primary: str, seed: int) -> tuple[str, ...]:
    """Return the agents to kill for the given fault: the primary, then any others drawn at random."""
    others = [agent for agent in agents if agent != primary]
    count = len(agents) * SHARE_PERCENT // 100 if kind == KILL_SHARE else 1
    drawn = random.Random(seed).sample(others, max(0, count - 1))
    return (primary, *sorted(drawn))


class AgentKiller:
    """Kills a set of agents once and tracks their recovery."""

    def __init__(self, paths: DataPaths, screen: EngineStateFollower) -> None:
        """Store the source of the agents' status, which the caller keeps up to date."""
        self._paths = paths
        self._screen = screen

    def strike(self, kind: str, seed: int) -> AgentFaultResult:
        """Select the agents that the given fault targets, and kill them all at the same time.

        Raises:
            TargetAgentUnavailable: One of them is already down.
        """
        swarm = self._screen.state.swarm
        if swarm is None:
            raise TargetAgentUnavailable(
                "the state of the agents is unavailable, so none can be killed"
            )
        states = read_states(self._paths.processes)
        agents = self._screen.state.agents
        chosen = choose_victims(kind, sorted(agents), swarm.primary, seed)
        restarts = {name: agents[name].restarts for name in chosen}
        pids = [_pid(states, name) for name in chosen]
        at_ns = int(asyncio.get_running_loop().time() * 1e9)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        return AgentFaultResult(restarts, at_ns, swarm.view)

    async def follow(self, harmed: AgentFaultResult) -> None:
        """Wait until the killed agents have recovered, or until a timeout.

        Record in the fault's result object how long it took to elect a new primary and to recover.
        """
        loop = asyncio.get_running_loop()
        while (passed_s := loop.time() - harmed.at_ns / 1e9) < RECOVERY_TIMEOUT_S:
            state = self._screen.state
            view = state.swarm.view if state.swarm is not None else harmed.view
            if harmed.noticed_s is None and view > harmed.view:
                harmed.noticed_s = round(passed_s, 3)
            if all(
                victim in state.agents and has_recovered(state.agents[victim], restarts, view)
                for victim, restarts in harmed.restarts.items()
            ):
                harmed.back_s = round(passed_s, 3)
                return
            await asyncio.sleep(POLL_S)


def has_recovered(row: AgentRow, restarts: int, view: int) -> bool:
    """Check whether an agent is healthy again after a fault.

    The agent must also have restarted more than ``restarts`` times and have reached the consensus
    view number ``view``.
    """
    return row.restarts > restarts and row.health is Health.OK and row.view >= view


def _pid(states: Mapping[str, ProcessState], name: str) -> int:
    state = states.get(name)
    if state is None or not state.pid:
        raise TargetAgentUnavailable(f"{name} went down before it could be killed")
    return state.pid
