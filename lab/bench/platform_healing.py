"""A repair strategy that imitates an orchestrator's self-healing, for comparison. No I/O."""

from chaos.fleet.rulebook import FAILURE_THRESHOLD, rollback_actions
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.core.types import Repair, RestartService, ServiceName
from engine.telemetry.samples import HealthCheckResult
from engine.telemetry.sliding_window import SlidingWindow


class SelfHealingPlatform:
    """A model of liveness probes, restart policy and progress deadline, with Kubernetes defaults."""

    def __init__(self, manifest: Manifest, asks_every_s: int = 10, backs_off_s: int = 10) -> None:
        """Set the interval between liveness probes and the initial restart backoff, which then doubles."""
        self._manifest = manifest
        self._asks_every_s, self._backs_off_s = asks_every_s, backs_off_s
        self._looks = 0
        self._failed: dict[ServiceName, int] = {}
        self._restarts: dict[ServiceName, int] = {}
        self._not_before: dict[ServiceName, int] = {}

    def step(self, window: SlidingWindow, now_ms: int) -> Repair | None:
        """Advance by one second and return the repair to perform, if any."""
        self._looks += 1
        asks = self._looks % self._asks_every_s == 0
        for spec in self._manifest.service:
            status = window.status(spec.name)
            if status is None or status.generation is None:
                continue
            if asks:
                answers = window.answers(spec.name, now_ms - 1_500, now_ms)
                is_ill = bool(answers) and answers[-1] is not HealthCheckResult.WELL
                self._failed[spec.name] = self._failed.get(spec.name, 0) + 1 if is_ill else 0
            is_hung = self._failed.get(spec.name, 0) >= FAILURE_THRESHOLD
            if status.alive and not is_hung:
                continue
            if now_ms < self._not_before.get(spec.name, 0):
                continue
            times = self._restarts[spec.name] = self._restarts.get(spec.name, 0) + 1
            self._failed[spec.name] = 0
            self._not_before[spec.name] = now_ms + 1_000 * self._backs_off_s * 2 ** (times - 1)
            # A release that never becomes ready is rolled back.
            back = next(rollback_actions(status, now_ms), None) if times > 1 else None
            return back or RestartService(spec.name, status.generation)
        return None
