"""Maps paths in this program's container to host paths, which is what Docker expects."""

import json
import re
from collections.abc import Mapping
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from engine.cli import CommandError
from engine.integrations.docker.inventory import OWN_LABEL
from engine.observe.host.processes import proc_path
from engine.observe.platforms.tool_query import ToolQueryError, query_tool

MOUNTS = Path(proc_path("self", "mountinfo"))
_OWN_ID = re.compile(r"/([0-9a-f]{64})/(?:userdata/)?hostname /etc/hostname ")
"""Finds the container ID in the /etc/hostname mount, which Docker and Podman add even with the host's name."""
DOCKER_RUN_OPTIONS = '--network host --volume /var/run/docker.sock:/var/run/docker.sock --volume "$PWD:/here" --workdir /here'


class HostView(NamedTuple):
    """The image and the bind mounts of the container that this process runs in."""

    image: str
    """The container's image. Empty outside a container."""
    lent: Mapping[str, str]
    """The bind mounts, as a mapping from container path to host path."""

    def host_path(self, path: str | Path) -> str:
        """Return the host path for ``path``, or "" if it exists only in the container."""
        here = PurePosixPath(path)
        for directory in (here, *here.parents):
            if there := self.lent.get(str(directory)):
                return str(PurePosixPath(there) / here.relative_to(directory))
        return ""


NO_CONTAINER = HostView("", {"/": "/"})


def own_container_id(mounts: str) -> str:
    """Return the container ID found in the mountinfo text ``mounts``, or "" outside a container."""
    found = _OWN_ID.search(mounts)
    return found[1] if found else ""


def host_view_of(container: Mapping[str, Any]) -> HostView | None:
    """Return a container's image and bind mounts from its ``docker inspect`` output.

    Return None if the container does not run an Incident Commander image.
    """
    config = container.get("Config") or {}
    if OWN_LABEL not in (config.get("Labels") or {}):
        return None
    # Ignore volumes, which Docker manages and may delete with the container.
    mounts = [it for it in container.get("Mounts") or () if it.get("Type") == "bind"]
    lent = {str(it["Destination"]): str(it["Source"]) for it in mounts}
    return HostView(str(config["Image"]), lent)


async def current_host_view() -> HostView:
    """Return the image and bind mounts of the container that this process runs in.

    Outside a container, return a mapping that leaves all paths unchanged.

    Raises:
        CommandError: This process is in a container that Docker cannot inspect.
    """
    name = own_container_id(MOUNTS.read_text(errors="replace"))
    if not name:
        return NO_CONTAINER
    try:
        answer = await query_tool("docker", "inspect", "--type", "container", name)
        seat = host_view_of(json.loads(answer.text)[0])
    except OSError, ToolQueryError, ValueError, LookupError:
        seat = None
    if seat is None:
        raise CommandError(
            f"Docker cannot inspect this container. Start it with {DOCKER_RUN_OPTIONS}", exit_code=2
        )
    return seat
