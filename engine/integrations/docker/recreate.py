"""Replacement of a service's containers, one after another, by containers of another specification.

Compose is not run and its files are not read, so edits that are pending in them are not deployed,
and no other service or one-shot job is started.
"""

import asyncio
import time
from collections.abc import Sequence
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple
from urllib.parse import quote

from engine.changes.read.files import FileReader
from engine.core.lifecycle import ActionHold
from engine.integrations.docker import api
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.container_data import (
    Volumes,
    declared_volumes,
    written_files,
)
from engine.integrations.docker.creation import Creation, creation
from engine.integrations.docker.images import copy_name, inspect_image
from engine.integrations.docker.read import (
    containers_of,
    inspect_containers,
    inspect_in_full,
    running_containers,
)
from engine.integrations.docker.replicas import current
from engine.integrations.docker.source_lines import (
    copied_files,
    may_copy_files,
    project_files,
)
from engine.integrations.docker.spec import (
    SHARED,
    SHARED_MODES,
    ContainerSpec,
    Json,
    mounts_of,
    name_of,
    spec_of,
)
from engine.integrations.docker.state import (
    ID_DIGITS,
    PROJECT,
    REPLACED_SUFFIX,
    DockerContainer,
    sharing_network,
)
from engine.platforms import tools
from engine.platforms.action_context import ActionContext
from engine.platforms.observed_state import StateUnavailableError
from engine.platforms.tools import ActionRefusedError

SWAP_TIMEOUT_S = 60.0
"""Time to replace one container, in addition to its stop timeout."""
COPY_TIMEOUT_S = 120.0
"""Time to save the files that one container wrote."""
MAX_READY_WAIT_S = 45.0
"""The total time for which old replicas keep serving while new ones start."""
START_S = 3.0
"""The time that a container without a health check gets to start."""
_SWARM_TASK = "com.docker.swarm.task.id"
_SWAP = """
old=$1 new=$2 name=$3 aside=$4 copy=$5
if docker stop "$old" && docker rename "$old" "$aside" && docker rename "$new" "$name" && docker start "$new"; then
  docker update --restart=no "$old"
  [ -z "$copy" ] || { docker diff "$old" && docker commit "$old" "$copy" && docker rm "$old"; } || exit 3
else
  docker rm --force "$new"; docker rename "$old" "$name"; docker start "$old"; exit 1
fi
"""
"""One process does the whole swap, so that a crash of the actuator leaves no replica stopped."""
_NOT_SAVED = 3
"""The exit code of a swap that started the new container, but kept the old one for lack of a copy."""


class Replica(NamedTuple):
    """One container of a service, with its full description and its specification."""

    container: DockerContainer
    inspected: Json
    spec: ContainerSpec
    returning_volumes: Volumes = MappingProxyType({})
    """The anonymous volumes of an earlier container, which the replacement mounts again."""


async def replicas_of(binding: Docker | Compose) -> list[Replica]:
    """Return the containers of a service, the most recently created one last.

    Raises:
        ActionRefusedError: The service has no containers, or a deployment is in progress.
        StateUnavailableError: Docker does not respond.
    """
    containers = current(await containers_of(binding), time.time_ns() // 1_000_000)
    if any(it.is_held_back for it in containers):
        raise ActionRefusedError(ActionHold.DEPLOYMENT)
    images = {it: await inspect_image(it) for it in {it.image for it in containers}}
    found = await inspect_in_full(it.id for it in containers)
    if len(found) < len(containers):
        raise ActionRefusedError(ActionHold.DEPLOYMENT)
    return [Replica(it, full, spec_of(full, images[it.image] or {})) for it, full in found]


async def check_replaceable(replicas: Sequence[Replica], wanted: ContainerSpec) -> None:
    """Check that ``replicas`` can be replaced by containers of ``wanted``.

    Raises:
        ActionRefusedError: A replacement would do harm, or something that it needs is gone.
        StateUnavailableError: Docker does not respond.
    """
    if (image := await inspect_image(wanted.image_id)) is None:
        raise ActionRefusedError(
            f"the image {wanted.image_name} is no longer on this machine: pull it, or deploy it again"
        )
    running = await running_containers()
    for replica in replicas:
        container = replica.container
        name, host = container.name.lstrip("/"), replica.spec.definition.host
        await _check_volumes(replica, wanted, image)
        if _SWARM_TASK in container.labels:
            raise ActionRefusedError(f"Docker Swarm manages {name}: use docker service rollback")
        if host.get("AutoRemove"):
            why = f"{name} was started with --rm, so the program that started it must replace it"
            raise ActionRefusedError(why)
        if others := sharing_network(container, running):
            why = f"{', '.join(others)} would lose the network of {name}"
            raise ActionRefusedError(f"{why}: deploy the earlier version of them together")
        if any(wanted.definition.host.get(it) == SHARED != host.get(it) for it in SHARED_MODES):
            why = f"{name} shared a namespace with a container that is no longer known"
            raise ActionRefusedError(f"{why}: deploy the earlier version manually")
    await _check_mounts_and_networks(replicas[-1].spec, wanted)
    await _check_copied_files(replicas[-1])


async def _check_volumes(replica: Replica, wanted: ContainerSpec, image: Json) -> None:
    """Refuse if the replacement would start on an empty volume where data is expected."""
    unmounted = mounts_of(replica.spec.definition).keys() - mounts_of(wanted.definition).keys()
    missing = (unmounted & declared_volumes(image)) - replica.returning_volumes.keys()
    for path, volume in replica.returning_volumes.items():
        if (await tools.run(("docker", "volume", "inspect", "--", volume), 10.0)).code:
            missing.add(path)
    if missing:
        raise ActionRefusedError(
            f"{name_of(replica.inspected)} would start with an empty {min(missing)}, because its "
            "earlier anonymous volume cannot be found: correct the mount and deploy again"
        )


async def _check_copied_files(replica: Replica) -> None:
    """Refuse if Compose has copied a secret or a config into a container. Only Compose can repeat that."""
    labels = replica.container.labels
    if PROJECT not in labels:
        return
    files = await asyncio.to_thread(project_files, labels, FileReader())
    if not may_copy_files(files):
        return  # "docker diff" reads the container's whole file system.
    differences = await tools.tool_stdout(("docker", "diff", replica.container.id), SWAP_TIMEOUT_S)
    mounted = [it["Destination"] for it in replica.inspected.get("Mounts") or ()]
    if copied := copied_files(differences, mounted, files):
        why = f"a new container would lack {copied[0]}, which Compose copied into the current one"
        raise ActionRefusedError(f"{why}: deploy the earlier version with Compose")


async def _check_mounts_and_networks(spec: ContainerSpec, wanted: ContainerSpec) -> None:
    """Refuse if an earlier mount or network is gone. Docker would silently mount an empty one."""
    mounts = set(mounts_of(wanted.definition).values()) - set(mounts_of(spec.definition).values())
    networks = wanted.definition.networks.keys() - spec.definition.networks.keys()
    for kind, name in sorted({*mounts, *(("network", it) for it in networks)}):
        if kind in {"volume", "network"}:
            exists = not (await tools.run(("docker", kind, "inspect", "--", name), 10.0)).code
        else:
            exists = kind != "bind" or await asyncio.to_thread(Path(name).exists)
        if not exists:
            what = "path" if kind == "bind" else kind
            why = f"the {what} {name} of the earlier version no longer exists"
            raise ActionRefusedError(f"{why}: restore it, then deploy that version")


async def replace_containers(
    replicas: Sequence[Replica], wanted: ContainerSpec, context: ActionContext
) -> str:
    """Replace each replica by a container of ``wanted``. Return why that failed, or an empty string.

    Failing replicas are replaced first. If a new container cannot be started, its predecessor is
    started again and the remaining replicas stay as they are.

    Raises:
        ActionRefusedError: The container that an earlier undo kept cannot be saved.
        StateUnavailableError: Docker does not respond.
    """
    named = await inspect_image(wanted.image_name)
    is_named = named is not None and named["Id"] == wanted.image_id
    image = wanted.image_name if is_named else wanted.image_id
    waiting = sorted(replicas, key=lambda it: (it.container.is_serving, it.container.name))
    deadline = time.monotonic() + MAX_READY_WAIT_S
    for replica in waiting:
        if PROJECT not in replica.container.labels:
            await _retire_kept_container(name_of(replica.inspected))
    context.begin()
    while waiting:
        replica = waiting.pop(0)
        name = name_of(replica.inspected)
        requests = creation(
            replica.inspected, replica.spec, wanted, image, replica.returning_volumes
        )
        # Compose uses the same form of temporary name.
        created = await create_container(f"{replica.container.id[-ID_DIGITS:]}_{name}", requests)
        if created.message:
            return f"{name} was not replaced: {created.message}"
        if failure := await _swap(replica, created.id, context):
            return failure
        is_next_serving = bool(waiting) and waiting[0].container.is_serving
        if is_next_serving and not await _has_started(created.id, deadline):
            return f"the new {name} exited, so the other replicas were kept"
    return ""


async def create_container(name: str, requests: Creation) -> api.ApiResponse:
    """Create a container and connect its networks. Docker chooses a name if ``name`` is empty."""
    body, networks = requests
    created = await api.post(f"/containers/create?name={quote(name, safe='')}", body)
    for network, endpoint in networks.items() if created.id else ():
        request = {"Container": created.id, "EndpointConfig": endpoint}
        try:
            connected = await api.post(f"/networks/{quote(network, safe='')}/connect", request)
        except StateUnavailableError as error:
            connected = api.ApiResponse(message=str(error))
        if connected.message:
            await tools.run(("docker", "rm", created.id), SWAP_TIMEOUT_S)
            return connected
    return created


async def _swap(replica: Replica, new: str, context: ActionContext) -> str:
    """Stop a replica and start the container ``new`` under its name.

    The files of the old container may exist nowhere else. A plain container is therefore kept.
    Compose would count a kept container as a replica, so its container is saved as an image.
    """
    old, name = replica.container, name_of(replica.inspected)
    copy = copy_name(name, old.id) if PROJECT in old.labels else ""
    aside = f"{old.id[:ID_DIGITS]}_{name}" if copy else f"{name}{REPLACED_SUFFIX}"
    argv = ("sh", "-c", _SWAP, "sh", old.id, new, name, aside, copy)
    timeout_s = SWAP_TIMEOUT_S + COPY_TIMEOUT_S + max(0, old.config.stop_timeout or 0)
    result = await tools.run(argv, timeout_s, context.begun)
    if result.code == _NOT_SAVED:
        return f"{name} was replaced, but its files could not be saved, so {aside} was kept: {result.why}"
    if result.code:
        return f"{name} was not replaced: {result.why}"
    if copy and not written_files(result.output, replica.inspected):
        await tools.run(("docker", "rmi", "--no-prune", copy), SWAP_TIMEOUT_S)
    return ""


async def _retire_kept_container(name: str) -> None:
    """Save and remove the plain container that the previous undo kept, if there is one."""
    kept = f"{name}{REPLACED_SUFFIX}"
    found = await tools.run(("docker", "container", "inspect", "--format={{.Id}}", kept), 10.0)
    if found.code:
        return
    for command in (("commit", kept, copy_name(name, found.output)), ("rm", kept)):
        if why := (await tools.run(("docker", *command), COPY_TIMEOUT_S)).why:
            raise ActionRefusedError(f"{kept} could not be saved and removed: {why}")


async def _has_started(container_id: str, deadline: float) -> bool:
    """Wait until a container serves or the deadline passes. Return False if it exits meanwhile."""
    await asyncio.sleep(START_S)
    while (found := await inspect_containers((container_id,))) and found[0].alive:
        if found[0].is_serving or time.monotonic() >= deadline:
            return True
        await asyncio.sleep(1.0)
    return False
