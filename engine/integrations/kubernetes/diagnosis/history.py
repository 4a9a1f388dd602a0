"""The times of changes that Kubernetes objects do not record themselves. No I/O."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from engine.integrations.kubernetes.diagnosis.cluster import NamespaceSnapshot
from engine.observe.fleet.findings import OrchestratorFinding

MAX_DELETED_SERVICES = 256
"""Number of deleted Services that are remembered. Preview environments delete many."""


class FindingHistory:
    """What the successive snapshots of one namespace have shown.

    A state that the first snapshot already had gets no time, so that it is not taken for new.
    """

    def __init__(self) -> None:
        self.scaled_to_zero_ms: dict[str, int] = {}
        """When each workload was scaled to zero, by title."""
        self.deleted_ms: dict[str, int] = {}
        """When each Service was deleted, by name."""
        self.short_since_ms: dict[str, int] = {}
        """Since when each workload has been seen with too few working pods, by title."""
        self._running: set[str] = set()
        self._services: set[str] = set()
        self._flaws: dict[tuple[str, ...], int] = {}

    def with_first_times(
        self, findings: Mapping[str, Sequence[OrchestratorFinding]]
    ) -> dict[str, tuple[OrchestratorFinding, ...]]:
        """Return each workload's findings, giving a lasting routing flaw the time that it first had.

        Otherwise any later edit of the same object would make an old flaw look new.
        """
        before, self._flaws = self._flaws, {}

        def dated(title: str, it: OrchestratorFinding) -> OrchestratorFinding:
            if not it.meaning.blocks_requests:
                return it
            key = (title, it.kind, it.thing, it.detail)
            self._flaws[key] = before.get(key, it.since_ms)
            return replace(it, since_ms=self._flaws[key])

        return {title: tuple(dated(title, it) for it in own) for title, own in findings.items()}

    def observe(self, cluster: NamespaceSnapshot) -> None:
        """Record how ``cluster`` differs from the previous snapshot."""
        now_ms, workloads = cluster.now_ms, cluster.things.workloads
        stopped = {it.title for it in workloads if it.replicas == 0}
        scaled = dict.fromkeys(self._running, now_ms) | self.scaled_to_zero_ms
        self.scaled_to_zero_ms = {it: scaled[it] for it in stopped & scaled.keys()}
        self._running = {it.title for it in workloads if it.replicas}
        self.short_since_ms = {
            it.title: self.short_since_ms.get(it.title, now_ms)
            for it in workloads
            if sum(map(cluster.works, cluster.pods.get(it.title, ()))) < (it.replicas or 0)
        }
        if cluster.is_listed("Service"):
            services = {it.metadata.name for it in cluster.kinds["Service"]}
            deleted = self.deleted_ms | dict.fromkeys(sorted(self._services - services), now_ms)
            left = [it for it in deleted.items() if it[0] not in services]
            self.deleted_ms, self._services = dict(left[-MAX_DELETED_SERVICES:]), services
