"""Computation of Compose's config hash, which shows whether a container matches its files. No I/O.

``config --hash`` omits what ``up`` resolves before it creates a container: the values of an
``env_file``, and the containers whose network, volumes or processes are shared. ``config --format
json`` has those values, so its output is hashed here the way ``up`` does it. If any variant
matches, the definition is unchanged.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import Any

import msgspec

_LEFT_OUT = {"build", "env_file", "pull_policy", "scale"}
_HASHED_BY_OLD_VERSIONS = ("depends_on", "profiles")
"""Keys that only newer versions of Compose leave out of the hash."""
_SHARED = ("network_mode", "ipc", "pid")
_GO_JSON_ESCAPES = {"&": b"\\u0026", "<": b"\\u003c", ">": b"\\u003e", "\u2028": b"\\u2028", "\u2029": b"\\u2029"}  # fmt: skip


def hashes_of(definition: Mapping[str, Any], containers: Mapping[str, str]) -> Iterator[str]:
    """Yield the config hashes that different Compose versions compute for a service's definition.

    ``containers`` maps service names to container IDs.
    """
    whole = {key: value for key, value in definition.items() if key not in _LEFT_OUT}
    if isinstance(whole.get("deploy"), dict):
        whole["deploy"] = {key: it for key, it in whole["deploy"].items() if key != "replicas"}
    for key in _SHARED:
        service = str(whole.get(key, "")).removeprefix("service:")
        if service in containers and service != whole[key]:
            whole[key] = f"container:{containers[service]}"
    if whole.get("volumes_from"):
        whole["volumes_from"] = [_source(str(it), containers) for it in whole["volumes_from"]]
    for count in range(len(_HASHED_BY_OLD_VERSIONS) + 1):
        for gone in combinations(_HASHED_BY_OLD_VERSIONS, count):
            yield _hash_of(whole, gone)


def _source(volumes: str, containers: Mapping[str, str]) -> str:
    """Return the container that a ``volumes_from`` entry (``db:ro``, ``container:db:ro``) names."""
    first, *rest = volumes.split(":")
    return rest[0] if first == "container" and rest else containers.get(first, first)


def _hash_of(whole: Mapping[str, Any], gone: Sequence[str]) -> str:
    text = msgspec.json.encode({key: value for key, value in whole.items() if key not in gone})
    for sign, written in _GO_JSON_ESCAPES.items():
        text = text.replace(sign.encode(), written)
    return hashlib.sha256(text).hexdigest()
