"""The observer of containers: their image, variables, definition and mounted configuration files."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.config_rules import BindMount, bind_mounts
from engine.integrations.docker.container_data import (
    anonymous_volumes,
)
from engine.integrations.docker.images import inspect_image, keep_image
from engine.integrations.docker.mounted_files import Known, MountedFiles
from engine.integrations.docker.parts import DEFINITION, parts_of
from engine.integrations.docker.read import inspect_in_full, is_local, list_containers
from engine.integrations.docker.replicas import current
from engine.integrations.docker.source_lines import (
    lines_setting,
    project_files,
    reminder,
)
from engine.integrations.docker.spec import IMAGE_NAME_LABEL, Json, name_of, spec_of
from engine.integrations.docker.state import (
    PROJECT,
    SERVICE,
    DockerContainer,
    matching_container_ids,
    unix_ms,
)
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.read.files import FileReader
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.host import files as host_files
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.observers import ObserverInputs

MAX_CACHED_IMAGES = 256


class _Reading(NamedTuple):
    """What the last inspection showed of one service."""

    parts: tuple[Part, ...] = ()
    mounts: Sequence[BindMount] = ()
    started_ms: int = 0
    """When the newest container last started."""
    project_files: frozenset[str] = frozenset()
    live_image: str = ""
    problem: str = ""


class ContainerObserver(Observer):
    """Reads the services that run in Docker containers.

    While replicas differ, as in a rolling update, the most recently created one gives the state.
    """

    name = "containers"

    def __init__(
        self,
        bindings: Mapping[str, Docker | Compose],
        revision_of: Callable[[str], str] | None = None,
        may_tag: Callable[[], bool] = lambda: True,
        trusted: Callable[[], Collection[str]] = tuple,
    ) -> None:
        """Create the observer. It tags live images whenever ``may_tag`` returns True.

        The images of the ``trusted`` services, whose own modes allow fixes, are always tagged.
        A service's containers are inspected only after ``revision_of`` the service has changed.
        Without that function, they are inspected on each reading.
        """
        self._bindings = bindings
        self._revision_of = revision_of
        self._may_tag, self._trusted = may_tag, trusted
        self._reader = FileReader()
        self._files = {it: MountedFiles(it, self._reader) for it in bindings}
        self._revisions: dict[str, str] = {}
        self._readings: dict[str, _Reading] = {}
        self._images: dict[str, Json] = {}
        self._tagged: dict[str, str] = {}
        self._untagged: dict[str, str] = {}
        self._is_local = False

    def read(self, context: CheckContext, known: Known) -> PartsReading:
        """Read the parts of all services, and tag each image that has gone live."""
        revisions = {it: self._revision_of(it) for it in self._bindings} if self._revision_of else {}  # fmt: skip
        due = [it for it in self._bindings if revisions.get(it) != self._revisions.get(it, "")]
        try:
            if due:
                asyncio.run(self._inspect(due, known, context.now_ms))
        except StateUnavailableError as error:
            raise CheckUnavailableError(str(error)) from None
        self._revisions = revisions
        self._tag_live_images(context.now_ms)
        found = [self._parts(service, it, known, context) for service, it in self._readings.items()]
        return PartsReading(
            parts=tuple(part for it in found for part in it.parts),
            groups={service: it.change_group for service, it in self._bindings.items()},
            removed=tuple(key for it in found for key in it.removed),
            unreadable=(
                *(text for it in found for text in it.unreadable),
                *self._untagged.values(),
            ),
        )

    def _parts(
        self, service: str, reading: _Reading, known: Known, context: CheckContext
    ) -> PartsReading:
        if reading.problem:
            return PartsReading(unreadable=(reading.problem,))
        if reading.mounts and not self._is_local:
            problem = f"Changes to the files that {service} mounts are not seen: they are on another host."
            return PartsReading(parts=reading.parts, unreadable=(problem,))
        pids = target.pids if (target := context.service(service)) else ()
        files = self._files[service].read(
            reading.mounts, reading.started_ms, known, reading.project_files, pids
        )
        return replace(files, parts=(*reading.parts, *files.parts))

    async def _inspect(self, services: Sequence[str], known: Known, now_ms: int) -> None:
        listed = await list_containers()
        ids = {it: matching_container_ids(listed, self._bindings[it]) for it in services}
        found = await inspect_in_full(it for some in ids.values() for it in some)
        self._is_local = self._is_local or any(_runs_here(*it) for it in found)
        for service in services:
            counted = current([it for it, _ in found if it.id in ids[service]], now_ms)
            replicas = [it for it in found if it[0] in counted]
            try:
                reading = await self._reading(service, replicas, known) if replicas else _Reading()
            except CheckUnavailableError as error:
                reading = _Reading(problem=f"Changes to {service} are not seen: {error}.")
            self._readings[service] = reading

    async def _reading(
        self, service: str, replicas: Sequence[tuple[DockerContainer, Json]], known: Known
    ) -> _Reading:
        newest, inspected = replicas[-1]
        states: list[tuple[DockerContainer, Sequence[Part]]] = []
        volumes = {name_of(full): anonymous_volumes(full) for _, full in replicas}
        for container, full in replicas:
            if container is newest or container.alive:
                image = await self._image(container.image)
                states.append((container, parts_of(service, spec_of(full, image), image, volumes)))
        files = project_files(newest.labels, self._reader) if self._is_local else {}
        parts: list[Part] = []
        for index, part in enumerate(states[-1][1]):
            if part.name == DEFINITION and newest.is_held_back and part.key in known:
                continue  # Compose connects the further networks after it has created the container.
            same = [it for it, own in states if own[index].content == part.content]
            is_loaded = len(same) == len(states) and not all(it.is_held_back for it in same)
            dated = replace(part, changed_ms=unix_ms(same[0].created), is_loaded=is_loaded)
            parts.append(_compared(dated, known.get(part.key), newest, files))
        return _Reading(
            tuple(parts),
            bind_mounts(inspected),
            unix_ms(newest.state.started_at),
            frozenset(files),
            "" if newest.is_held_back else newest.image,
        )

    async def _image(self, image_id: str) -> Json:
        if image_id not in self._images:
            try:
                image = await inspect_image(image_id)
            except StateUnavailableError as error:
                if "forbidden" not in str(error).lower():
                    raise
                raise CheckUnavailableError("Docker's socket proxy needs IMAGES=1") from None
            if image is None:
                raise CheckUnavailableError("its image was deleted")
            if len(self._images) >= MAX_CACHED_IMAGES:
                del self._images[next(iter(self._images))]
            self._images[image_id] = image
        return self._images[image_id]

    def _tag_live_images(self, now_ms: int) -> None:
        new = {
            service: it.live_image
            for service, it in self._readings.items()
            if it.live_image and it.live_image != self._tagged.get(service)
        }
        if new and not self._may_tag():
            new = {service: it for service, it in new.items() if service in self._trusted()}
        for service, image in new.items():
            self._tagged[service] = image
            self._untagged.pop(service, None)
            try:
                asyncio.run(keep_image(service, image, now_ms))
            except StateUnavailableError as error:
                self._untagged[service] = (
                    f"The image of {service} is not kept for an undo: {error}."
                )


def _runs_here(container: DockerContainer, inspected: Json) -> bool:
    """Check whether a container's process or files are on this machine, as its mounts then are."""
    try:
        return is_local(container) or host_files.is_file(inspected.get("HostnamePath") or "")
    except OSError:
        return False


def _compared(
    part: Part, before: Part | None, container: DockerContainer, files: Mapping[str, str]
) -> Part:
    """Add to a changed part where the Compose files set it, or what to correct after an undo."""
    if before is None or before.content == part.content:
        return part
    if part.changed_ms <= before.changed_ms:
        return replace(part, changed_ms=0)  # Docker records no time for "docker update".
    if PROJECT not in container.labels:
        return part
    service = container.labels.get(SERVICE, "")
    if IMAGE_NAME_LABEL in container.labels:
        sentence = f"{reminder(before, part, files, service)}."
        return replace(part, details=sentence, reminder=sentence)
    positions = lines_setting(part, before, files, service)
    return replace(part, details=f"Set in {', '.join(positions)}." if positions else "")


def _observers(inputs: ObserverInputs) -> list[Observer]:
    return [ContainerObserver(inputs.bindings, inputs.revision_of, inputs.may_keep, inputs.trusted)]


OBSERVER = _observers
