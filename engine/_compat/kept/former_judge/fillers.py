"""Who has taken a node's memory or disk, so that others are thrown out there (pure)."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence, Set
from functools import cached_property

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.messages import taken_in
from engine._compat.kept.former_judge.objects import Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.room import amount
from engine._compat.kept.former_judge.told import Told
from engine._compat.kept.former_judge.uses import used_by
from engine.consensus.cluster.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

_ON_NODE = re.compile(r"local|host|node")
"""What is in the names of storage classes whose volumes are folders of a node."""
_MEMORY = "memory"


class Fillers:
    """One look at a namespace, once each workload is judged by itself."""

    def __init__(self, things: Things, around: Around, told: Sequence[Told]) -> None:
        """Remember who is where."""
        self._things = things
        self._around = around
        self._told = told

    def of(
        self, told: Told, complaint: OrchestratorFinding
    ) -> tuple[OrchestratorFindingKind, str] | None:
        """Who has filled the node that a complaint is about.

        That is who wrote gigabytes to it, took its memory, or else alone keeps data there. Kubernetes throws out
        others, too: it does not count what is in volumes.
        """
        works = complaint.kind is OrchestratorFindingKind.AILS_BESIDE
        if not complaint.thing.startswith("Node ") or (
            complaint.kind is not OrchestratorFindingKind.NODE and not works
        ):
            return None
        taken = self._most_taken(complaint.thing)
        if taken is not None:
            _, title, kind = taken
            return (complaint.kind if works else kind), title
        if "DiskPressure" not in complaint.detail:
            return None
        keepers = self._keepers(complaint.thing)
        is_other = len(keepers) == 1 and told.title not in keepers
        return (OrchestratorFindingKind.OUT_OF_STORAGE, next(iter(keepers))) if is_other else None

    @once_a_look
    def _most_taken(self, node: str) -> tuple[float, str, OrchestratorFindingKind] | None:
        """Who had the most there; None where nobody was thrown out for it."""
        there = self._there[node]
        return max((it for told, pod in there for it in self._taken(told, pod)), default=None)

    @cached_property
    def _there(self) -> defaultdict[str, list[tuple[Told, Pod]]]:
        """By ``Node node-a``, the pods that are or were there."""
        found = defaultdict(list)
        for it in self._told:
            for pod in it.pods:
                found[f"Node {pod.spec.node_name}"].append((it, pod))
        return found

    def _taken(self, told: Told, pod: Pod) -> Iterator[tuple[float, str, OrchestratorFindingKind]]:
        """How much a pod had that was thrown out for it."""
        said = [it.text for it in self._around.about("Pod", pod.metadata.name)]
        for what, had, asked in filter(None, map(taken_in, (pod.status.message, *said))):
            excess = amount(had) - amount(asked)
            if what != _MEMORY:
                yield excess, told.title, OrchestratorFindingKind.OUT_OF_STORAGE
            elif excess > amount(asked):
                # A program may need more than it asked for; twice as much is nobody's plan.
                yield excess, told.title, OrchestratorFindingKind.OUT_OF_MEMORY

    @once_a_look
    def _keepers(self, node: str) -> Set[str]:
        """What has data on the node's own disk."""
        local = {
            it.title
            for it in self._things.claims
            if _ON_NODE.search(it.spec.storage_class_name or "")
        }
        there = self._there[node] if local else ()
        return {told.title for told, pod in there if not local.isdisjoint(used_by(pod))}
