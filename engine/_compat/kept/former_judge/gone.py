"""Pods that will not come back, and whether others have taken their place (pure)."""

from collections.abc import Sequence

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import Workload
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod


def made_up_for(pods: Sequence[Pod], newest: Workload, around: Around) -> set[str]:
    """The pods that were thrown out or lost with their node, while as many others as there should be are there.

    Whatever keeps these from working is what matters: the node that the first were on is not theirs.
    """
    gone = {
        it.metadata.name: it for it in pods if it.status.phase == "Failed" or around.is_lost(it)
    }
    there = [it for it in pods if it.metadata.name not in gone] if gone else []
    if newest.kind != "DaemonSet":
        return set(gone) if len(there) >= (newest.spec.replicas or 1) else set()
    nodes = {it.spec.node_name for it in there}
    works = any(it.is_ready for it in there)
    # Nobody elsewhere needs what only serves a node that is lost.
    return {
        name
        for name, it in gone.items()
        if it.spec.node_name in nodes or (works and around.is_lost(it))
    }


def beside(found: Found) -> Found:
    """The same, as something that keeps nothing from working."""
    kind, thing, detail = found
    return (
        (OrchestratorFindingKind.AILS_BESIDE if kind is OrchestratorFindingKind.NODE else kind),
        thing,
        detail,
    )
