"""What a place may do while it is cut off: nothing, unless the ordered fleet names service, repair, how often and until when.

No agent has a say in it, as none is heard: the hands themselves check the permission (pure).
"""

from collections.abc import Collection, Mapping, Sequence

from engine.cluster.fleet_manifest import FleetStatus, Manifest, Permit, ServiceStatus
from engine.life import CLEAN, State
from engine.vocabulary import ActedAlone, AgentId, RestartService

__all__ = ["CUT_MS", "Heard", "due"]

CUT_MS = 15_000
"""So long nobody was heard who could decide: a server of the bus that starts anew takes a tenth of it."""
GONE_MS = 5_000
"""So long a service has to be gone, as everywhere: its orchestrator may be at work on it."""


class Heard:
    """When each agent was heard last: whoever hears too few to decide anything is cut off."""

    def __init__(self, agents: Collection[AgentId], enough: int, now_ms: int) -> None:
        """``enough`` agents have to be heard: to include an honest one, or to decide."""
        self._heard = dict.fromkeys(agents, now_ms)
        self._enough = enough

    def hear(self, agent: AgentId, now_ms: int) -> None:
        """An agent has said something."""
        if agent in self._heard:
            self._heard[agent] = now_ms

    @property
    def enough_ms(self) -> int:
        """Since when too few were heard."""
        return sorted(self._heard.values(), reverse=True)[self._enough - 1]

    def is_cut_off(self, now_ms: int) -> bool:
        """Whether too few were heard for ``CUT_MS``."""
        return now_ms - self.enough_ms > CUT_MS


def due(
    now_ms: int,
    fleet: Manifest,
    place: str,
    status: FleetStatus,
    gone: Mapping[str, int],
    done: Sequence[ActedAlone],
) -> list[RestartService]:
    """What is permitted and needed at ``place`` while it is cut off (pure).

    ``gone`` says since when each service has no process, and ``done`` what was done alone before.
    """
    permits = {it.service: it for it in fleet.permit if it.repair == "restart-service"}
    found = []
    for it in status.services:
        permit, spec = permits.get(it.name), fleet.spec(it.name)
        if permit is None or spec is None or spec.place != place or it.generation is None:
            continue
        is_gone = now_ms - gone.get(it.name, now_ms) >= GONE_MS
        if is_gone and _is_missed(it) and _is_left(permit, now_ms, done):
            found.append(RestartService(it.name, it.generation))
    return found


def _is_missed(status: ServiceStatus) -> bool:
    """Whether a service ended that was to stay, and whose orchestrator leaves it so."""
    life = status.life
    if life is None:
        return not status.alive and status.exit != CLEAN
    return life.state is State.DEAD and not life.again and not life.hold


def _is_left(permit: Permit, now_ms: int, done: Sequence[ActedAlone]) -> bool:
    since_ms = now_ms - permit.within_ms
    times = sum(
        (it.service, it.repair) == (permit.service, permit.repair) and it.at_ms > since_ms
        for it in done
    )
    return now_ms < permit.until_ms and times < permit.times
