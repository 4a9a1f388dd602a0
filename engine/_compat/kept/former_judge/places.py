"""Whether a workload itself is why its pods find no place, or no volume on their node (pure)."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.messages import (
    NO_PORT,
    is_of_several,
    is_too_much_for_new,
    may_be_one,
)
from engine._compat.kept.former_judge.mounts import HELD, LATE, Found
from engine._compat.kept.former_judge.objects import Things, Workload
from engine._compat.kept.former_judge.room import (
    holder_of_ports,
    holds_own_volume,
    only_place,
    outgrows,
    too_much_of,
)
from engine._compat.kept.former_judge.told import pattern_of
from engine._compat.kept.former_judge.uses import used_by
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

_CLAIM = "PersistentVolumeClaim "


class Places:
    """One look at a namespace."""

    def __init__(
        self,
        things: Things,
        around: Around,
        pods: Mapping[str, Sequence[Pod]],
        made: Mapping[str, Sequence[Workload]],
    ) -> None:
        """By a workload's uid: all its ``pods``, and what it has ``made`` that makes these."""
        self._things = things
        self._around = around
        self._pods = pods
        self._made = made

    def at_fault(self, workload: Workload, pod: Pod, well: Sequence[Pod], found: Found) -> Found:
        """The same, or that no node and no claim is to blame for it, but what the workload asks for."""
        if found[2] == NO_PORT:
            return self._of_ports(workload, found)
        if found[0] is not OrchestratorFindingKind.NO_ROOM and found[2] not in (HELD, LATE):
            return found
        own = {it.metadata.name for it in self._pods[workload.metadata.uid]}
        if found[2] in (HELD, LATE):
            among = self._things.claims if found[2] == LATE else None
            users = [
                it
                for thing in used_by(pod)
                for it in self._users.get(thing, ())
                if it.metadata.name not in own
            ]
            held = workload.kind != "StatefulSet" and holds_own_volume(pod, well, users, among)
            return (OrchestratorFindingKind.HOLDS, "", "") if held else found
        newest = newest_of(workload, self._made[workload.metadata.uid])
        asks = pattern_of(newest)
        others = (it for it in self._things.pods if it.metadata.name not in own)
        too_much = too_much_of(asks, self._things.nodes, others, found[2])
        if too_much:
            return OrchestratorFindingKind.NO_NODE_FITS, "", too_much
        placed = pod.condition("PodScheduled")
        said = [it.text for it in self._around.about("Pod", pod.metadata.name)]
        said.append((placed.message if placed else "") or "")
        if any(map(is_too_much_for_new, said)):
            return OrchestratorFindingKind.NO_NODE_FITS, "", "more than a new node would have"
        works = {one.uid for it in well for one in it.metadata.owner_references}
        older = [it for it in self._made[workload.metadata.uid] if it.metadata.uid in works]
        unplaced = [it for it in self._unplaced if it.metadata.name not in own] if older else []
        if newest not in older and any(
            outgrows(asks, pattern_of(it), unplaced, found[2]) for it in older
        ):
            return OrchestratorFindingKind.NO_NODE_FITS, "", "more than the release before"
        if older and newest not in older and any(map(may_be_one, said)):
            return OrchestratorFindingKind.NO_NODE_FITS, "", "beside its old pods"
        made = self._pods[workload.metadata.uid]
        place = only_place(workload, made, self._things.nodes, any(map(is_of_several, said)))
        return (OrchestratorFindingKind.FULL, place, found[2]) if place else found

    @cached_property
    def _users(self) -> defaultdict[str, list[Pod]]:
        """By a claim, the pods that use it."""
        found = defaultdict(list)
        for pod in self._things.pods:
            for thing in used_by(pod):
                if thing.startswith(_CLAIM):
                    found[thing].append(pod)
        return found

    @cached_property
    def _unplaced(self) -> list[Pod]:
        return [it for it in self._things.pods if not it.spec.node_name]

    def _of_ports(self, workload: Workload, found: Found) -> Found:
        """The same, or what runs and has the ports of nodes that a workload asks for."""
        parts = {it.metadata.uid for some in self._made.values() for it in some}
        running = (
            it
            for it in self._things.workloads
            if it is not workload
            and any(pod.spec.node_name for pod in self._pods[it.metadata.uid])
            and it.metadata.uid not in parts
        )
        holder = holder_of_ports(workload, running, self._things.services)
        return (OrchestratorFindingKind.HAS_PORT, holder, "") if holder else found


def newest_of(workload: Workload, made: Iterable[Workload]) -> Workload:
    """The newest release's ReplicaSet; the workload itself where it has none."""
    return max(made, key=lambda it: it.metadata.revision, default=workload)
