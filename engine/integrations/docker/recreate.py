"""Replacement of a service's containers, one after another, by containers of another specification.

Compose is not run and its files are not read, so edits that are pending in them are not deployed,
and no other service is recreated.
"""

import asyncio
import time
from collections.abc import Sequence
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple
from urllib.parse import quote

from engine.core.lifecycle import ActionHold
from engine.integrations.docker import api
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.container_data import (
    Volumes,
    declared_volumes,
)
from engine.integrations.docker.creation import Creation, creation
from engine.integrations.docker.images import inspect_image
from engine.integrations.docker.read import (
    containers_of,
    inspect_containers,
    inspect_in_full,
    list_containers,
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
    PROJECT,
    REPLACED_SUFFIX,
    DockerContainer,
    matching_container_ids,
    sharing_network,
)
from engine.integrations.docker.stops import stopped_meanwhile
from engine.integrations.docker.swap import (
    StopWatch,
    Successor,
    SwapResult,
    deployed_meanwhile,
    swap,
)
from engine.integrations.docker.writable_layer import (
    COPY_TIMEOUT_S,
    TEMPORARY_LABELS,
    list_files,
    save_files,
    save_layer,
)
from engine.observe.changes.read.files import FileReader
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

SWAP_TIMEOUT_S = 60.0
"""Time to replace one container, in addition to its stop timeout."""
MAX_READY_WAIT_S = 45.0
"""The total time for which old replicas keep serving while new ones start."""
START_S = 3.0
"""The time that a container without a health check gets to start."""
_SWARM_TASK = "com.docker.swarm.task.id"


class Replica(NamedTuple):
    """One container of a service, with its full description and its specification."""

    container: DockerContainer
    inspected: Json
    spec: ContainerSpec
    returning_volumes: Volumes = MappingProxyType({})
    """The anonymous volumes of an earlier container, which the replacement mounts again."""
    binding: Docker | Compose | None = None
    known_ids: frozenset[str] = frozenset()
    """All containers that the service had when this one was read. Any other is a new deployment."""


async def replicas_of(binding: Docker | Compose) -> list[Replica]:
    """Return the containers of a service, the most recently created one last.

    Raises:
        ActionRefusedError: The service has no containers, or a deployment is in progress.
        StateUnavailableError: Docker does not respond.
    """
    existing = await containers_of(binding)
    containers = current(existing, time.time_ns() // 1_000_000)
    if any(it.is_held_back for it in containers):
        raise ActionRefusedError(ActionHold.DEPLOYMENT)
    images = {it: await inspect_image(it) for it in {it.image for it in containers}}
    found = await inspect_in_full(it.id for it in containers)
    if len(found) < len(containers):
        raise ActionRefusedError(ActionHold.DEPLOYMENT)
    ids = frozenset(it.id for it in existing)
    return [
        Replica(it, full, spec_of(full, images[it.image] or {}), binding=binding, known_ids=ids)
        for it, full in found
    ]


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
        return
    differences = await list_files(replica.inspected)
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
    replicas: Sequence[Replica],
    wanted: ContainerSpec,
    context: ActionContext,
    stops: StopWatch | None = None,
) -> str:
    """Replace each replica by a container of ``wanted``. Return why that failed, or an empty string.

    Failing replicas are replaced first. If a new container cannot be started, its predecessor is
    started again and the remaining replicas stay as they are. They also stay if somebody deploys or
    stops the service.

    Raises:
        ActionRefusedError: The container that an earlier undo kept cannot be saved.
        StateUnavailableError: Docker does not respond.
    """
    stops = stops or StopWatch()
    waiting = sorted(replicas, key=lambda it: (it.container.is_serving, -_number(it.container)))
    for replica in waiting:
        if PROJECT not in replica.container.labels:
            await _retire_kept_container(name_of(replica.inspected), context.directory)
    context.begin()
    deadline = time.monotonic() + MAX_READY_WAIT_S
    known = {each for it in waiting for each in (it.container.id, *it.known_ids)}
    while waiting:
        step = _Replacement(waiting.pop(0), wanted, known, context, stops)
        result = await step.run()
        if result.failure:
            return result.failure
        if result.leftover:
            context.remind(f"{result.leftover}.")
        known.add(step.new.id)
        is_next_serving = bool(waiting) and waiting[0].container.is_serving
        if is_next_serving and not await _has_started(step.new.id, deadline):
            return f"the new {step.name} exited, so the other replicas were kept"
    return ""


def _number(container: DockerContainer) -> int:
    number = container.labels.get("com.docker.compose.container-number", "")
    return int(number) if number.isdecimal() else 0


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


class _Replacement:
    """The replacement of one container.

    While it is stopped and its layer is copied, the container keeps its name and has no successor.
    A ``docker compose up`` in that time therefore works as usual.
    """

    def __init__(
        self,
        replica: Replica,
        wanted: ContainerSpec,
        known: set[str],
        context: ActionContext,
        stops: StopWatch,
    ) -> None:
        self._replica, self._old = replica, replica.container
        self._wanted, self._known, self._context = wanted, known, context
        self._stops, self._is_stopped = stops, False
        self._stop_s = SWAP_TIMEOUT_S + max(0, self._old.config.stop_timeout or 0)
        self.name, self.new = name_of(replica.inspected), Successor()

    async def run(self) -> SwapResult:
        """Replace the container."""
        deployed, rejection = deployed_meanwhile(self.name), await self._try_creation()
        present = await self._containers()
        if self._old.id not in present or present.keys() - self._known:
            return deployed
        if await self._stops.has_other_stop(self._known):
            return SwapResult(stopped_meanwhile(self.name))
        if rejection:
            return SwapResult(f"{self.name} was not replaced: {rejection}")
        timeout_s = self._stop_s + 4 * (COPY_TIMEOUT_S + SWAP_TIMEOUT_S)
        try:
            result = await swap(self._old, self.name, self._prepare, timeout_s, self._context)
        except ActionRefusedError as error:
            return SwapResult(f"{self.name} was not replaced: {error}")
        if self._is_stopped:
            return SwapResult(stopped_meanwhile(self.name))
        return result if self.new.id or result.failure else deployed

    async def _try_creation(self) -> str:
        """Return why Docker rejects the successor, if it does, while the old container still runs."""
        replica, wanted = self._replica, self._wanted
        requests = creation(replica.inspected, replica.spec, wanted, wanted.image_id)
        requests.body["Labels"] = TEMPORARY_LABELS
        trial = await create_container("", requests)
        if trial.id:
            # Existing volumes are mounted by name, so this removes only those created for the trial.
            await tools.run(("docker", "rm", "--volumes", trial.id), SWAP_TIMEOUT_S, lambda _: None)
        return trial.message

    async def _prepare(self, temporary_name: str) -> Successor:
        """Stop and save the container, and return its successor, which is empty after a deployment or a stop."""
        replica, wanted = self._replica, self._wanted
        self._stops.note_own(self._old)
        why = (await tools.run(("docker", "stop", self._old.id), self._stop_s)).why
        if why and await inspect_containers((self._old.id,)):
            raise ActionRefusedError(why)
        needs_commit = not why and PROJECT in self._old.labels and not await self._save()
        is_named = (await inspect_image(wanted.image_name) or {}).get("Id") == wanted.image_id
        if await self._yield_to_deployment():
            return Successor()
        self._is_stopped = await self._stops.has_other_stop(self._known)
        if self._is_stopped:
            return Successor()
        image = wanted.image_name if is_named else wanted.image_id
        requests = creation(
            replica.inspected, replica.spec, wanted, image, replica.returning_volumes
        )
        created = await create_container(temporary_name, requests)
        if created.message:
            raise ActionRefusedError(created.message)
        self.new = Successor(created.id, needs_commit)
        return self.new

    async def _save(self) -> bool:
        """Save the files unless that keeps the service down. Return whether they are safe.

        Compose keeps the containers with the lowest numbers, and fails if two of those have the same
        number. A replica is therefore committed in advance while a higher one runs.
        """
        arguments = (self._replica.inspected, self.name, self._context.directory)
        present = (await self._containers()).values()
        if any(it.alive and _number(it) > _number(self._old) for it in present):
            return not await save_files(*arguments)
        return await save_layer(*arguments)

    async def _yield_to_deployment(self) -> bool:
        """Check whether somebody has deployed. Start the stopped container unless they replace it."""
        present = await self._containers()
        old = present.get(self._old.id)
        if old is None or old.alive or old.state.restarting or old.state.status == "removing":
            return True
        added = [present[it].name for it in present.keys() - self._known]
        if added and not any(it.endswith(f"_{self.name}") for it in added):
            await tools.run(("docker", "start", old.id), SWAP_TIMEOUT_S)
        return bool(added)

    async def _containers(self) -> dict[str, DockerContainer]:
        binding, ids = self._replica.binding, [self._old.id]
        if binding is not None:
            ids += matching_container_ids(await list_containers(), binding)
        return {it.id: it for it in await inspect_containers(ids)}


async def _retire_kept_container(name: str, directory: Path) -> None:
    """Save and remove the plain container that the previous undo kept, if there is one."""
    kept = f"{name}{REPLACED_SUFFIX}"
    for container, inspected in await inspect_in_full((kept,)):
        why = await save_files(inspected, name, directory)
        if why := why or (await tools.run(("docker", "rm", container.id), SWAP_TIMEOUT_S)).why:
            raise ActionRefusedError(f"{kept} could not be saved and removed: {why}")


async def _has_started(container_id: str, deadline: float) -> bool:
    """Wait until a container serves or the deadline passes. Return False if it exits meanwhile."""
    await asyncio.sleep(START_S)
    while (found := await inspect_containers((container_id,))) and found[0].alive:
        if found[0].is_serving or time.monotonic() >= deadline:
            return True
        await asyncio.sleep(1.0)
    return False
