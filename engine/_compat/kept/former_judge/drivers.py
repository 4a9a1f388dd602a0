"""By what names the drivers are known that make and mount volumes (pure)."""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from engine._compat.kept.former_judge.claims import Claim
from engine._compat.kept.former_judge.objects import Things
from engine._compat.kept.former_judge.services import MAX_NAMES

_BY_DRIVER = "/storage-provisioner"
"""How the annotation of a claim ends that names who makes its volume."""
_WORD = re.compile(r"[a-z0-9]{3,}")
_OF_VOLUMES = ("StorageClass", "PersistentVolume")
_SAYS_LITTLE = {
    *("agent", "cni", "csi", "driver", "provisioner", "storage", "com", "org"),
    *("daemonset", "deployment", "kubernetes"),
}


@lru_cache(MAX_NAMES)
def words_of(name: str) -> frozenset[str]:
    """Those by which two names may be known to belong together."""
    return frozenset(_WORD.findall(name.lower().replace("provider", " "))) - _SAYS_LITTLE


class Drivers:
    """One look at a namespace."""

    def __init__(self, things: Things) -> None:
        """Sort by name what volumes are made of."""
        self._claims = {it.title: it for it in things.claims}
        self._others = {it.title: it for it in things.others if it.kind in _OF_VOLUMES}

    def claims(self, titles: Iterable[str]) -> list[Claim]:
        """Those that there are."""
        return [self._claims[it] for it in titles if it in self._claims]

    def called(self, claim: Claim) -> Iterator[str]:
        """By what names the driver is known that makes and mounts a claim's volume."""
        marks = claim.metadata.annotations
        yield from (text for key, text in marks.items() if key.endswith(_BY_DRIVER))
        of_class = self._others.get(f"StorageClass {claim.spec.storage_class_name}")
        if of_class is not None:
            yield of_class.provisioner
        yield str(_part(self._volume(claim), "csi").get("driver") or "")

    def places(self, claim: Claim) -> Iterator[str]:
        """By which labels nodes are known that can have a claim's volume."""
        asked = _part(_part(self._volume(claim), "nodeAffinity"), "required")
        for term in asked.get("nodeSelectorTerms") or ():
            yield from (str(one.get("key")) for one in term.get("matchExpressions") or ())

    def _volume(self, claim: Claim) -> Mapping[str, Any]:
        volume = self._others.get(f"PersistentVolume {claim.spec.volume_name}")
        return volume.spec if volume is not None else {}


def _part(value: Mapping[str, Any], field: str) -> Mapping[str, Any]:
    part = value.get(field)
    return part if isinstance(part, Mapping) else {}
