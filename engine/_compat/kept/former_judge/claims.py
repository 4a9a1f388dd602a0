"""Claims of volumes, as ``kubectl get -o json`` prints them (pure)."""

import msgspec

from engine.integrations.kubernetes.diagnosis.state import Metadata


class ClaimSpec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a claim."""

    volume_name: str = ""
    storage_class_name: str | None = ""
    access_modes: tuple[str, ...] | None = ()


class ClaimStatus(msgspec.Struct, frozen=True):
    """``status`` of a claim."""

    phase: str = ""


class Claim(msgspec.Struct, frozen=True):
    """A PersistentVolumeClaim."""

    metadata: Metadata
    spec: ClaimSpec = ClaimSpec()
    status: ClaimStatus = ClaimStatus()

    @property
    def title(self) -> str:
        """``PersistentVolumeClaim data``."""
        return f"PersistentVolumeClaim {self.metadata.name}"

    @property
    def has_volume(self) -> bool:
        """Whether the volume that it names is its own: one may name any before it gets that."""
        return bool(self.spec.volume_name) and self.status.phase != "Pending"

    @property
    def is_for_one_node(self) -> bool:
        """Whether pods of one node at a time may have its volume."""
        modes = self.spec.access_modes or ()
        return bool(modes) and all(it.startswith("ReadWriteOnce") for it in modes)
