"""A workload with its pods, and what is said of it by itself (pure)."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from functools import cached_property

import msgspec

from engine._compat.kept.former_judge.containers import WAITS
from engine._compat.kept.former_judge.labels import Labelled
from engine._compat.kept.former_judge.objects import Service, Workload
from engine._compat.kept.former_judge.once import once
from engine.consensus.cluster.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Metadata, Pod

NO_CHOICE = "default"
"""Whom pods act as that name nobody."""
_DATABASE = re.compile(r"(?:^|[/-])(?:postgres|postgis|mysql|mariadb|mongo|mssql|cockroach|neo4j)")
"""In the names of images of what nobody uses as a cache."""
_LASTS = {"persistentVolumeClaim", "hostPath", "nfs", "csi", "ephemeral"}
"""Volumes that may outlive a pod."""
_NAMED = re.compile(r"Nodes|[A-Za-z][A-Za-z0-9]{0,39} [a-z0-9][a-z0-9.-]{0,252}")


class Told(msgspec.Struct, frozen=True, dict=True, eq=False):
    """A workload that nobody else made, with its pods and what is said of it."""

    workload: Workload
    pods: Sequence[Pod]
    complaints: tuple[OrchestratorFinding, ...]
    released_ms: int
    """When its newest release was made."""
    is_same_again: bool = False
    """Whether that differs from the one before in nothing that it runs."""

    @cached_property
    def made(self) -> Sequence[Pod]:
        """Its pods, and what new ones are made from."""
        return (*self.pods, pattern_of(self.workload))

    @cached_property
    def title(self) -> str:
        """``Deployment orders``."""
        return self.workload.title

    @cached_property
    def is_ill(self) -> bool:
        """Whether none of its pods works."""
        first = next(iter(self.complaints), None)
        return first is not None and first.meaning.keeps_from_work and not first.serves

    @property
    def only_suffers(self) -> bool:
        """Whether nothing says more than that its pods end or are not ready."""
        first = next(iter(self.complaints), None)
        return first is not None and first.meaning.keeps_from_work and first.meaning.is_symptom

    @property
    def forgets(self) -> bool:
        """Whether it is a database whose data is gone with its pods."""
        specs = [it.spec for it in self.made]
        images = (str(one.get("image")) for it in specs for one in it.containers)
        volumes = [one for it in specs for one in it.volumes]
        in_pods = any("emptyDir" in it for it in volumes) and self.workload.kind == "StatefulSet"
        lasts = any(not _LASTS.isdisjoint(it) for it in volumes)
        return not lasts and (in_pods or any(map(_DATABASE.search, images)))

    @cached_property
    def nodes(self) -> Set[str]:
        """Where its pods are; empty text for nowhere yet."""
        return frozenset(it.spec.node_name for it in self.pods)

    @cached_property
    def is_killed(self) -> bool:
        """Whether its pods are ended of late for what they take, though they work in between."""
        return any(it.kind is OrchestratorFindingKind.OUT_OF_MEMORY for it in self.complaints[:1])

    @property
    def waits(self) -> bool:
        """Whether its own first containers go on, which wait for somebody."""
        return any(it.detail == WAITS for it in self.complaints[:1])

    def blames(self, thing: str) -> bool:
        """Whether that is what is wrong with it, by its own pods alone."""
        return any(it.thing == thing for it in self.complaints[:1])

    @property
    def may_be_of_node(self) -> bool:
        """Whether its machine may have brought that, too."""
        return self.only_suffers or any(
            it.kind is OrchestratorFindingKind.NO_IMAGE and not it.is_new_release
            for it in self.complaints[:1]
        )


def because(
    first: OrchestratorFinding,
    kind: OrchestratorFindingKind,
    thing: str,
    *,
    detail: str = "",
    suffers: bool = False,
) -> OrchestratorFinding:
    """The same trouble, by its cause."""
    return msgspec.structs.replace(first, kind=kind, thing=thing, detail=detail, suffers=suffers)


def behind(services: Iterable[Service], told: Iterable[Told]) -> dict[str, list[Told]]:
    """By Service, the workloads whose pods it looks for, also before there are any."""
    made = [(it, labels) for it in told for labels in _labels(it)]
    there = Labelled(made, lambda it: it[1].items())
    return {
        it.metadata.name: list(dict.fromkeys(one for one, _ in there.having(it.spec.selector)))
        if it.spec.selector
        else []
        for it in services
    }


def _labels(told: Told) -> Iterator[Mapping[str, str]]:
    yield told.workload.spec.labels
    if told.pods:
        yield told.pods[0].metadata.labels


@once
def pattern_of(workload: Workload) -> Pod:
    """What its pods are made from, as if it were one of them."""
    try:
        pattern = msgspec.convert(workload.spec.template or {}, Pod)
    except msgspec.ValidationError:
        pattern = Pod(Metadata())
    namespace = workload.metadata.namespace
    metadata = msgspec.structs.replace(pattern.metadata, namespace=namespace)
    return msgspec.structs.replace(pattern, metadata=metadata)


def is_of_node(pod: Pod) -> bool:
    """Whether a pod needs nobody in the cluster to be connected, or to find others by their names."""
    return pod.spec.host_network and pod.spec.dns_policy != "ClusterFirstWithHostNet"


def maker_of(pod: Pod) -> str:
    """What made it, as it says itself; else its own title."""
    owner = next(iter(pod.metadata.owner_references), None)
    return f"{owner.kind} {owner.name}" if owner and owner.name else f"Pod {pod.metadata.name}"


def account_of(workload: Workload) -> str:
    """As whom its pods act."""
    return pattern_of(workload).spec.service_account_name or NO_CHOICE


def may_be_passed_on(thing: str) -> bool:
    """Whether it is an object as the cluster names it, and no other words."""
    return bool(_NAMED.fullmatch(thing))
