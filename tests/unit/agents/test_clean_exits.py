"""A database exits with code 0 after SIGTERM. Five agents restart it and no other service."""

from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    InstanceId,
    Operation,
    PlanAssessed,
    PlanProposed,
    ServiceName,
)
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.samples import USERS, LinkObservation, StatusObservation
from engine.outputs.summary.actions import changes_before
from tests.cluster_harness import MANIFEST
from tests.unit.agents.test_sources import LONG_AGO_MS, Fleet

POSTGRES = ServiceName("postgres")


class Site(Fleet):
    """A site whose pages need the database. Each agent requests one page per second."""

    failed = ended_ms = 0

    def live(self, seconds: int, *, pages_fail: bool = False) -> list[Operation]:
        operations: list[Operation] = []
        for _ in range(seconds):
            self.failed += pages_fail
            self.report(
                LinkObservation(self.now_ms, USERS, "gateway", self.now_ms // 1_000, self.failed)
            )
            operations += self.pass_s(1)
        return operations

    def report(self, *seen) -> None:
        """Report all services as running, except the database after it has exited."""
        super().report(
            *(self._with_end(it) if isinstance(it, StatusObservation) else it for it in seen)
        )

    def _with_end(self, seen: StatusObservation) -> StatusObservation:
        if not self.ended_ms:
            return seen
        life = ProcessLifecycle(ProcessLifecycleState.ENDED, self.ended_ms)
        ended = ServiceStatus(POSTGRES, False, InstanceId(7, LONG_AGO_MS, "1"), "code 0", life=life)
        runs = tuple(ended if it.name == POSTGRES else it for it in seen.status.services)
        return StatusObservation(seen.at_ms, FleetStatus(runs))


def test_a_database_that_exited_cleanly_is_restarted_once_pages_fail() -> None:
    site = Site()
    site.live(20)
    site.ended_ms = site.now_ms
    assert MANIFEST.is_server(POSTGRES)
    site.live(20)
    assert not site.harness.state_machine.open_incidents

    operations = site.live(20, pages_fail=True)

    proposed = [it for it in operations if isinstance(it, PlanProposed)]
    assert proposed
    assert {action.service for it in proposed for action in it.plan.actions} == {POSTGRES}
    verdicts = {it.verdict for it in operations if isinstance(it, PlanAssessed)}
    assert AssessmentVerdict.ACCEPT in verdicts
    assert AssessmentVerdict.REJECT not in verdicts
    (incident,) = site.harness.state_machine.open_incidents
    before = changes_before(incident, site.harness.state_machine, site.now_ms)
    assert [it.text for it in before] == ["postgres exited by itself"]
