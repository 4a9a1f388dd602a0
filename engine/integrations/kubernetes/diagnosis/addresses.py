"""The Service addresses in a workload's configuration, and where each is set. No I/O."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from engine.integrations.kubernetes.diagnosis.dependencies import (
    MAX_SCANNED_CHARS,
    containers,
    services_in,
    urls_in,
    volume_source,
)
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.state import Pod

MAX_SETTINGS = 512
"""Number of variables, commands and files of one workload that are searched for addresses."""


class ServiceAddress(NamedTuple):
    """A host name in a workload's configuration that may be the name of a Service."""

    name: str
    port: int
    """The port, or 0 if none is given."""
    field: str
    """The field that contains the address, such as ``env DB_URL`` or ``data.DB_URL``."""
    config_map: str = ""
    """The title of the ConfigMap that has the field. Empty if the pod template has it."""


def configured_addresses(
    pod: Pod, namespace: str, objects: Mapping[str, KubernetesObject]
) -> list[ServiceAddress]:
    """Return the addresses in a pod's variables and commands, and in the ConfigMaps that it uses.

    ``objects`` holds the namespace's objects by title. In a mounted file, only URLs count.
    """
    settings = zip(range(MAX_SETTINGS), _settings(pod, objects), strict=False)
    return [
        ServiceAddress(name, port, field, config_map)
        for _, (field, text, config_map) in settings
        for name, port in services_in(text, namespace)
    ]


def _settings(pod: Pod, objects: Mapping[str, KubernetesObject]) -> Iterator[tuple[str, str, str]]:
    """Yield the field, the text and the ConfigMap of each setting of a pod."""

    def entries(title: str) -> Mapping[str, object]:
        return (objects[title].data or {}) if title in objects else {}

    for container in containers(pod):
        for variable in container.get("env") or ():
            yield f"env {variable.get('name')}", str(variable.get("value") or ""), ""
            if source := (variable.get("valueFrom") or {}).get("configMapKeyRef"):
                title, key = f"ConfigMap {source.get('name')}", str(source.get("key"))
                yield f"data.{key}", str(entries(title).get(key, "")), title
        for field in ("command", "args"):
            yield field, " ".join(map(str, container.get(field) or ())), ""
        for source in container.get("envFrom") or ():
            title = f"ConfigMap {(source.get('configMapRef') or {}).get('name')}"
            yield from ((f"data.{key}", str(it), title) for key, it in entries(title).items())
    for volume in pod.spec.volumes:
        if (title := volume_source(pod, volume)).startswith("ConfigMap "):
            for key, it in entries(title).items():
                yield f"data.{key}", urls_in(str(it)[:MAX_SCANNED_CHARS]), title
