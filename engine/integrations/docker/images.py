"""Lookup of local images, and the tags that keep earlier images available for an undo."""

import re
from datetime import UTC, datetime

import msgspec

from engine.integrations.docker.spec import Json
from engine.integrations.docker.state import ID_DIGITS
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

KEPT_IMAGES = 5
"""The number of images that are tagged for each service."""
KEPT_REPOSITORY = "incident-commander.invalid/kept"
"""No registry can have this host name, so a kept image is never pulled or pushed."""
REPLACED_REPOSITORY = "incident-commander.invalid/replaced"
"""The images with the files of replaced containers. Only the user removes them."""
TIMEOUT_S = 15.0
_MISSING_IMAGE_ERRORS = ("no such image", "no such object", "image not known")
"""Docker's and Podman's error messages for a missing image."""


async def inspect_image(name: str) -> Json | None:
    """Return the description of a local image, or None if there is none.

    Raises:
        StateUnavailableError: Docker does not respond.
    """
    result = await tools.run(("docker", "image", "inspect", "--", name), TIMEOUT_S)
    if not result.code:
        return msgspec.json.decode(result.output, type=list[dict[str, object]])[0]
    if any(word in result.errors.lower() for word in _MISSING_IMAGE_ERRORS):
        return None
    raise StateUnavailableError(f"docker: {result.why}", "docker images")


async def keep_image(service: str, image_id: str, now_ms: int) -> None:
    """Tag an image as the newest kept image of a service, and remove the tags beyond the limit.

    Raises:
        StateUnavailableError: Docker does not respond or rejects the tag.
    """
    repository = f"{KEPT_REPOSITORY}/{_repository_name(service)}"
    listing = ("docker", "images", "--no-trunc", "--format", "{{.Tag}} {{.ID}}", repository)
    lines = sorted((await tools.tool_stdout(listing, TIMEOUT_S)).splitlines(), reverse=True)
    kept = [(tag, identity) for tag, _, identity in (it.partition(" ") for it in lines)]
    digits = image_id.removeprefix("sha256:")
    if kept and kept[0][1].endswith(digits):
        return
    when = datetime.fromtimestamp(now_ms / 1_000, UTC)
    newest = f"{when:%Y%m%d-%H%M%S}.{now_ms % 1_000:03}"
    await tools.tool_stdout(("docker", "tag", image_id, f"{repository}:{newest}"), TIMEOUT_S)
    staying = [tag for tag, identity in kept if not identity.endswith(digits)][: KEPT_IMAGES - 1]
    surplus = [f"{repository}:{tag}" for tag, _ in kept if tag not in (*staying, newest)]
    if surplus:
        # Docker refuses to remove the last tag of an image in use. The next release tries again.
        await tools.run(("docker", "rmi", *surplus), TIMEOUT_S)


def copy_name(container: str, container_id: str) -> str:
    """Return the name of the image that saves the files of a replaced container."""
    return f"{REPLACED_REPOSITORY}/{_repository_name(container)}:{container_id[:ID_DIGITS]}"


def _repository_name(name: str) -> str:
    return "-".join(re.findall("[a-z0-9]+", name.lower())) or "x"
