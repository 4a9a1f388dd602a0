"""The data that replacing a container affects: its volumes and the files that it wrote. No I/O."""

import posixpath
import re
from collections.abc import Iterable, Mapping

from engine.integrations.docker.spec import (
    ContainerSpec,
    Json,
    is_anonymous,
    mounts_of,
)
from engine.observe.platforms.discovered import kind_of

Volumes = Mapping[str, str]
"""The names of anonymous volumes, by their path in the container."""
_NO_DATA = re.compile(r"^/(var/)?(run|cache|lock)(/|$)|/(__pycache__|\.cache)(/|$)|\.(pid|sock)$")
_SCRATCH_VOLUME = re.compile(r"/(tmp|logs?|cache|run)(/|$)")
_SYSTEM_MOUNT = re.compile(
    r"^/(dev|proc|sys)(/|$)|\.(sock|conf|cfg|cnf|ini|toml|ya?ml|pem|crt|key)$"
    r"|^/etc/(localtime|timezone|hosts|passwd|group|machine-id|ssl(/.*)?|.*file|.*/conf\.d)$"
)
"""Other paths below /etc may hold data, because some applications keep their database there."""


def anonymous_volumes(container: Json) -> Volumes:
    """Return the anonymous volumes of a container, given its ``docker inspect``."""
    return {
        it["Destination"]: it["Name"]
        for it in container.get("Mounts") or ()
        if it.get("Type") == "volume" and is_anonymous(it["Name"])
    }


def returning_volumes(container: Json, wanted: ContainerSpec, saved: Volumes) -> Volumes:
    """Return those of the ``saved`` volumes that the replacement of ``container`` must mount again."""
    taken = {*mounts_of(wanted.definition), *anonymous_volumes(container)}
    return {path: name for path, name in saved.items() if path not in taken}


def declared_volumes(image: Json) -> set[str]:
    """Return the paths at which Docker creates an empty volume unless something is mounted there."""
    return {it.rstrip("/") for it in (image.get("Config") or {}).get("Volumes") or ()}


def is_data_store(spec: ContainerSpec, image: Json) -> bool:
    """Check whether an image is a known data store, or declares a volume for its data."""
    config = {**(image.get("Config") or {}), **spec.definition.config}
    programs = (word for key in ("Entrypoint", "Cmd") for word in (config.get(key) or ())[:1])
    names = (posixpath.basename(it).partition(":")[0] for it in (spec.image_name, *programs))
    has_data = any(not _SCRATCH_VOLUME.search(it) for it in declared_volumes(image))
    return has_data or any(kind_of(it)[1] for it in names)


def has_data_mount(spec: ContainerSpec, anonymous: Iterable[str]) -> bool:
    """Check whether a container can write to a mount that may hold data, given its anonymous volumes' paths."""
    host = spec.definition.host
    binds = (f"{it}:".split(":") for it in host.get("Binds", ()))
    read_only = [it[1] for it in binds if "ro" in it[2].split(",")]
    read_only += (it["Target"] for it in host.get("Mounts", ()) if it.get("ReadOnly"))
    lasting = (path for path, (kind, _) in mounts_of(spec.definition).items() if kind != "tmpfs")
    writable = {*lasting, *anonymous} - {it.rstrip("/") for it in read_only}
    return any(not (_SCRATCH_VOLUME.search(it) or _SYSTEM_MOUNT.search(it)) for it in writable)


def written_files(differences: str, container: Json) -> list[str]:
    """Return the paths in the output of ``docker diff`` that may hold data."""
    paths = {it[2:] for it in differences.splitlines() if it[:3] in ("A /", "C /")}
    paths -= {posixpath.dirname(it) for it in paths}
    paths -= {it["Destination"] for it in container.get("Mounts") or ()}
    return sorted(it for it in paths if not _NO_DATA.search(it))
