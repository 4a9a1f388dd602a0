"""What pods are supplied with: claims and their volumes, settings and accounts, and which of them there are (pure)."""

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from functools import cached_property

from engine._compat.kept.former_judge.events import Event
from engine._compat.kept.former_judge.messages import not_made_in
from engine._compat.kept.former_judge.objects import Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.others import Other
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

_CLAIM = "PersistentVolumeClaim"
_MADE_FOR_CLAIM = "pvc-"
"""How the names of volumes begin that the cluster makes itself."""
_OF_ACCOUNT = "kube-api-access-"
"""How the names of volumes begin that the cluster gives to each pod."""
_VOLUMES = {
    "secret": ("Secret", "secretName"),
    "configMap": ("ConfigMap", "name"),
    "persistentVolumeClaim": (_CLAIM, "claimName"),
}


class Supplies:
    """One look at a namespace."""

    def __init__(self, things: Things, about: Callable[[str, str], Sequence[Event]]) -> None:
        """``about`` has the events of an object, by its kind and name."""
        self._things = things
        self._about = about
        own = {it.metadata.namespace for it in things.workloads} | {""}
        self._titles = {it.title for it in things.others if it.metadata.namespace in own}
        self._titles |= {f"Service {it.metadata.name}" for it in things.services}
        self._titles |= {
            f"{_CLAIM} {it.metadata.name}" for it in things.claims if it.metadata.namespace in own
        }
        self._kinds = {it.partition(" ")[0] for it in self._titles}
        if things.is_whole:
            self._kinds.add("ConfigMap")  # Of which there may be none.

    def source(self, pod: Pod, volumes: Sequence[str]) -> str:
        """The object that one of the volumes is made of; claims first, as they take time.

        Empty for what is no object, such as a folder of the node.
        """
        if volumes and all(it.startswith(_OF_ACCOUNT) for it in volumes):
            return ""
        own = {str(it.get("name")): _source(it, pod) for it in pod.spec.volumes}
        found = self._bound | own
        known = sorted(
            (found[it] for it in volumes if found.get(it)),
            key=lambda it: not it.startswith(_CLAIM),
        )
        if known:
            return known[0]
        made = next((it for it in volumes if it.startswith(_MADE_FOR_CLAIM)), "")
        if made:
            return self.claim(pod) or f"PersistentVolume {made}"
        return "" if own.keys() & set(volumes) else self.claim(pod)

    def claim(self, pod: Pod, *, has_volume: bool = False) -> str:
        """The pod's claim that has no volume, or has one, else its first; empty where it has none."""
        own = [it for it in (_source(it, pod) for it in pod.spec.volumes) if it.startswith(_CLAIM)]
        bound = self._bound_claims
        if not own:
            own = self._claims_called_as(pod, bound)
        return next((it for it in own if (it in bound) == has_volume), next(iter(own), ""))

    def _claims_called_as(self, pod: Pod, bound: Set[str]) -> list[str]:
        """Those that may be meant where a pod's own volumes are not told: by its name, else the only one in doubt."""
        name = pod.metadata.name
        there = [it.metadata.name for it in self._things.claims]
        found = [it for it in there if name.startswith(f"{it}-") or it.endswith(f"-{name}")]
        if not found and not pod.spec.volumes:
            unbound = [it for it in there if f"{_CLAIM} {it}" not in bound]
            found = next((it for it in (unbound, there) if len(it) == 1), [])
        return [f"{_CLAIM} {it}" for it in found]

    def claims_twice(self, pod: Pod, thing: str) -> bool:
        """Whether two volumes of a pod are the same claim: the node mounts one, and waits for the other."""
        own = [_source(it, pod) for it in pod.spec.volumes]
        return thing.startswith(_CLAIM) and own.count(thing) > 1

    @once_a_look
    def lacked_by(self, thing: str) -> tuple[OrchestratorFindingKind, str]:
        """The object for which a claim has no volume, by its own events: one that is missing, a quota, an account."""
        if thing in self._bound_claims:
            return OrchestratorFindingKind.NO_VOLUME, ""
        kind, _, name = thing.partition(" ")
        found = [it for it in (not_made_in(it.text) for it in self._about(kind, name)) if it[1]]
        # Volumes that people make need only the name of a class.
        found = [it for it in found if it[1] not in self._named_classes]
        left = (it.title for it in self._claimed if it.is_left_by(name))
        found += [(OrchestratorFindingKind.NO_VOLUME, it) for it in left]
        return next(iter(found), (OrchestratorFindingKind.NO_VOLUME, ""))

    @cached_property
    def _named_classes(self) -> Set[str]:
        return {f"StorageClass {it.spec.get('storageClassName')}" for it in self._things.others}

    @cached_property
    def _claimed(self) -> Sequence[Other]:
        """What belongs to a claim, as volumes do."""
        return [it for it in self._things.others if "claimRef" in it.spec]

    def is_bound(self, claim: str) -> bool:
        """Whether a claim has a volume."""
        return claim in self._bound_claims

    @cached_property
    def _bound_claims(self) -> Set[str]:
        return set(self._bound.values())

    def is_there(self, thing: str) -> bool:
        """Whether a volume could be made of it: a claim that has its own, or settings that exist."""
        return self.is_bound(thing) or (thing in self._titles and not thing.startswith(_CLAIM))

    def is_absent(self, thing: str) -> bool:
        """Whether there is no such object, though others of its kind are told of."""
        return thing not in self._titles and thing.partition(" ")[0] in self._kinds

    def lacked_volumes(self, pod: Pod) -> list[str]:
        """What a pod's volumes should be made of, and there is not."""
        needed = (it for it in pod.spec.volumes if not _may_lack(it))
        return list(filter(self.is_absent, (_source(it, pod) for it in needed)))

    @cached_property
    def _bound(self) -> dict[str, str]:
        """By volume, the claim that has it."""
        return {
            it.spec.volume_name: f"{_CLAIM} {it.metadata.name}"
            for it in self._things.claims
            if it.has_volume
        }


def _source(volume: Mapping[str, object], pod: Pod) -> str:
    """``Secret orders-key`` of a pod's volume; empty for what is no object."""
    if "ephemeral" in volume:
        return f"{_CLAIM} {pod.metadata.name}-{volume.get('name')}"
    return next(objects_of(volume), "")


def _may_lack(volume: Mapping[str, object]) -> bool:
    """Whether it can be made without what it names; the cluster itself adds those of several parts."""
    optional = any(isinstance(it, dict) and it.get("optional") for it in volume.values())
    return optional or "projected" in volume


def objects_of(volume: Mapping[str, object]) -> Iterator[str]:
    """Each object that a volume is made of."""
    for field, (kind, named) in _VOLUMES.items():
        told = volume.get(field)
        if isinstance(told, dict):
            yield f"{kind} {told.get(named) or told.get('name')}"
    for field in ("projected", "csi"):
        told = volume.get(field)
        if not isinstance(told, dict):
            continue
        for it in told.get("sources") or ():
            yield from objects_of(it)
        provider = (told.get("volumeAttributes") or {}).get("secretProviderClass")
        if provider:
            yield f"SecretProviderClass {provider}"
