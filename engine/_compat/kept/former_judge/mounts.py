"""Why a pod's volumes are not there, or a node does not mount them (pure)."""

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.machine_words import is_of_machine, lacks_driver
from engine._compat.kept.former_judge.volume_words import is_held, is_late, is_of_volume, volumes_in
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

HELD = "another node has it"
LACKS = "cannot mount such a volume"
LATE = "does not mount a volume in time"
MOUNTS = (
    "FailedMount",
    "FailedAttachVolume",
    "FailedMapVolume",
    "FailedSync",
    "FailedPrepareDynamicResources",
    "FailedMountOnFilesystemMismatch",
)
"""Reasons of events about volumes and devices that a node does not give to a pod."""
Found = tuple[OrchestratorFindingKind, str, str]
"""Kind, thing at fault (empty for whatever made the pod), and detail."""


class Mounts:
    """Reads what is said of volumes in one look at a namespace."""

    def __init__(self, around: Around) -> None:
        """Begin with what is around the pods."""
        self._around = around
        self._supplies = around.supplies

    def of_claim(self, claim: str, detail: str) -> Found:
        """A claim without a volume, or what it lacks itself."""
        kind, lacked = self._supplies.lacked_by(claim)
        return (kind, lacked, "") if lacked else (OrchestratorFindingKind.NO_VOLUME, claim, detail)

    def of_volumes(self, pod: Pod, text: str) -> Found:
        """What a node means that tells of volumes which it cannot attach or mount."""
        thing = self._supplies.source(pod, volumes_in(text))
        if lacks_driver(text):
            return OrchestratorFindingKind.NODE, f"Node {pod.spec.node_name}", LACKS
        if is_of_machine(text) and not thing.startswith("PersistentVolume"):
            return (
                OrchestratorFindingKind.NODE,
                f"Node {pod.spec.node_name}",
                "cannot write a volume",
            )
        if not thing:
            return OrchestratorFindingKind.CANNOT_START, "", "a volume cannot be mounted"
        if "non-existent" in text:
            return OrchestratorFindingKind.MISSING, thing, ""
        if is_late(text) and self._supplies.claims_twice(pod, thing):
            return OrchestratorFindingKind.CANNOT_START, "", "two of its volumes are one claim"
        if is_late(text) and self._supplies.is_there(thing):
            return OrchestratorFindingKind.NODE, f"Node {pod.spec.node_name}", LATE
        holder = self._around.lost_node(thing) if is_held(text) else ""
        if holder:
            return OrchestratorFindingKind.NODE, f"Node {holder}", "not ready"
        if is_held(text):
            return OrchestratorFindingKind.NO_VOLUME, thing, HELD
        volume = next(iter(volumes_in(text)), "") if self._supplies.is_bound(thing) else ""
        if volume and is_of_volume(text):
            return OrchestratorFindingKind.NO_VOLUME, f"PersistentVolume {volume}", ""
        return self.of_claim(thing, "")
