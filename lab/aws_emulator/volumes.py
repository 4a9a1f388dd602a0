"""EFS volumes for emulated tasks. Each access point maps to a local directory.

The emulator stores only the names of file systems and access points; ``launcher.Volumes`` rewrites
paths so that local processes find the directories. As on AWS, two access points with the same path
share a directory. Their user IDs are ignored: all tasks run as the user who started the emulator.
"""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from lab.aws_emulator.ministack_hooks import add_binds, in_process_client


def install(directory: Path) -> None:
    """Mount the EFS volumes of each ECS task definition as subdirectories of the given directory."""

    def binds(definition: Mapping[str, Any], container: Mapping[str, Any]) -> list[str]:
        sources = {_read(volume, "name"): volume for volume in definition.get("volumes", [])}
        found = []
        for mount in container.get("mountPoints", []):
            volume = sources.get(mount.get("sourceVolume"))
            source = volume_directory(volume, directory, path_of_access_point) if volume else None
            if source is not None:
                found.append(f"{source}:{mount['containerPath']}:rw")
        return found

    add_binds(binds)


def path_of_access_point(point: str) -> str:
    """Return an access point's root path, or its ID if the emulator does not know it."""
    from botocore.exceptions import ClientError

    try:
        found = in_process_client("efs").describe_access_points(AccessPointId=point)
    except ClientError:
        return point
    for known in found["AccessPoints"]:
        return str(known.get("RootDirectory", {}).get("Path", point))
    return point


def volume_directory(
    volume: Mapping[str, Any], directory: Path, path_of: Callable[[str], str]
) -> Path | None:
    """Return the local directory for a task definition's volume, or None if it is not on EFS."""
    efs = _read(volume, "efsVolumeConfiguration", "EFSVolumeConfiguration")
    if not isinstance(efs, Mapping):
        return None
    system = _read(efs, "fileSystemId", "FilesystemId", "FileSystemId")
    access = _read(efs, "authorizationConfig", "AuthorizationConfig")
    point = _read(access, "accessPointId", "AccessPointId") if isinstance(access, Mapping) else None
    inside = str(_read(efs, "rootDirectory", "RootDirectory") or "/").strip("/")
    # These names come from the API, so they must not be able to escape ``directory``.
    entered = path_of(str(point)) if point else "root"
    parts = [part for part in (str(system), *entered.split("/"), *inside.split("/")) if part]
    if any(part in {".", ".."} or "/" in part or ":" in part for part in parts):
        return None
    return directory.joinpath(*parts)


def _read(mapping: Mapping[str, Any], *names: str) -> Any:  # noqa: ANN401 - JSON of others
    """Return the value of the first key in ``names`` that exists.

    CloudFormation and the API capitalize keys differently, so both spellings are tried.
    """
    for name in names:
        for spelling in (name, name[0].upper() + name[1:]):
            if spelling in mapping:
                return mapping[spelling]
    return None
