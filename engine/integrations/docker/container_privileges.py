"""Selects the settings that decide what a container may do, and who can reach it. No I/O.

Docker has too many of them to list, so every setting counts unless it is known to grant nothing.
"""

import re
from typing import Any

from engine.integrations.docker.spec import Definition
from engine.observe.changes.undo_risks import granting_options

_GRANTS_NOTHING = re.compile(
    r"Cmd|Entrypoint|WorkingDir|Healthcheck|Stop\w+|Hostname|Domainname|Tty|OpenStdin|StdinOnce"
    r"|ExposedPorts|RestartPolicy|LogConfig|Init|ShmSize|Ulimits|PidsLimit|Oom\w+|(?:Kernel)?Memory\w*"
    r"|Cpu\w+|NanoCpus|Blkio\w+"
)
_DESCRIPTIVE_LABEL = re.compile(
    r"org\.(?:opencontainers|label-schema)\.|(?:.*[._-])?(?:version|revision|commit|description|maintainer)$"
    r"|traefik\.\w+\.services\.[^.]+\.loadbalancer\.(?:server\.(?:port|scheme)|healthcheck)"
)
"""A proxy or another controller may act on any other label."""
_LOOPBACK = ("127.", "::1")


def privileges_of(definition: Definition) -> dict[str, Any]:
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
    found["PortBindings"] = sorted(
        _audience(inner_port, binding)
        for inner_port, bindings in found.get("PortBindings", {}).items()
        for binding in bindings or ()
    )
    found["Tmpfs"] = {
        path: [option for option in options.split(",") if option and not option.startswith("size=")]
        for path, options in found.get("Tmpfs", {}).items()
    }
    found["Cmd"] = granting_options(
        word for name in ("Entrypoint", "Cmd") for word in settings.get(name) or ()
    )
    return found


def _audience(inner_port: str, binding: dict[str, str]) -> str:
    address = binding.get("HostIp") or "0.0.0.0"  # noqa: S104 - Docker's default.
    if address.startswith(_LOOPBACK):
        return "loopback"
    return f"{address}:{binding.get('HostPort')}:{inner_port}"
