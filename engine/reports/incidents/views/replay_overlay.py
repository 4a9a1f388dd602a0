"""Adds recorded health data to a replay, from the state history or the message trace. No I/O."""

from collections import deque
from collections.abc import Iterable

from msgspec.structs import replace

from engine.consensus.cluster.genesis import Genesis
from engine.core.types import AgentId, LedgerEntry, TraceEvent, Vitals
from engine.reports.incidents.views.probe import SECONDS
from engine.reports.incidents.views.trends import TrendRecorder
from engine.stream.state import ScreenState

_NO_STATE = ScreenState()


class ReplayOverlay:
    """Adds recorded health and traffic to the UI state that a replay derives from the ledger."""

    def __init__(self, genesis: Genesis) -> None:
        """Start with no recorded state."""
        self._agents = [member.id for member in genesis.agents]
        self._seen = _NO_STATE
        self._slo: deque[int] = deque(maxlen=SECONDS)
        self._trends = TrendRecorder()

    def see(self, seen: ScreenState) -> None:
        """Make the given stored snapshot the replay's current source of health and traffic data."""
        if seen.slo is not None:
            self._slo.extend(seen.slo.history)
        self._trends.see(seen)
        self._seen = seen

    def beside(self, replayed: ScreenState, now_ms: int) -> ScreenState:
        """Merge the UI state derived from the ledger with the replay's current stored snapshot.

        The ledger's values take precedence. The snapshot supplies the rest, such as health and traffic.
        """
        seen = self._seen
        if seen is _NO_STATE:
            return replayed
        agents = {
            name: replace(row, vote=known.vote, quarantined=known.quarantined)
            if (known := replayed.agents.get(name)) is not None
            else row
            for name, row in seen.agents.items()
        }
        swarm = seen.swarm
        if swarm is not None and replayed.swarm is not None:
            swarm = replace(swarm, executed=replayed.swarm.executed, frozen=replayed.swarm.frozen)
        return replace(
            replayed,
            at_ms=now_ms,
            swarm=swarm or replayed.swarm,
            slo=seen.slo and replace(seen.slo, history=tuple(self._slo)),
            drill=seen.drill,
            services=seen.services or replayed.services,
            links=seen.links or replayed.links,
            agents=agents or replayed.agents,
            notices=seen.notices,
            warnings=seen.warnings,
            sources=seen.sources,
            nodes=seen.nodes,
            hosts=seen.hosts,
            mutes=seen.mutes,
            trends=self._trends.rows,
        )

    def vitals(self, status: TraceEvent) -> Vitals:
        """Return a healthy status report for the agent that sent a recorded consensus status message."""
        return _healthy_vitals(status.sender, status.view, status.sequence_number)

    def voters(self, entry: LedgerEntry) -> Iterable[Vitals]:
        """Return a "healthy" status report for every agent, to show when a ledger entry is replayed.

        The reports carry the entry's consensus view (leader term). The entry proves that a quorum
        of agents was working in that view.
        """
        return [_healthy_vitals(agent, entry.view, entry.sequence_number) for agent in self._agents]


def _healthy_vitals(agent: AgentId, view: int, executed: int) -> Vitals:
    return Vitals(agent, view, executed, "idle", 0, 0, 0, ready=True)
