"""Rules that tell a container's mounted configuration files from its data and logs. No I/O.

An undo overwrites configuration files, so a file counts as data if there is doubt.
"""

import re
from pathlib import PurePosixPath
from typing import NamedTuple

from engine.integrations.docker.spec import Json

_CONFIG_SUFFIXES = frozenset({
    ".conf", ".cfg", ".cnf", ".ini", ".toml", ".yml", ".yaml", ".properties", ".hcl", ".vcl",
    ".env", ".template", ".map", ".acl", ".config",
})  # fmt: skip
_CONFIG_NAME = re.compile(r"caddyfile|corefile|\.env|.*(?:config|settings)[\w.-]*\.(?:json|xml|php|py|rb|js)")  # fmt: skip
_CONFIG_DIRECTORY = re.compile(r"etc|conf|cfg|configs?|configuration|settings|.+\.d")
_DATA_DIRECTORY = re.compile(
    r"\..*|data|db|logs?|cache|te?mp|uploads?|backups?|sessions?|storage|node_modules|vendor"
)
_NEVER = re.compile(
    r".*\.(?:log(?:\.\d+)?|db|sqlite3?|rdb|aof|pid|lock|sock|bak|swp|orig|gz|zip|tar|dump|sql|csv"
    r"|pem|crt|cer|key|csr|p12|pfx|jks|mmdb)|.*~|acme\.json|nodes\.conf|sentinel.*\.conf"
    r"|(?:docker-)?compose.*\.ya?ml"
)
"""Data, certificates (an undo must not reverse a renewal), files that Redis rewrites, and Compose's."""
_SYSTEM_SOURCE = re.compile(
    r"/(?:etc|home|root|var|usr|opt|srv|tmp)?"
    r"|/(?:proc|sys|dev|run|lib|boot|var/(?:run|log|lib/docker)|usr/(?:share|lib|bin))(?:/.*)?"
    r"|/etc/(?:ssl|pki|letsencrypt)(?:/.*)?"
    r"|/etc/(?:localtime|timezone|hosts|hostname|resolv\.conf|machine-id|os-release|passwd|group|shadow)"
)
"""Parts of the host that monitoring agents and others mount, and that belong to no service."""
_SECRETS = PurePosixPath("/run/secrets")


class BindMount(NamedTuple):
    """A file or directory of the host that a container mounts."""

    source: str
    target: PurePosixPath
    is_read_only: bool

    @property
    def is_secret(self) -> bool:
        """Whether this is a Compose secret, whose rotation is recorded but never undone."""
        return self.target.is_relative_to(_SECRETS)


def bind_mounts(container: Json) -> list[BindMount]:
    """Return the bind mounts of a container that may contain its configuration."""
    return [
        BindMount(it["Source"], PurePosixPath(it["Destination"]), not it.get("RW"))
        for it in container.get("Mounts") or ()
        if it.get("Type") == "bind" and not _SYSTEM_SOURCE.fullmatch(it["Source"])
    ]


def is_mounted_config(mount: BindMount) -> bool:
    """Check whether a file that is mounted by itself is configuration."""
    names = {mount.target.name.lower(), PurePosixPath(mount.source).name.lower()}
    if any(_NEVER.fullmatch(it) for it in names):
        return False
    is_known = any(map(_has_config_name, names)) or _is_config_directory(mount.target.parent)
    return is_known or mount.is_read_only


def is_config_in(mount: BindMount, relative: PurePosixPath) -> bool:
    """Check whether a file below a mounted directory is configuration."""
    name, inside = relative.name.lower(), mount.target / relative
    if _NEVER.fullmatch(name) or (name.startswith(".") and name != ".env"):
        return False
    if _is_config_directory(inside.parent):
        is_fixed = mount.is_read_only or inside.is_relative_to("/etc")
        return _has_config_name(name) or (
            is_fixed and inside.suffix in {"", ".json", ".xml", ".lua"}
        )
    is_data = _DATA_DIRECTORY.fullmatch(mount.target.name.lower())
    return mount.is_read_only and not is_data and _has_config_name(name)


def may_contain_config(mount: BindMount, relative: PurePosixPath) -> bool:
    """Check whether a subdirectory of a mounted directory is searched for configuration."""
    return _is_config_directory(mount.target / relative)


def _has_config_name(name: str) -> bool:
    return PurePosixPath(name).suffix in _CONFIG_SUFFIXES or bool(_CONFIG_NAME.fullmatch(name))


def _is_config_directory(path: PurePosixPath) -> bool:
    """Check whether the last telling name in a path suggests configuration rather than data."""
    for name in reversed([it.lower() for it in path.parts]):
        if _DATA_DIRECTORY.fullmatch(name):
            return False
        if _CONFIG_DIRECTORY.fullmatch(name):
            return True
    return False
