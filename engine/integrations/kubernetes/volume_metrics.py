"""The checks that the kubelet's volume metrics feed. No I/O."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.observe.checks.host import disks
from engine.observe.checks.host.disks import DiskEvaluator, Mount
from engine.observe.checks.model import CheckFinding
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.exporters.base import ExporterChecks, FleetView, readings_by
from engine.observe.telemetry.promql.exporters.hosts import disk_signals, filesystem_of
from engine.observe.telemetry.promql.naming import first_value


class VolumeChecks(ExporterChecks):
    """The persistent volumes of Kubernetes."""

    name = "kubelet volumes"
    anchors = ("kubelet_volume_stats_available_bytes",)
    checks = (disks.FULL, disks.FILLING)
    CLAIMS = "kube_pod_spec_volumes_persistentvolumeclaims_info"
    further_metrics = (CLAIMS,)
    further_labels = ("persistentvolumeclaim",)

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._disks = DiskEvaluator()

    def signals(self) -> dict[str, str]:
        """Return the signals of the volumes that are half full."""
        by = self._by("persistentvolumeclaim")
        parts = ("available_bytes", "capacity_bytes", "inodes_free", "inodes")
        free, size, inodes_free, inodes = (
            self._last(by, f"kubelet_volume_stats_{it}") for it in parts
        )
        return disk_signals(free, size, inodes_free, inodes, "")

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> Iterator[CheckFinding]:
        """Yield the findings of all volumes."""
        namer, users = self.fleet.namer, defaultdict[tuple[str, str], set[str]](set)
        found = readings_by((it for it in samples if not namer.objection(it.labels)), _claim)
        for row in self.fleet.inventory.rows.get(self.CLAIMS, ()):
            if _claim(row) in found:
                users[_claim(row)].add(namer.workload(row))
        filesystems = [
            filesystem_of(
                Mount("/".join(key), key[1], "", is_writable=True, is_frozen=False),
                it,
                filter(namer.is_monitored, users.get(key) or [namer.claimant(key[1], it.labels)]),
            )
            for key, it in found.items()
        ]
        for _, finding in self._disks.evaluate(filesystems, now_ms):
            # The path of the volume inside its pod is unknown.
            yield replace(finding, next_command="")


def _claim(row: Labels) -> tuple[str, str]:
    return first_value(row, labels.NAMESPACE), row.get("persistentvolumeclaim", "")
