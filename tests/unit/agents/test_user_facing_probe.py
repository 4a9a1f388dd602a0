"""With only process status as telemetry, the user-facing probe opens and resolves incidents."""

import pytest
from msgspec.structs import replace

from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.telemetry.cadence import UNDECLARED, cadence_of
from engine.observe.telemetry.samples import USERS, LinkObservation, Observation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.fleet import service_rows
from engine.stream.state import Health
from tests.cluster_harness import DETECTION, MANIFEST, PAYMENTS
from tests.shop_stream import GATEWAY, ServiceImpairment, SimulatedShop
from tests.unit.agents.test_several_incidents import ActingSwarm

EVERY_S = 2


class OnlyAPage(SimulatedShop):
    """A shop in which each agent probes one URL every two seconds. There are no metrics or logs."""

    requests = refused = 0

    def live(self, seconds: int, *windows: SlidingWindow, lost: float = 0.0) -> None:
        for _ in range(seconds):
            if self.seconds % EVERY_S == 0:
                self.requests += 1
                self.refused += self.harm.get(GATEWAY, ServiceImpairment()).error_share > 0
            super().live(1, *windows, lost=lost)

    def observe(self) -> list[Observation]:
        page = LinkObservation(
            self.now_ms, USERS, GATEWAY, self.requests, self.refused, 0, 30 * self.requests
        )
        return [*(it for it in super().observe() if isinstance(it, StatusObservation)), page]


def test_a_failing_probe_opens_an_incident_that_resolves_only_when_the_probe_passes() -> None:
    swarm = ActingSwarm()
    swarm.stream = OnlyAPage(seed=3, manifest=MANIFEST)
    for window in swarm.windows.values():
        window.cadence, window.is_rehearsal = UNDECLARED, False
    swarm.live(90)
    assert swarm.incidents == []

    swarm.stream.harm[GATEWAY] = ServiceImpairment(error_share=1.0)
    swarm.live(12)
    (incident,) = swarm.incidents
    assert incident.subject == MANIFEST.slo.subject
    swarm.live(30)
    assert not incident.status.is_closed, "nobody was served meanwhile"

    swarm.stream.harm[GATEWAY] = ServiceImpairment()
    swarm.until_all_closed(20)


def test_a_service_failing_its_check_during_user_impact_is_marked_broken_and_restarted() -> None:
    swarm = ActingSwarm()
    swarm.stream = OnlyAPage(seed=3, manifest=MANIFEST)
    for window in swarm.windows.values():
        window.cadence, window.is_rehearsal = UNDECLARED, False
    swarm.live(90)
    now_ms = swarm.stream.now_ms
    hangs = OrchestratorFinding(
        OrchestratorFindingKind.FAILS_PROBE,
        "Deployment payments",
        now_ms,
        "does not answer in time",
    )
    status = swarm.stream.status[PAYMENTS]

    swarm.stream.status[PAYMENTS] = replace(status, findings=(hangs,))
    swarm.stream.harm[GATEWAY] = ServiceImpairment(error_share=1.0)

    assert swarm.until_acted(25) == [PAYMENTS]
    row = service_rows(swarm.windows[DETECTION], swarm.stream.now_ms)[PAYMENTS]
    assert (row.health, row.note) == (Health.BROKEN, "fails its probe (does not answer in time)")


@pytest.mark.parametrize("is_counted", [False, True])
def test_another_incident_does_not_resolve_one_while_users_are_still_affected(
    *, is_counted: bool
) -> None:
    swarm = ActingSwarm()
    if not is_counted:
        swarm.stream = OnlyAPage(seed=3, manifest=MANIFEST)
    for window in swarm.windows.values():
        window.cadence, window.is_rehearsal = cadence_of(is_demo=is_counted), is_counted
    swarm.live(90)
    swarm.stream.harm[GATEWAY] = ServiceImpairment(error_share=1.0)
    swarm.live(50)
    first = swarm.incidents[0]
    assert first.subject == MANIFEST.slo.subject

    swarm.stream.kill("payments")
    swarm.live(40)

    assert "payments" in {it.subject for it in swarm.incidents}
    assert not first.status.is_closed, "every request of theirs fails"
