"""Restart, rollback and scaling of Docker containers and Compose services with ``docker``."""

from collections.abc import Sequence
from contextlib import suppress

from engine.core.lifecycle import ActionHold
from engine.core.types import Action, RestartService
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.read import (
    containers_of,
    is_container_halted,
    running_containers,
)
from engine.integrations.docker.releases import release, replicas, scale
from engine.integrations.docker.replicas import current
from engine.integrations.docker.state import (
    DRAINED_SUFFIX,
    DockerContainer,
    sharing_network,
    unix_ms,
)
from engine.integrations.docker.stops import stopped_meanwhile
from engine.integrations.docker.swap import StopWatch
from engine.observe.host import clock
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

__all__ = [
    "replicas",
    "scale",
]  # Part of this module's interface in engine.observe.platforms.registry.

MIN_RESTART_TIMEOUT_S = 120.0
TO_STOP_S, TO_START_S = 10, 5
"""Time to stop and to start each container. They restart in sequence, and a container may have a longer stop timeout."""


async def change(binding: Docker | Compose, action: Action, effect: ActionContext) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: Docker does not respond.
    """
    if isinstance(action, RestartService):
        return await restart(binding, effect)
    if isinstance(binding, Docker):
        raise ActionRefusedError("a plain Docker container cannot be rolled back")
    return await release(binding, action.to_release, effect)


async def restart(
    binding: Docker | Compose, effect: ActionContext, stops: StopWatch | None = None
) -> str:
    """Restart the service's containers. Return the failure reason, or an empty string.

    With ``stops``, they stay stopped if somebody else stops them meanwhile.

    Raises:
        ActionRefusedError: The restart was refused and nothing was changed.
        StateUnavailableError: Docker does not respond.
    """
    containers = await containers_of(binding)
    # "docker restart" ignores depends_on: it would start a container in the middle of a migration.
    if any(it.is_held_back for it in current(containers, clock.time_ns() // 1_000_000)):
        raise ActionRefusedError(ActionHold.DEPLOYMENT)
    meant = [it for it in containers if not it.is_held_back]
    await refuse_shared_network(meant)
    effect.begin()
    # Restart by ID, so that a container that was recreated meanwhile is left alone.
    ids, timeout_s = [it.id for it in meant], restart_timeout_s(meant)
    if stops is not None:
        for container in meant:
            stops.note_own(container)
        with suppress(StateUnavailableError):  # The containers must not stay down for that.
            await tools.run(("docker", "stop", *ids), timeout_s, effect.begun)
            if await stops.has_other_stop(ids):
                return stopped_meanwhile(meant[0].name.lstrip("/"))
    return (await tools.run(("docker", "restart", *ids), timeout_s, effect.begun)).why


async def refuse_shared_network(containers: Sequence[DockerContainer]) -> None:
    """Refuse to stop containers whose network other containers share.

    Raises:
        ActionRefusedError: Another container would lose its network.
        StateUnavailableError: Docker does not respond.
    """
    running = await running_containers()
    for container in containers:
        others = sharing_network(container, running)
        if others:
            names = " ".join((container.name.lstrip("/"), *others))
            why = "other containers share its network and would lose it; restart them together"
            raise ActionRefusedError(f"{why}: docker restart {names}")


async def find_replica(binding: Compose, name: str, started_ms: int) -> DockerContainer | None:
    """Return a replica's container, unless it was removed or has started again since ``started_ms``."""
    for it in await containers_of(binding):
        if (it.replica_name, unix_ms(it.state.started_at)) == (name, started_ms):
            return it
    return None


async def refuse_stop(container: DockerContainer) -> None:
    """Raise ``ActionRefusedError`` if other containers share the container's network."""
    await refuse_shared_network((container,))


async def restart_replica(container: DockerContainer, effect: ActionContext) -> str:
    """Restart one container. Return the failure reason, or an empty string."""
    return await _run_in_order([("restart", *_stop_options(container))], container, effect)


async def drain_replica(container: DockerContainer, effect: ActionContext) -> str:
    """Stop one container, which removes it from Docker's DNS, and mark it by its name."""
    marked = f"{container.replica_name}{DRAINED_SUFFIX}"
    # The mark comes first, so that an interruption leaves no stopped replica without it.
    rename = [] if container.name.endswith(DRAINED_SUFFIX) else [("rename", container.id, marked)]
    return await _run_in_order([*rename, ("stop", *_stop_options(container))], container, effect)


async def return_replica(container: DockerContainer, effect: ActionContext) -> str:
    """Start a drained container, and give it its former name."""
    steps = [("start", container.id), ("rename", container.id, container.replica_name)]
    return await _run_in_order(steps, container, effect)


def _stop_options(container: DockerContainer) -> tuple[str, ...]:
    """Return the arguments that stop a container. A halted one cannot shut down, so it gets no time."""
    return ("-t", "0", container.id) if is_container_halted(container) else (container.id,)


async def _run_in_order(
    commands: Sequence[Sequence[str]], container: DockerContainer, effect: ActionContext
) -> str:
    effect.begin()
    for command in commands:
        result = await tools.run(
            ("docker", *command), restart_timeout_s((container,)), effect.begun
        )
        if result.code:
            return result.why
    return ""


def restart_timeout_s(containers: Sequence[DockerContainer]) -> float:
    """Return the timeout for restarting ``containers`` one after another."""
    stops_s = (it.config.stop_timeout for it in containers)
    needs_s = sum((TO_STOP_S if it is None else it) + TO_START_S for it in stops_s)
    return max(MIN_RESTART_TIMEOUT_S, float(needs_s))
