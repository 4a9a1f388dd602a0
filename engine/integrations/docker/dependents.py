"""Starts the containers that Compose left waiting for a service that an undo has since restored."""

import asyncio
import time
from collections.abc import Collection, Sequence

from engine.integrations.docker.binding import Compose
from engine.integrations.docker.read import project_containers
from engine.integrations.docker.replicas import (
    COMPLETED,
    DEPENDS_ON,
    HEALTHY,
    conditions_of,
    of_service,
)
from engine.integrations.docker.source_lines import may_copy_files, project_files
from engine.integrations.docker.spec import IMAGE_NAME_LABEL
from engine.integrations.docker.state import SERVICE, DockerContainer, unix_ms
from engine.observe.changes.read.files import FileReader
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

MAX_WAIT_S = 120.0
"""The total time in which the dependencies must become healthy."""
START_TIMEOUT_S = 60.0
SAME_DEPLOYMENT_MS = 120_000
"""Compose creates or stops a dependent within this time of creating its dependency."""


async def start_dependents(binding: Compose, before: Sequence[DockerContainer]) -> str:
    """Start the waiting dependents in order. Return a sentence on those that stay down, if any do.

    ``before`` has the project's containers from before the undo. A deployment since then ends the starts.
    """
    own = of_service(before, binding.service)
    deployed_ms = max((unix_ms(it.created) for it in own), default=0)
    down = [
        it
        for it in _dependents(binding.service, before)
        if it.is_held_back or (it.state.has_ended and _is_near(it.state.finished_at, deployed_ms))
        if not any(each.alive for each in of_service(before, it.labels[SERVICE]))
        # A job that has run since the deployment is done.
        if unix_ms(it.state.started_at) < deployed_ms
    ]
    startable = {
        it.id
        for it in down
        if _was_to_start(it, binding.service, deployed_ms)
        if not all(each.has_passed_check and each.is_serving for each in own)
        if not await asyncio.to_thread(_needs_compose, it, before)
    }
    left = {it.id: it.labels[SERVICE] for it in down}
    try:
        if startable:
            await _start_in_order(binding.project, startable, {it.id for it in before})
            present = await project_containers(binding.project)
            idle = (it for it in present if unix_ms(it.state.started_at) < deployed_ms)
            left = {it.id: left[it.id] for it in idle if it.id in left}
    except StateUnavailableError as error:
        return f"Check whether {', '.join(sorted(set(left.values())))} started ({error})."
    if not left:
        return ""
    return (
        f"Not started: {', '.join(sorted(set(left.values())))}. "
        "Run `docker compose up -d` after you have corrected the change."
    )


def _was_to_start(container: DockerContainer, service: str, deployed_ms: int) -> bool:
    """Check whether the deployment of ``service`` created a container, or stopped it for ``restart: true``."""
    if container.is_held_back:
        return _is_near(container.created, deployed_ms)
    return f"{service}:{HEALTHY}:true" in container.labels[DEPENDS_ON].split(",")


def _is_near(timestamp: str, deployed_ms: int) -> bool:
    return abs(unix_ms(timestamp) - deployed_ms) <= SAME_DEPLOYMENT_MS


def _dependents(service: str, project: Sequence[DockerContainer]) -> list[DockerContainer]:
    """Return the containers that wait for ``service`` to be healthy, directly or through others."""
    found = [it for it in project if conditions_of(it).get(service) == HEALTHY]
    for each in found:
        found += [
            it for it in project if each.labels[SERVICE] in conditions_of(it) and it not in found
        ]
    return found


def _needs_compose(container: DockerContainer, project: Sequence[DockerContainer]) -> bool:
    """Check for a possible job, which may migrate data, or for files and hooks that Compose adds at the start."""
    files = project_files(container.labels, FileReader())
    return (
        any(conditions_of(it).get(container.labels[SERVICE]) == COMPLETED for it in project)
        or container.host_config.restart_policy.name not in ("always", "unless-stopped")
        or may_copy_files(files)
        or any("post_start" in it for it in files.values())
    )


async def _start_in_order(project: str, waiting: set[str], known: Collection[str]) -> None:
    deadline = time.monotonic() + MAX_WAIT_S
    while waiting and time.monotonic() < deadline:
        present = await project_containers(project)
        # Only the containers of an undo have this label.
        if any(it.id not in known and IMAGE_NAME_LABEL not in it.labels for it in present):
            return
        if ready := [it.id for it in present if it.id in waiting and _is_ready(it, present)]:
            await tools.run(("docker", "start", *ready), START_TIMEOUT_S)
            waiting = waiting.difference(ready)
        elif any(it.alive and not it.is_serving and not it.is_unhealthy for it in present):
            await asyncio.sleep(0.5)
        else:
            return


def _is_ready(container: DockerContainer, project: Sequence[DockerContainer]) -> bool:
    return all(
        any(_meets(it, condition) for it in of_service(project, service))
        for service, condition in conditions_of(container).items()
    )


def _meets(dependency: DockerContainer, condition: str) -> bool:
    if condition == COMPLETED:
        return dependency.state.has_ended and not dependency.state.exit_code
    return dependency.is_serving if condition == HEALTHY else dependency.alive
