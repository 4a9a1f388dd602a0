"""Reads and saves the files that a container wrote outside its volumes.

``docker diff`` visits every file of the image, and ``docker commit`` often does. An overlay driver
keeps the written files in one directory, so the time to copy that does not depend on the image.
"""

import asyncio
import posixpath
import shutil
import tarfile
import tempfile
from contextlib import suppress
from pathlib import Path

from engine.integrations.docker import api
from engine.integrations.docker.container_data import written_files
from engine.integrations.docker.images import copy_name
from engine.integrations.docker.inventory import OWN_LABEL
from engine.integrations.docker.spec import Json
from engine.integrations.docker.state import ONE_OFF, PROJECT
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

COPY_TIMEOUT_S = 120.0
"""Time for one step of saving the files of a container."""
MAX_ARCHIVE_BYTES = 128 << 20
"""Docker itself saves a larger layer, so that the archive cannot fill the ledger's disk."""
MIN_FREE_BYTES = 256 << 20
"""The space that an import must leave for creating and starting a container."""
TEMPORARY_LABELS = {OWN_LABEL: "true", ONE_OFF: "True", PROJECT: ""}
"""The project is cleared, because an image that Compose has built would pass on that label."""
_MOUNT = "/incident-commander-layer"
_EXPORT = """
(ulimit -f "$4" && docker cp "$1:$2/." - >"$3"); code=$?
docker rm --volumes "$1"; exit $code
"""
"""The only volumes of the temporary container are those that Docker has just created for it."""


async def save_layer(container: Json, name: str, directory: Path) -> bool:
    """Save a stopped container's files as an image, if that is fast. Return whether they are safe."""
    with (
        suppress(OSError, StateUnavailableError),
        tempfile.NamedTemporaryFile(dir=directory, prefix="layer-") as archive,
    ):
        if (listing := await _export(container, archive.name)) is None:
            return False
        if not written_files(listing, container):
            return True
        if not await asyncio.to_thread(_has_space, container, Path(archive.name)):
            return False
        importing = ("docker", "import", archive.name, copy_name(name, container["Id"]))
        return not (await tools.run(importing, COPY_TIMEOUT_S)).code
    return False


def _has_space(container: Json, archive: Path) -> bool:
    """Check whether Docker's disk has room for the archive, by the nearest directory that is visible."""
    for directory in Path(container["GraphDriver"]["Data"]["UpperDir"]).parents:
        with suppress(OSError):
            return shutil.disk_usage(directory).free >= archive.stat().st_size + MIN_FREE_BYTES
    return False


async def save_files(container: Json, name: str, directory: Path) -> str:
    """Save a stopped container's files as an image. Return why that failed, or an empty string."""
    if await save_layer(container, name, directory):
        return ""
    copy = copy_name(name, container["Id"])
    try:
        return (await tools.run(("docker", "commit", container["Id"], copy), COPY_TIMEOUT_S)).why
    except StateUnavailableError as error:
        return str(error)


async def list_files(container: Json) -> str:
    """Return the paths that a container wrote, in the format of ``docker diff``."""
    with tempfile.NamedTemporaryFile(prefix="layer-") as archive:
        listing = await _export(container, archive.name)
    if listing is None:
        return await tools.tool_stdout(("docker", "diff", container["Id"]), COPY_TIMEOUT_S)
    return listing


async def _export(container: Json, archive: str) -> str | None:
    """Copy the writable layer to ``archive`` and list it. Return None if it cannot be copied.

    A container that is never started mounts the layer, so this needs only access to Docker.
    """
    layer = ((container.get("GraphDriver") or {}).get("Data") or {}).get("UpperDir")
    if not layer:
        return None
    mount = {"Type": "bind", "Source": layer, "Target": _MOUNT, "ReadOnly": True}
    body = {
        "Image": container["Image"],
        "Entrypoint": ["never-started"],
        "Labels": TEMPORARY_LABELS,
        "HostConfig": {"NetworkMode": "none", "Mounts": [mount]},
    }
    if not (reader := (await api.post("/containers/create", body)).id):
        return None
    argv = ("sh", "-c", _EXPORT, "sh", reader, _MOUNT, archive, str(MAX_ARCHIVE_BYTES // 512))
    # With a callback, the script also removes its container after a cancellation.
    if (await tools.run(argv, COPY_TIMEOUT_S, lambda _: None)).code:
        return None
    return await asyncio.to_thread(_list_archive, archive)


def _list_archive(archive: str) -> str | None:
    try:
        with tarfile.open(archive, "r:") as entries:
            # An overlay marks a deleted file with a character device.
            paths = [posixpath.normpath(f"/{it.name}") for it in entries if not it.ischr()]
    except tarfile.TarError:
        return None
    return "".join(f"A {it}\n" for it in paths if it != "/")
