"""Rollback of a Compose service's image, and scaling with the user's own Compose files."""

import asyncio
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.types import SetParameter
from engine.integrations.docker.binding import Compose
from engine.integrations.docker.images import inspect_image
from engine.integrations.docker.pins import (
    ALL_PROFILES,
    ComposeServiceDefinition,
    Pin,
    Project,
    changed_containers,
    command,
    encode_override_file,
    pins_of,
)
from engine.integrations.docker.read import containers_of, project_containers
from engine.integrations.docker.recreate import (
    check_replaceable,
    replace_containers,
    replicas_of,
)
from engine.integrations.docker.spec import Json
from engine.integrations.docker.state import (
    SERVICE,
    DockerContainer,
    image_of,
    state_from_docker,
)
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

CONFIG_TIMEOUT_S = 15.0
UP_TIMEOUT_S = 180.0
"""``up`` waits until the service's dependencies are healthy."""
MIN_UPTIME_S = 1.0
"""How long an added container must stay up to count as started."""


async def release(binding: Compose, to_release: str, effect: ActionContext) -> str:
    """Give a Compose service the image of a release. Return the failure reason, or "" on success.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: Docker does not respond.
    """
    found = await replicas_of(binding)
    image = await inspect_image(image_of(to_release))
    if image is None:
        raise ActionRefusedError(
            f"the image of {to_release} is no longer on this machine: pull it, or deploy it again"
        )
    outdated = [it for it in found if it.spec.image_id != image["Id"]]
    if not outdated:
        raise ActionRefusedError(
            f"{to_release} has the same image as the running release, so nothing would change"
        )
    spec = found[-1].spec
    name = image_name_of(to_release, image, spec.image_name)
    wanted = msgspec.structs.replace(spec, image_id=image["Id"], image_name=name)
    await check_replaceable(outdated, wanted)
    return await replace_containers(outdated, wanted, effect)


def image_name_of(release: str, image: Json, live_name: str) -> str:
    """Return the name under which a release's image was deployed, although its tag may have moved."""
    tag = release.rpartition("@")[0]
    if not tag:
        return str(image["Id"])
    path, slash, name = live_name.partition("@")[0].rpartition("/")
    likely = f"{path}{slash}{name.partition(':')[0]}:{tag}"
    names = [str(it) for it in image.get("RepoTags") or () if it.endswith(f":{tag}")]
    return likely if likely in names or not names else names[0]


async def replicas(binding: Compose) -> str:
    """Return the current number of containers of a service.

    Raises:
        StateUnavailableError: Docker does not respond, or the service has no containers.
    """
    try:
        return str(len(await containers_of(binding)))
    except ActionRefusedError as no:
        raise StateUnavailableError(str(no)) from None


async def scale(binding: Compose, action: SetParameter, effect: ActionContext) -> str:
    """Change a service's number of containers. Return the failure reason, or an empty string.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: Docker does not respond.
    """
    before = await containers_of(binding)
    files = await _files(binding, before, effect)
    project = await project_containers(binding.project)
    compose = files.with_pins(pins_of(project))
    if int(action.new) < int(action.old):
        effect.begin()
        return await _scale(compose, binding, action.new, effect)
    await _refuse_other_changes(binding, files, pins_of(project), project)
    alone = (await _definition(compose, binding.service)).is_alone
    if alone:
        raise ActionRefusedError(
            f"a second container cannot share {alone}: remove that setting from the Compose file"
        )
    effect.begin()
    failure = await _scale(compose, binding, action.new, effect)
    if failure:
        return failure
    await asyncio.sleep(MIN_UPTIME_S)
    known = {it.id for it in before}
    new = [it for it in await containers_of(binding) if it.id not in known]
    if any(it.alive for it in new):
        return ""
    why = state_from_docker(new, {}).exit if new else "no container was created"
    taken_back = await _scale(compose, binding, action.old, effect)
    return f"the new container did not stay up ({why}); {taken_back or 'the change was reverted'}"


async def _scale(
    compose: Sequence[str], binding: Compose, number: str, effect: ActionContext
) -> str:
    """Scale the service to ``number`` containers without recreating the running ones."""
    up = ("up", "--detach", "--no-build", "--no-recreate", "--scale", f"{binding.service}={number}")
    return (await tools.run((*compose, *up, binding.service), UP_TIMEOUT_S, effect.begun)).why


class ComposeFiles(NamedTuple):
    """The files of a Compose project."""

    compose: tuple[str, ...]
    """The Compose command with the user's files."""
    pins: Path
    """The path of the override file."""

    def with_pins(self, pins: Mapping[str, Pin]) -> tuple[str, ...]:
        """Return the Compose command, with an override file if ``pins`` fixes any service's image.

        The override file is written first.
        """
        if not pins:
            return self.compose
        self.pins.parent.mkdir(mode=0o700, exist_ok=True)
        self.pins.write_bytes(encode_override_file(pins))
        return (*self.compose, "--file", str(self.pins))


async def _files(
    binding: Compose, containers: Sequence[DockerContainer], effect: ActionContext
) -> ComposeFiles:
    pins_file = effect.directory / "compose" / f"{binding.project}.json"
    return ComposeFiles(command(await _tool(), containers[0].labels, pins_file), pins_file)


async def _refuse_other_changes(
    binding: Compose,
    files: ComposeFiles,
    pins: Mapping[str, Pin],
    containers: Sequence[DockerContainer],
) -> None:
    """Refuse the action if ``docker compose up`` would also deploy the user's pending edits.

    Raises:
        ActionRefusedError: The Compose files have undeployed changes or cannot be read.
    """
    by_hand = f"docker compose -p {binding.project} up -d {binding.service}"
    differing = list(containers)
    # A rolled-back container has the hash of the files alone, and a replica added later that of the pins.
    for variant in dict.fromkeys((files.compose, files.with_pins(pins))):
        compose = (*variant, *ALL_PROFILES)
        config = await tools.run((*compose, "config", "--format", "json"), CONFIG_TIMEOUT_S)
        if config.code:
            raise ActionRefusedError(
                f"its Compose files cannot be read: {config.why}; run manually: {by_hand}"
            )
        needed = msgspec.json.decode(config.output, type=Project).needed_by(binding.service)
        hashes = await tools.tool_stdout((*compose, "config", "--hash", "*"), CONFIG_TIMEOUT_S)
        changed = changed_containers(hashes, needed, containers, config.output)
        differing = [it for it in differing if it in changed]
    if differing:
        names = ", ".join(sorted({it.labels[SERVICE] for it in differing}))
        why = "its Compose file or environment has undeployed changes"
        raise ActionRefusedError(f"{names}: {why}; deploy them first, or run manually: {by_hand}")


async def _definition(compose: Sequence[str], service: str) -> ComposeServiceDefinition:
    output = await tools.tool_stdout(
        (*compose, *ALL_PROFILES, "config", "--format", "json"), CONFIG_TIMEOUT_S
    )
    return msgspec.json.decode(output, type=Project).services.get(
        service, ComposeServiceDefinition()
    )


async def _tool() -> tuple[str, ...]:
    """Return the Compose command: the Docker plugin or the standalone program."""
    if not (await tools.run(("docker", "compose", "version"), CONFIG_TIMEOUT_S)).code:
        return ("docker", "compose")
    if shutil.which("docker-compose"):
        return ("docker-compose",)
    raise ActionRefusedError(
        "Compose is not installed on this machine: deploy the release from a machine that has it"
    )
