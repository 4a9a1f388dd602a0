"""The environment and arguments of a workload, from its template and ConfigMaps. No I/O.

Secrets are never read.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from engine.observe.platforms.discovered import StartupSettings

NODE = "_node"
"""A placeholder for the host of the pod's own node. No service can have this name."""
_NODE_FIELD_PATHS = ("status.hostIP", "spec.nodeName")
_REFERENCE = re.compile(r"\$\(([\w.-]+)\)")
MAX_EXPANDED_CHARS = 253
"""Maximum length of a substituted value, which is that of a host name. It prevents exponential expansion."""

ConfigMaps = Mapping[tuple[str, str], Mapping[str, str]]
"""The data of each ConfigMap, by namespace and name."""


def config_maps_in(listed: Mapping[str, Any]) -> ConfigMaps:
    """Parse the output of ``kubectl get configmaps -o json``."""
    return {
        (str(it["metadata"].get("namespace", "")), str(it["metadata"]["name"])): it.get("data")
        or {}
        for it in listed.get("items") or ()
    }


def uses_config_maps(pod: Mapping[str, Any]) -> bool:
    """Check whether a pod's ``spec`` references a ConfigMap."""
    return "configMap" in str(pod)


def texts_in(pod: Mapping[str, Any], namespace: str, maps: ConfigMaps) -> Iterator[str]:
    """Yield a pod's variables as ``NAME=value``, and its commands and arguments."""
    for container in (*pod["containers"], *(pod.get("initContainers") or ())):
        known: dict[str, str] = {}
        for source in container.get("envFrom") or ():
            name = str((source.get("configMapRef") or {}).get("name"))
            for key, value in maps.get((namespace, name), {}).items():
                known[f"{source.get('prefix') or ''}{key}"] = value
        for variable in container.get("env") or ():
            known[str(variable.get("name"))] = _value(variable, namespace, maps, known)
        yield from (f"{name}={value}" for name, value in known.items())
        for key in ("command", "args"):
            yield from (_expand_variables(str(it), known) for it in container.get(key) or ())


def _value(
    variable: Mapping[str, Any], namespace: str, maps: ConfigMaps, known: Mapping[str, str]
) -> str:
    source = variable.get("valueFrom") or {}
    if (source.get("fieldRef") or {}).get("fieldPath") in _NODE_FIELD_PATHS:
        return NODE
    key_ref = source.get("configMapKeyRef") or {}
    held = maps.get((namespace, str(key_ref.get("name"))), {}).get(str(key_ref.get("key")))
    return _expand_variables(str(variable.get("value") or ""), known) or held or ""


def _expand_variables(text: str, known: Mapping[str, str]) -> str:
    """Expand variable references such as ``http://$(HOST):8080``, as Kubernetes does."""

    def value(found: re.Match[str]) -> str:
        held = known.get(found[1], found[0])
        return held if len(held) <= MAX_EXPANDED_CHARS else found[0]

    return _REFERENCE.sub(value, text)


def pod_startup_settings(
    pod: Mapping[str, Any], namespace: str, maps: ConfigMaps
) -> StartupSettings:
    """Return a pod's startup settings: its variables, arguments and mounted ConfigMap files."""
    return StartupSettings(texts_in(pod, namespace, maps), _lines_in(pod, namespace, maps))


def _lines_in(pod: Mapping[str, Any], namespace: str, maps: ConfigMaps) -> Iterator[str]:
    for volume in pod.get("volumes") or ():
        sources = [volume, *((volume.get("projected") or {}).get("sources") or ())]
        for source in sources:
            name = str((source.get("configMap") or {}).get("name"))
            for text in maps.get((namespace, name), {}).values():
                yield from text.splitlines()
