"""Who should connect the pods of a node, and does not (pure)."""

from collections.abc import Iterable, Mapping, Sequence

from engine._compat.kept.former_judge.admission import Admission
from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import Things, Workload
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.pods import Pods
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

SEVERAL = 2
"""So many do not fail on one node, or work on all others, by chance."""


class Connectors:
    """The DaemonSets of one look at a namespace."""

    def __init__(
        self,
        things: Things,
        pods: Mapping[str, Sequence[Pod]],
        around: Around,
        reader: Pods,
        admission: Admission,
    ) -> None:
        """``pods`` are those of a workload, by its uid."""
        sets = [it for it in things.workloads if it.kind == "DaemonSet"]
        self._sets = [(it, pods.get(it.metadata.uid, ())) for it in sets]
        self._around = around
        self._reader = reader
        self._admission = admission

    @once_a_look
    def of(self, node: str) -> str:
        """What has a pod on every node, and one in trouble on this: that is what connects the others."""
        for it, pods in self._sets:
            own = (pod for pod in pods if pod.spec.node_name == node)
            ails = any(not thing for pod in own for _, thing, _ in self._reader.complaints(pod))
            well = [pod for pod in pods if ails and self._reader.is_well(pod)]
            if ails and not works_elsewhere(it, node, well):
                return it.title
        return ""

    def _lacked_on(self, node: str) -> list[str]:
        """What DaemonSets would need there, and there is not."""
        own = (pod for _, pods in self._sets for pod in pods if pod.spec.node_name == node)
        told = (it for pod in own for it in self._reader.complaints(pod))
        return sorted({thing for kind, thing, _ in told if kind is OrchestratorFindingKind.MISSING})

    @once_a_look
    def awaited_by(self, node: str) -> Found | None:
        """For whom a node waits that is not ready; None where it does not wait.

        That may be one whose pods the cluster refuses to make, or the only one that has some, but none there: it may
        not tolerate something.
        """
        if not self._around.waits_for_network(node):
            return None
        without = [it for it, pods in self._sets if not pods]
        for kind, thing, detail in (it for it, _ in self._admission.refusals(without)):
            if kind is OrchestratorFindingKind.NO_ANSWER:
                return kind, thing, detail
        connector = self.of(node)
        lacked = [] if connector else self._lacked_on(node)
        if len(lacked) == 1:
            return OrchestratorFindingKind.MISSING, lacked[0], ""
        if not connector and self._around.waits_for_network(node, says_so=True):
            there = {it.title: {pod.spec.node_name for pod in pods} for it, pods in self._sets}
            absent = [title for title, nodes in there.items() if nodes and node not in nodes]
            connector = absent[0] if len(absent) == 1 else ""
        return OrchestratorFindingKind.NO_NETWORK, connector or f"Node {node}", "not ready"


def works_elsewhere(workload: Workload, node: str, well: Iterable[Pod]) -> bool:
    """Whether a node is all in which a pod that fails there differs from those that work."""
    elsewhere = {it.spec.node_name for it in well} - {node}
    return workload.kind == "DaemonSet" and len(elsewhere) >= SEVERAL


def is_elsewhere(node: str, well: Iterable[Pod]) -> bool:
    """Whether the same program has been started on another node, so that it is not why it is not on this."""
    return any(it.spec.node_name != node for it in well)
