"""Cluster snapshots from ``kubectl``, stored on disk."""

import json
import lzma
import re
from pathlib import Path
from typing import Any, NamedTuple

Thing = dict[str, Any]
HERE = Path(__file__).parent
_UNREAD = ("managedFields", "resourceVersion", "selfLink")
_OF_MACHINE = ("nodeInfo", "images", "addresses", "daemonEndpoints", "hostIP")
_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


_NAME_SERVER = re.compile(r" on [\d.]+:53: dial udp [\d.]+:53")


class Snapshot(NamedTuple):
    """One namespace with its nodes, and the accepted root-cause objects (none if healthy)."""

    name: str
    at_fault: tuple[str, ...]
    at: str
    items: list[Thing]


def read(path: Path) -> list[Snapshot]:
    with lzma.open(path, "rt") as file:
        return [Snapshot(it[0], tuple(it[1]), *it[2:]) for it in json.load(file)]


def write(path: Path, found: list[Snapshot]) -> None:
    kept = [
        it._replace(items=[_short(one) for one in it.items if one.get("type") != "Normal"])
        for it in found
    ]
    text = json.dumps(kept, separators=(",", ":"))
    text = _NAME_SERVER.sub("", text).replace("registry-1.docker.io", "registry.example")
    path.write_bytes(lzma.compress(text.encode(), preset=9 | lzma.PRESET_EXTREME))


def _short(thing: Thing) -> Thing:
    """Strip fields that are internal to the cluster or describe the host machine."""
    metadata = {key: value for key, value in thing["metadata"].items() if key not in _UNREAD}
    marks = {
        key: value for key, value in metadata.get("annotations", {}).items() if key != _APPLIED
    }
    found = thing | {"metadata": metadata | {"annotations": marks}}
    if "status" in thing:
        status = thing["status"].items()
        found["status"] = {key: value for key, value in status if key not in _OF_MACHINE}
    return found
