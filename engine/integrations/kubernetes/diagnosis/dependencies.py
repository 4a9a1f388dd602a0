"""The dependencies of a pod: the objects that it references and the Services that it calls. No I/O."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any

from engine.integrations.kubernetes.diagnosis.state import Pod

MAX_SCANNED_CHARS = 65_536
"""Number of characters of a pod's environment and commands that are searched for Services."""
MAX_CACHED_TEXTS = 4_096
"""Number of settings whose addresses are cached. Each diagnosis searches the same ones."""
MAX_CACHED_FILES = 256
_URL = re.compile(r"://(?:[^/@\s]{0,200}@)?([a-z][a-z0-9.-]{0,252}(?::\d{2,5})?)")
_SCHEME = re.compile(r"[a-z][a-z0-9+.-]{0,20}://(?:[^/@\s]{0,200}@)?")
_HOST = re.compile(
    r"(?<![^\s,;=\"'(])([a-z][a-z0-9-]{0,62}(?:\.[a-z0-9-]{1,63}){0,6})(?::(\d{2,5})(?!\d))?(?![\w.-])"
)
"""Matches a possible host name, alone or followed by a port, a path or another name."""
_CONFIG_MAP_REFERENCE = re.compile(
    r"(?:\bCONFIG_\w+_NAME|configmaps?)=(?:\S+/)?([a-z0-9][a-z0-9.-]*)"
)
"""Matches a variable or argument that names a ConfigMap."""
_SOURCES = {
    "secret": ("Secret", "secretName"),
    "configMap": ("ConfigMap", "name"),
    "persistentVolumeClaim": ("PersistentVolumeClaim", "claimName"),
    "secretRef": ("Secret", "name"),
    "configMapRef": ("ConfigMap", "name"),
    "secretKeyRef": ("Secret", "name"),
    "configMapKeyRef": ("ConfigMap", "name"),
}
"""For each source field of a volume or variable, the object kind and the key that holds its name."""


def _sources_of(part: Mapping[str, Any]) -> Iterator[str]:
    """Yield each Secret, ConfigMap or volume claim that a pod's volume or variable requires.

    Optional references are skipped.
    """
    for field, (kind, key) in _SOURCES.items():
        reference = part.get(field)
        if isinstance(reference, dict) and not reference.get("optional"):
            yield f"{kind} {reference.get(key) or reference.get('name')}"
    for it in (part.get("projected") or {}).get("sources") or ():
        yield from _sources_of(it)


def volume_source(pod: Pod, volume: Mapping[str, Any]) -> str:
    """Return the object behind a volume, such as ``Secret orders-key``.

    Return an empty string for a volume without one, such as a host path.
    """
    if "ephemeral" in volume:
        return f"PersistentVolumeClaim {pod.metadata.name}-{volume.get('name')}"
    return next(_sources_of(volume), "")


def containers(pod: Pod) -> Sequence[Mapping[str, Any]]:
    """Return all containers of a pod, in start order."""
    return (*pod.spec.init_containers, *pod.spec.containers)


def _variables(pod: Pod) -> list[Mapping[str, Any]]:
    return [it for one in containers(pod) for it in one.get("env") or ()]


def referenced_objects(pod: Pod) -> set[str]:
    """Return the objects that a pod mounts or takes its environment from."""
    parts = [it.get("valueFrom") or {} for it in _variables(pod)]
    parts += [it for one in containers(pod) for it in one.get("envFrom") or ()]
    found = {volume_source(pod, it) for it in pod.spec.volumes}
    return found.union(*map(_sources_of, parts)) - {""}


def mentioned_config_maps(pod: Pod) -> set[str]:
    """Return the ConfigMaps that a pod reads itself, according to its variables and arguments."""
    words = [f"{it.get('name')}={it.get('value')}" for it in _variables(pod)]
    words += [str(word) for it in containers(pod) for word in it.get("args") or ()]
    return {
        f"ConfigMap {name}"
        for name in _CONFIG_MAP_REFERENCE.findall(" ".join(words)[:MAX_SCANNED_CHARS])
    }


def called_services(pod: Pod) -> dict[str, int]:
    """Return the names of the Services that a pod may call, each with its port (0 if none is given).

    The names come from the pod's environment and commands. Only names in the pod's own namespace
    are included.
    """
    words = [str(it.get("value") or "") for it in _variables(pod)]
    for it in containers(pod):
        words += map(str, (*(it.get("command") or ()), *(it.get("args") or ())))
    return dict(services_in(" ".join(words), pod.metadata.namespace))


@lru_cache(MAX_CACHED_TEXTS)
def services_in(text: str, namespace: str) -> tuple[tuple[str, int], ...]:
    """Return the possible names of Services of ``namespace`` in a text, each with its port or 0."""
    found = _HOST.findall(_SCHEME.sub(" ", text[:MAX_SCANNED_CHARS]))
    ports = {_service_in(host, namespace): int(port or 0) for host, port in found}
    return tuple(it for it in sorted(ports.items()) if it[0] not in ("", "localhost"))


@lru_cache(MAX_CACHED_FILES)
def urls_in(text: str) -> str:
    """Return the hosts and ports of the URLs in a file's text, separated by spaces."""
    return " ".join(dict.fromkeys(_URL.findall(text)))


def _service_in(host: str, namespace: str) -> str:
    """Return the Service name in a host such as ``rows``, ``rows.shop.svc`` or ``rows-0.rows``.

    Return an empty string for an external host.
    """
    words = host.split(".")
    for index, name in enumerate(words[:2]):
        behind = words[index + 1 :]
        if not behind or behind == [namespace] or behind[:2] == [namespace, "svc"]:
            return name
    return ""
