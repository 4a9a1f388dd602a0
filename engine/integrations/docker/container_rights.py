"""Selects the settings that decide what a container may do, and who can reach it. No I/O.

Docker has too many of them to list, so every setting counts unless it is known to grant nothing.
"""

import re
from typing import Any

from engine.integrations.docker.spec import Definition

_GRANTS_NOTHING = re.compile(
    r"Cmd|Entrypoint|WorkingDir|Healthcheck|Stop\w+|Hostname|Domainname|Tty|OpenStdin|StdinOnce"
    r"|ExposedPorts|RestartPolicy|LogConfig|Init|ShmSize|Ulimits|PidsLimit|Oom\w+|(?:Kernel)?Memory\w*"
    r"|Cpu\w+|NanoCpus|Blkio\w+|Tmpfs"
)
_DESCRIPTIVE_LABEL = re.compile(
    r"org\.(?:opencontainers|label-schema)\.|(?:.*[._-])?(?:version|revision|commit|description|maintainer)$"
    r"|traefik\.\w+\.services\.[^.]+\.loadbalancer\.(?:server\.(?:port|scheme)|healthcheck)"
)
"""A proxy or another controller may act on any other label."""
_LOOPBACK = ("127.", "::1")


def rights_of(definition: Definition) -> dict[str, Any]:
    """Return the settings that an undo changes only with approval. The sources of mounts are left out."""
    settings = {**definition.config, **definition.host, "Networks": sorted(definition.networks)}
    found = {name: value for name, value in settings.items() if not _GRANTS_NOTHING.fullmatch(name)}
    labels = found.get("Labels", {})
    found["Labels"] = {name: labels[name] for name in labels if not _DESCRIPTIVE_LABEL.match(name)}
    binds = (bind.removesuffix(":rw").split(":", 1)[-1] for bind in found.get("Binds", ()))
    found["Binds"] = sorted(bind for bind in binds if ":" in bind)
    found["Mounts"] = sorted(
        mount["Target"] for mount in found.get("Mounts", ()) if mount.get("ReadOnly")
    )
    published = (each for port in found.get("PortBindings", {}).values() for each in port or ())
    found["PortBindings"] = sorted(map(_audience, published))
    return found


def _audience(binding: dict[str, str]) -> str:
    address = binding.get("HostIp") or "0.0.0.0"  # noqa: S104 - Docker's default.
    return "loopback" if address.startswith(_LOOPBACK) else f"{address}:{binding.get('HostPort')}"
