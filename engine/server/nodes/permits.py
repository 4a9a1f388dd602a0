"""Decides what a node may do while it is cut off from the swarm. No I/O.

It may do nothing unless the fleet has a permit that names the service, the fix, a rate limit and an
expiry. No agent is reachable, so the node checks the permit itself.
"""

from collections.abc import Collection, Mapping, Sequence

from engine.core.lifecycle import CLEAN_EXIT, ProcessLifecycleState
from engine.core.types import ActedWhilePartitioned, AgentId, RestartService
from engine.observe.fleet.manifest import FleetStatus, Manifest, Permit, ServiceStatus

PARTITION_AFTER_MS = 15_000
"""Time without enough agents after which a node is cut off. A bus server restart takes a tenth of this."""
DEAD_AFTER_MS = 5_000
"""Time that a service must be dead before it is restarted, since its orchestrator may be restarting it."""


class AgentContacts:
    """The time of the last message from each agent, used to detect a network partition."""

    def __init__(self, agents: Collection[AgentId], enough: int, now_ms: int) -> None:
        """Track contact with ``agents``. The node counts as connected while the given number of them respond.

        Callers pass either a quorum or one more than the number of faulty agents tolerated.
        """
        self._last_seen_ms = dict.fromkeys(agents, now_ms)
        self._enough = enough

    def record_contact(self, agent: AgentId, now_ms: int) -> None:
        """Record the time of the latest message from ``agent``, to detect a network partition."""
        if agent in self._last_seen_ms:
            self._last_seen_ms[agent] = now_ms

    @property
    def enough_ms(self) -> int:
        """The most recent time at which the required number of agents had all been heard from."""
        return sorted(self._last_seen_ms.values(), reverse=True)[self._enough - 1]

    def is_cut_off(self, now_ms: int) -> bool:
        """Check whether too few agents have been in contact for longer than ``PARTITION_AFTER_MS``."""
        return now_ms - self.enough_ms > PARTITION_AFTER_MS


def permitted_restarts(
    now_ms: int,
    fleet: Manifest,
    node: str,
    status: FleetStatus,
    gone: Mapping[str, int],
    done: Sequence[ActedWhilePartitioned],
) -> list[RestartService]:
    """Return the restarts that are needed and permitted on a node while it is cut off from the swarm.

    The inputs include the time since which each service has had no process (``gone``), and the
    earlier actions under permits (``done``).
    """
    permits = {it.service: it for it in fleet.permit if it.repair == "restart-service"}
    found = []
    for it in status.services:
        permit, spec = permits.get(it.name), fleet.spec(it.name)
        if permit is None or spec is None or spec.node != node or it.process_instance is None:
            continue
        is_gone = now_ms - gone.get(it.name, now_ms) >= DEAD_AFTER_MS
        if is_gone and _needs_restart(it) and _has_uses_left(permit, now_ms, done):
            found.append(RestartService(it.name, it.process_instance))
    return found


def _needs_restart(status: ServiceStatus) -> bool:
    """Check whether a service exited unexpectedly and its orchestrator will not restart it."""
    life = status.life
    if life is None:
        return not status.alive and status.exit != CLEAN_EXIT
    return life.state is ProcessLifecycleState.DEAD and not life.again and not life.hold


def _has_uses_left(permit: Permit, now_ms: int, done: Sequence[ActedWhilePartitioned]) -> bool:
    since_ms = now_ms - permit.within_ms
    times = sum(
        (it.service, it.repair) == (permit.service, permit.repair) and it.at_ms > since_ms
        for it in done
    )
    return now_ms < permit.until_ms and times < permit.times
