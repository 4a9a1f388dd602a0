"""Why a pod has no node yet (pure)."""

from collections.abc import Iterator

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.events import NOT_PLACED, Event
from engine._compat.kept.former_judge.messages import is_of_taint, no_place_in, not_made_in
from engine._compat.kept.former_judge.mounts import Found, Mounts
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod


class Unplaced:
    """Reads what is said of such pods in one look at a namespace."""

    def __init__(self, around: Around, mounts: Mounts) -> None:
        """Begin with what is around them."""
        self._around = around
        self._supplies = around.supplies
        self._mounts = mounts

    def why(self, pod: Pod, *, is_late: bool) -> Iterator[Found]:
        """Why it has no node; where nobody says so, it has to be ``is_late``."""
        placed = pod.condition("PodScheduled")
        said = [
            it
            for it in self._around.about("Pod", pod.metadata.name)
            if it.reason == "FailedScheduling"
        ]
        newest = max(said, key=self._says_most, default=Event())
        text = (placed.message if placed else "") or newest.text
        if not text:
            lost = self._around.nodes_at_fault("") if self._around.has_ill_nodes else []
            for name in lost:
                yield OrchestratorFindingKind.NODE, f"Node {name}", self._around.ails(name)
            if not lost and is_late:
                unbound = self._supplies.claim(pod)
                if unbound and not self._supplies.is_bound(unbound):
                    yield self._mounts.of_claim(unbound, "not bound")
                else:
                    yield OrchestratorFindingKind.NOT_STARTED, "", NOT_PLACED
            return
        kind, named = not_made_in(text)
        if named:
            yield kind, named, ""
            return
        nodes_ail = self._around.has_ill_nodes or self._around.has_cordoned_nodes
        kind, detail = no_place_in(text, nodes_ail=nodes_ail)
        choosy = self._around.choosy_nodes if is_of_taint(text) else []
        if kind is OrchestratorFindingKind.NO_NODE_FITS and choosy:
            yield from (
                (OrchestratorFindingKind.NODE, f"Node {it}", "takes no such pods") for it in choosy
            )
            return
        if kind is OrchestratorFindingKind.NO_VOLUME:
            # Only where a volume is can be in conflict with where a pod may run.
            has_volume = "affinity conflict" in text or "Volume's node affinity" in text
            yield self._mounts.of_claim(self._supplies.claim(pod, has_volume=has_volume), detail)
        elif kind is OrchestratorFindingKind.NODE:
            for name in self._around.nodes_at_fault(detail) or [""]:
                yield kind, f"Node {name}" if name else "Nodes", detail
        else:
            yield kind, "" if kind is OrchestratorFindingKind.NO_NODE_FITS else "Nodes", detail

    def _says_most(self, event: Event) -> tuple[int, bool, int]:
        """The newest; of one moment, what names an object that there is not, else what was told most often."""
        kind, thing = not_made_in(event.text)
        is_exact = kind is OrchestratorFindingKind.QUOTA or self._supplies.is_absent(thing)
        return event.last_ms, is_exact, event.count or 1
