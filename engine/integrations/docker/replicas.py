"""Detection of failing containers, and of those that Compose created but has not started. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.core.lifecycle import MAX_DEPLOYMENT_MS
from engine.integrations.docker.spec import IMAGE_NAME_LABEL
from engine.integrations.docker.state import (
    PROJECT,
    SERVICE,
    ContainerExit,
    DockerContainer,
    unix_ms,
    was_stopped,
)
from engine.observe.fleet.findings import (
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.observe.fleet.replica_status import MAX_REPLICAS, ReplicaHealth, ReplicaStatus

DEPENDS_ON = "com.docker.compose.depends_on"
LONG_RUN_MS = 300_000
"""Migrations often have the policy ``on-failure`` too, so a shorter run counts as a job."""
HEALTHY, COMPLETED = "service_healthy", "service_completed_successfully"
"""Two conditions of ``depends_on``."""
CREATION_MS = 15_000
"""Compose may still be creating a project's containers this long after the newest one."""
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
    """Return the Compose projects that have a recently created container that Compose may still start."""
    projects: dict[str, list[DockerContainer]] = {}
    for it in containers:
        if PROJECT in it.labels:
            projects.setdefault(it.labels[PROJECT], []).append(it)
    return frozenset(name for name, own in projects.items() if _is_deploying(own, now_ms))


def _is_deploying(project: Sequence[DockerContainer], now_ms: int) -> bool:
    """Check for waiting containers, unless Compose has given up because a dependency is not healthy."""
    waiting = [it for it in project if it.is_held_back and _is_recent(it, now_ms)]
    awaited = [
        (condition, dependency)
        for it in waiting
        for service, condition in conditions_of(it).items()
        for dependency in of_service(project, service)
    ]
    if not any(condition == HEALTHY and _has_failed(it) for condition, it in awaited):
        return bool(waiting)
    return any(
        now_ms - unix_ms(it.created) < CREATION_MS
        for it in project
        if IMAGE_NAME_LABEL not in it.labels
    ) or any(
        condition == COMPLETED or (condition == HEALTHY and not (it.is_serving or _has_failed(it)))
        for condition, it in awaited
        if it.alive
    )


def _has_failed(dependency: DockerContainer) -> bool:
    if not dependency.alive:
        return not dependency.is_held_back
    status = dependency.state.health.status if dependency.state.health else ""
    return status == "unhealthy" or (status == "starting" and dependency.restart_count > 0)


def conditions_of(container: DockerContainer) -> dict[str, str]:
    """Return the condition of each service in a container's ``depends_on``."""
    label = container.labels.get(DEPENDS_ON, "")
    entries = (it.partition(":") for it in label.split(",") if it)
    return {service: rest.partition(":")[0] for service, _, rest in entries}


def of_service(project: Iterable[DockerContainer], service: str) -> list[DockerContainer]:
    """Return those containers of a Compose project that belong to ``service``."""
    return [it for it in project if it.labels.get(SERVICE) == service]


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
    names = sorted(filter(None, map(_plain, conditions_of(container))))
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


def has_quit(
    container: DockerContainer, end: ContainerExit, others: Iterable[DockerContainer]
) -> bool:
    """Check whether a long-running container has exited with 0, which its restart policy ignores."""
    state, labels = container.state, container.labels
    project = (it for it in others if it.labels.get(PROJECT) == labels.get(PROJECT))
    return (
        state.has_ended
        and not (state.exit_code or state.error or state.stopped_by_user)
        and end.by_hand is False
        and container.host_config.restart_policy.name == "on-failure"
        and unix_ms(state.finished_at) - unix_ms(state.started_at) >= LONG_RUN_MS
        and all(conditions_of(it).get(labels.get(SERVICE, "")) != COMPLETED for it in project)
    )
