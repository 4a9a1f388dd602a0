"""The state of a service's replicas, and the rule for acting on one of them. No I/O.

The agents and the actuator apply the same rule, each to its own readings.
"""

from collections.abc import Iterable, Sequence
from enum import StrEnum

import msgspec

from engine.core.types import Finding, ObjectRef

MAX_REPLICAS = 32
"""A service with more replicas reports none, and is restarted only as a whole."""
UPSTREAM_CHECK = "traffic.upstream_errors"
MIN_AGE_MS = 60_000
"""Failed requests are not held against a younger replica: its predecessor may have had its address."""


class ReplicaHealth(StrEnum):
    """What the orchestrator knows about one replica."""

    HEALTHY = "healthy"
    FAILING = "failing"
    """The replica is halted, has crashed, or fails a health check that it has passed before."""
    UNCERTAIN = "uncertain"
    """The replica is starting, has just failed a health check, or was never seen to pass one."""
    STOPPED = "stopped"
    """Somebody stopped or paused the replica, or it has finished."""
    DRAINED = "drained"
    """Incident Commander has taken the replica out of rotation."""


class ReplicaStatus(msgspec.Struct, frozen=True):
    """One replica of a service whose orchestrator does not replace failing replicas."""

    name: str
    started_ms: int
    health: ReplicaHealth
    addresses: tuple[str, ...] = ()
    """The replica's IP addresses, by which a proxy's access log refers to it."""

    @property
    def ref(self) -> ObjectRef:
        """The reference by which an action names this start of the replica."""
        return ObjectRef("container", self.name, started_ms=self.started_ms)


def failing_replicas(
    replicas: Sequence[ReplicaStatus], findings: Iterable[Finding], now_ms: int
) -> list[ReplicaStatus]:
    """Return the replicas that fail, by the orchestrator or by the service's critical ``findings``."""
    upstreams = {it.object.name.rpartition(":")[0] for it in findings if it.check == UPSTREAM_CHECK}
    return [
        it
        for it in replicas
        if it.health is ReplicaHealth.FAILING
        or (not upstreams.isdisjoint(it.addresses) and now_ms - it.started_ms >= MIN_AGE_MS)
    ]


def replica_objection(
    target: ObjectRef,
    replicas: Sequence[ReplicaStatus],
    failing: Sequence[ReplicaStatus],
    *,
    drains: bool,
) -> str:
    """Return why ``target`` must not be restarted, or drained if ``drains``, or an empty string."""
    if all(it.ref != target for it in replicas):
        return "the replica has been restarted or removed since the plan was made"
    if all(it.ref != target for it in failing):
        return "the replica does not fail"
    if drains and any(it.health is ReplicaHealth.DRAINED for it in replicas):
        return "another replica is already out of rotation"
    idle = (ReplicaHealth.STOPPED, ReplicaHealth.DRAINED)
    others = [it for it in replicas if it.ref != target and it.health not in idle]
    if not others:
        return "no other replica would serve"
    if any(it in failing or it.health is not ReplicaHealth.HEALTHY for it in others):
        return "another replica is not healthy either"
    return ""
