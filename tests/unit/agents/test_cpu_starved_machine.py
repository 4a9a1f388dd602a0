"""While the machine is short of CPU, latency alone opens no incident and triggers no repair."""

import pytest

from engine.agents.diagnosis import service_ranking as diagnosis
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    AssessmentVerdict,
    EndSession,
    FaultKind,
    Hypothesis,
    RestartService,
    ServiceName,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

CATALOG, PAYMENTS = ServiceName("catalog"), ServiceName("payments")
PUNCTUAL_MS, SHORT_MS = 20.0, 150.0


class Machine:
    """A shop, and an agent that waits for the CPU as long as every other process on its machine."""

    def __init__(self, seed: int = 3) -> None:
        self.stream, self.window = SimulatedShop(seed=seed), SlidingWindow(SHOP)
        self.live(40, PUNCTUAL_MS)

    def live(self, seconds: int, waited_ms: float) -> None:
        for _ in range(seconds):
            self.stream.live(1, self.window)
            self.window.own_time.note(self.stream.now_ms, waited_ms)

    def alarm(self) -> str | None:
        found = detection.anomalies(self.window, SHOP, self.stream.now_ms)
        return detection.incident_subject(found, SHOP)


def overloaded(waited_ms: float) -> Machine:
    """Return a machine where every second catalog request is slow and some time out at the gateway."""
    machine = Machine()
    machine.stream.slow_share = 0.25
    machine.live(12, waited_ms)
    return machine


@pytest.mark.parametrize(("waited_ms", "speaks"), [(PUNCTUAL_MS, True), (SHORT_MS, False)])
def test_machine_wide_latency_opens_no_incident(waited_ms: float, *, speaks: bool) -> None:
    assert bool(overloaded(waited_ms).alarm()) is speaks


@pytest.mark.parametrize(("waited_ms", "should_restart"), [(PUNCTUAL_MS, True), (SHORT_MS, False)])
def test_no_service_is_restarted_for_machine_wide_latency(
    waited_ms: float, *, should_restart: bool
) -> None:
    machine = overloaded(waited_ms)
    now_ms, claim = machine.stream.now_ms, Hypothesis(CATALOG, FaultKind.SLOW, 900)
    process_instance = machine.stream.status[CATALOG].process_instance
    assert process_instance is not None
    restart = action_catalogue.plan(
        (RestartService(CATALOG, process_instance),), claim, SHOP, now_ms + 9_000
    )

    plan = repair_planning.plan((claim,), machine.window, SHOP, now_ms, now_ms + 9_000, frozenset())
    judged = repair_planning.assess(machine.window, SHOP, restart, now_ms)

    assert (plan is not None) is should_restart
    assert (judged.verdict is AssessmentVerdict.ACCEPT) is should_restart


@pytest.mark.parametrize(
    ("harm", "kind"),
    [
        (ServiceImpairment(dead=True), FaultKind.CRASH),
        (ServiceImpairment(error_share=0.6), FaultKind.ERRORS),
        (ServiceImpairment(hung=True), FaultKind.HANG),
    ],
)
def test_real_faults_are_still_detected_and_fixed(harm: ServiceImpairment, kind: FaultKind) -> None:
    machine = overloaded(SHORT_MS)
    if harm.dead:
        machine.stream.kill(PAYMENTS)
    machine.stream.harm[PAYMENTS] = harm
    machine.live(10, SHORT_MS)
    now_ms = machine.stream.now_ms

    found = diagnosis.rank(machine.window, SHOP, now_ms).hypotheses
    plan = repair_planning.plan(found, machine.window, SHOP, now_ms, now_ms + 9_000, frozenset())

    assert machine.alarm()
    assert (found[0].service, found[0].kind) == (PAYMENTS, kind)
    assert plan is not None
    assert [action.service for action in plan.actions] == [PAYMENTS]


def test_a_blocking_database_session_is_terminated_despite_machine_wide_latency() -> None:
    machine = overloaded(SHORT_MS)
    machine.stream.lock("postgres", "payments", "inventory")
    machine.live(10, SHORT_MS)
    now_ms = machine.stream.now_ms

    found = diagnosis.rank(machine.window, SHOP, now_ms).hypotheses
    plan = repair_planning.plan(found, machine.window, SHOP, now_ms, now_ms + 9_000, frozenset())

    assert machine.alarm()
    assert found[0].kind is FaultKind.LOCKED
    assert plan is not None
    assert isinstance(plan.actions[0], EndSession)


def test_a_repair_is_not_undone_because_the_machine_has_become_slow() -> None:
    verdicts = []
    for waited_ms in (PUNCTUAL_MS, SHORT_MS):
        machine = Machine()
        acted_ms = machine.stream.now_ms
        machine.stream.slow_share = 0.25
        machine.live(8, waited_ms)
        verdicts.append(
            detection.has_worsened(machine.window, SHOP, acted_ms, acted_ms, machine.stream.now_ms)
        )

    assert verdicts == [True, False]


def test_an_incident_resolves_although_the_machine_is_slow() -> None:
    verdicts = []
    for waited_ms in (PUNCTUAL_MS, SHORT_MS):
        machine = Machine()
        since_ms = machine.stream.now_ms
        machine.stream.slow_share = 0.25
        machine.live(8, waited_ms)
        verdicts.append(
            detection.has_recovered(machine.window, SHOP, since_ms, machine.stream.now_ms)
        )

    assert verdicts == [False, True]
