"""Detection of failing containers, and of those that Compose created but has not started. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.consensus.cluster.findings import (
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.consensus.cluster.replica_status import MAX_REPLICAS, ReplicaHealth, ReplicaStatus
from engine.core.lifecycle import MAX_DEPLOYMENT_MS
from engine.integrations.docker.state import (
    PROJECT,
    ContainerExit,
    DockerContainer,
    unix_ms,
    was_stopped,
)

__all__ = ["current", "deploying", "findings", "replica_statuses"]

MAX_NAME = 100
DRAINED_REMINDER_MS = 900_000
"""After this time a drained replica is reported, so that it is not forgotten."""
TOGETHER_MS = 60_000
"""Replicas whose checks began to fail within this time failed together: two of Docker's default intervals."""


def current(containers: Sequence[DockerContainer], now_ms: int) -> Sequence[DockerContainer]:
    """Return ``containers`` without the never-started leftovers of an aborted deployment.

    If none of the containers has ever started, return them all.
    """
    if all(it.is_held_back for it in containers):
        return containers
    return [it for it in containers if not it.is_held_back or _is_recent(it, now_ms)]


def deploying(containers: Iterable[DockerContainer], now_ms: int) -> frozenset[str]:
    """Return the Compose projects that have a recently created container waiting for its start."""
    waiting = (it for it in containers if it.is_held_back and _is_recent(it, now_ms))
    return frozenset(it.labels[PROJECT] for it in waiting if PROJECT in it.labels)


def _is_recent(container: DockerContainer, now_ms: int) -> bool:
    return now_ms - unix_ms(container.created) < MAX_DEPLOYMENT_MS


def findings(
    containers: Sequence[DockerContainer],
    ends: Mapping[str, ContainerExit],
    halted: Mapping[str, int],
    passed: Collection[str],
    now_ms: int = 0,
) -> tuple[OrchestratorFinding, ...]:
    """Return a finding for each failing container of one service.

    Args:
        containers: The service's containers.
        ends: How each container last exited, by ID.
        halted: For each container that a signal has suspended, the time since when, by ID.
        passed: The IDs of the containers that were seen to pass their health check.
        now_ms: The current time in Unix milliseconds.
    """
    alive = [it for it in containers if it.alive]
    if not alive:
        # If all containers have exited, the service's exit status is enough.
        return tuple(
            _finding(
                it,
                OrchestratorFindingKind.HELD_BACK,
                unix_ms(it.created),
                _awaited(it),
                serves=False,
            )
            for it in containers
            if it.is_held_back
        )[:1]
    serves = any(_works(it, halted) for it in alive)
    found = []
    for it in sorted(containers, key=lambda it: it.name):
        health = it.state.health
        if it.alive and it.id in halted and len(alive) > 1:
            kind, since_ms, detail = OrchestratorFindingKind.HALTED, halted[it.id], ""
        elif it.is_unhealthy and health is not None:
            kind = (
                OrchestratorFindingKind.UNHEALTHY
                if it.id in passed
                else OrchestratorFindingKind.NEVER_HEALTHY
            )
            since_ms, detail = health.failing_since_ms, ""
        elif it.is_drained:
            kind, since_ms, detail = (
                OrchestratorFindingKind.DRAINED,
                unix_ms(it.state.finished_at),
                "",
            )
            if now_ms - since_ms < DRAINED_REMINDER_MS:
                continue
        elif _has_crashed(it, ends.get(it.id, ContainerExit())):
            kind, since_ms = OrchestratorFindingKind.REPLICA_DOWN, unix_ms(it.state.finished_at)
            detail = "" if it.state.error else it.state.how
        else:
            continue
        found.append(_finding(it, kind, since_ms, detail, serves=serves))
    if all(it.kind is OrchestratorFindingKind.UNHEALTHY for it in found) and _fail_together(alive):
        found = [
            replace(it, kind=OrchestratorFindingKind.ALL_UNHEALTHY, serves=False) for it in found
        ]
    return tuple(found[:MAX_FINDINGS])


def replica_statuses(
    containers: Sequence[DockerContainer],
    ends: Mapping[str, ContainerExit],
    halted: Collection[str],
    passed: Collection[str],
) -> tuple[ReplicaStatus, ...]:
    """Return the state of each container of a service that has several. See ``findings``."""
    if not 1 < len(containers) <= MAX_REPLICAS:
        return ()
    return tuple(
        ReplicaStatus(
            _plain(it.replica_name),
            unix_ms(it.state.started_at),
            _health(it, ends.get(it.id, ContainerExit()), halted, passed),
            tuple(
                one.address for one in (it.network_settings.networks or {}).values() if one.address
            ),
        )
        for it in sorted(containers, key=lambda it: it.name)
    )


def _health(
    container: DockerContainer, end: ContainerExit, halted: Collection[str], passed: Collection[str]
) -> ReplicaHealth:
    if container.is_drained:
        return ReplicaHealth.DRAINED
    has_worsened = container.is_unhealthy and container.id in passed
    if has_worsened or container.id in halted or _has_crashed(container, end):
        return ReplicaHealth.FAILING
    if container.state.has_ended or container.state.status == "paused":
        return ReplicaHealth.STOPPED
    results = (container.state.health.log or ()) if container.state.health else ()
    has_just_failed = any(it.exit_code and not it.could_not_run for it in results[-1:])
    is_healthy = container.is_serving and not has_just_failed
    return ReplicaHealth.HEALTHY if is_healthy else ReplicaHealth.UNCERTAIN


def _fail_together(alive: Sequence[DockerContainer]) -> bool:
    """Check whether several replicas all began to fail their checks at about the same time.

    Docker marks them one after another, so a replica counts from its first failed check.
    """
    onsets = [it.state.health.failing_since_ms if it.state.health else 0 for it in alive]
    return len(onsets) > 1 and all(onsets) and max(onsets) - min(onsets) <= TOGETHER_MS


def _works(container: DockerContainer, halted: Collection[str]) -> bool:
    return container.id not in halted and not container.is_unhealthy


def _has_crashed(container: DockerContainer, end: ContainerExit) -> bool:
    """Check whether a container has failed and stays down.

    A container that Docker is restarting does not count, because that is reported as a crash loop.
    """
    state = container.state
    has_failed = bool(state.exit_code or state.error) and not state.restarting
    return not container.alive and has_failed and not was_stopped(container, end)


def _awaited(container: DockerContainer) -> str:
    """Return a text such as ``depends on db, migrate``, from the container's ``depends_on`` label."""
    label = container.labels.get("com.docker.compose.depends_on", "")
    names = sorted(filter(None, (_plain(it.partition(":")[0]) for it in label.split(","))))
    return f"depends on {', '.join(names)}"[:MAX_NAME] if names else ""


def _finding(
    container: DockerContainer,
    kind: OrchestratorFindingKind,
    since_ms: int,
    detail: str,
    *,
    serves: bool,
) -> OrchestratorFinding:
    return OrchestratorFinding(
        kind, f"Container {_plain(container.name)}", since_ms, detail, serves
    )


def _plain(name: str) -> str:
    """Keep only the characters that Docker allows in a name, since it goes into a suggested command."""
    return "".join(it for it in name if it.isascii() and (it.isalnum() or it in "_.-"))[:MAX_NAME]
