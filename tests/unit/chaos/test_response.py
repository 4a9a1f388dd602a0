"""The responders' actions, read from the log and evaluated against the drill's ground truth."""

from msgspec.structs import replace

from chaos.drill.measurement import ActionTaken
from chaos.drill.response import (
    Expectation,
    ReceivedStateEvent,
    count_needless_actions,
    swarm_timeline,
)
from engine.consensus.state_machine import StateEvent
from engine.core.types import (
    AuthorId,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    Operation,
    OutcomeKind,
    ServiceName,
)
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, ClusterHarness, restart

PAYMENTS = ServiceName("payments")
TRUTH = Expectation(PAYMENTS, FaultKind.CRASH, "restart-service")
RIGHT = (Hypothesis(PAYMENTS, FaultKind.CRASH, 900),)
WRONG = (Hypothesis(ServiceName("catalog"), FaultKind.CRASH, 900),)


class StampedCluster(ClusterHarness):
    """A test cluster that timestamps each submission one second after the previous one."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.stamped: list[ReceivedStateEvent] = []

    def submit(self, author: AuthorId, *operations: Operation) -> list[StateEvent]:
        events = super().submit(author, *operations)
        self.stamped += [ReceivedStateEvent(len(self.log) * 10**9, event) for event in events]
        return events

    def diagnose(self, hypotheses: tuple[Hypothesis, ...]) -> None:
        self.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, self.attempt.number, hypotheses))


def at(harness: StampedCluster, kind: str) -> int:
    return next(one.received_ns for one in harness.stamped if one.event.kind == kind)


def test_each_timestamp_is_when_the_engine_received_the_entry() -> None:
    harness = StampedCluster()
    harness.open()
    harness.diagnose(RIGHT)
    harness.decide(restart())
    harness.certify()
    harness.act()

    timeline = swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 0)

    assert timeline.detected_ns == at(harness, "open") == 2 * 10**9
    assert timeline.diagnosed_ns == at(harness, "diagnosed")
    assert timeline.decided_ns == at(harness, "decided")
    assert timeline.acted_ns == at(harness, "acted on")
    order = [at(harness, kind) for kind in ("open", "diagnosed", "decided", "acted on")]
    assert order == sorted(set(order))
    assert timeline.diagnosis_right is True
    (action,) = timeline.actions
    assert (action.action, action.service, action.outcome) == ("restart-service", PAYMENTS, "done")
    assert timeline.needless_actions == 0
    assert not timeline.escalated


def test_a_wrong_diagnosis_has_no_time_and_is_not_right() -> None:
    harness = StampedCluster()
    harness.open()
    harness.diagnose(WRONG)

    timeline = swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 0)

    assert timeline.diagnosed_ns is None
    assert timeline.diagnosis_right is False


def test_without_any_diagnosis_nobody_was_right_or_wrong() -> None:
    harness = StampedCluster()
    harness.open()

    assert swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 0).diagnosis_right is None


def test_events_before_the_injection_are_not_credited_to_the_responder() -> None:
    harness = StampedCluster()
    harness.open()

    timeline = swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 60 * 10**9)

    assert timeline.detected_ns is None


def test_an_incident_without_a_fix_is_reported_as_escalated() -> None:
    harness = StampedCluster()
    harness.open()
    for _ in range(12):
        if harness.state_machine.incidents[CHECKOUT].status == "handed over":
            break
        harness.elapse(IncidentStep.PLAN)

    assert swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 0).escalated


def action(service: str, name: str, outcome: OutcomeKind = OutcomeKind.DONE) -> ActionTaken:
    return ActionTaken(name, service, str(outcome), 1.0)


def test_the_one_right_repair_is_needed_and_everything_else_is_not() -> None:
    right = action("payments", "restart-service")

    assert count_needless_actions([right], TRUTH) == 0
    assert count_needless_actions([right, right], TRUTH) == 1
    assert count_needless_actions([action("catalog", "restart-service"), right], TRUTH) == 1
    assert count_needless_actions([action("payments", "roll-back")], TRUTH) == 1


def test_what_changed_nothing_was_not_needless() -> None:
    assert (
        count_needless_actions([action("catalog", "restart-service", OutcomeKind.NOT_DONE)], TRUTH)
        == 0
    )


def test_when_nothing_was_broken_every_change_is_needless() -> None:
    assert count_needless_actions([action("payments", "restart-service")] * 2, None) == 2


def test_of_two_causes_each_has_its_own_repair_and_both_have_to_be_found() -> None:
    other = Expectation(ServiceName("cart"), FaultKind.BAD_DEPLOY, "roll-back")
    both = [action("payments", "restart-service"), action("cart", "roll-back")]

    assert count_needless_actions(both, TRUTH, (other,)) == 0
    assert count_needless_actions([*both, *both], TRUTH, (other,)) == 2

    harness = StampedCluster()
    harness.open()
    harness.diagnose(RIGHT)
    assert (
        swarm_timeline(harness.stamped, harness.state_machine, TRUTH, 0, (other,)).diagnosis_right
        is False
    )
    # The second cause is found in a separate attempt.
    first = next(it for it in harness.stamped if it.event.kind == "diagnosed")
    diagnosis = IncidentDiagnosed(CHECKOUT, 2, (Hypothesis(other.service, other.kind, 900),))
    later = ReceivedStateEvent(9 * 10**9, replace(first.event, operation=diagnosis))
    log = [*harness.stamped, later]
    assert swarm_timeline(log, harness.state_machine, TRUTH, 0, (other,)).diagnosis_right is True


def test_a_remedy_may_be_another_services_and_there_may_be_several_or_none() -> None:
    overloaded = Expectation(
        PAYMENTS, FaultKind.OVERLOADED, "retries orders", ("admitted gateway", "replicas")
    )
    for service, name in (("orders", "retries"), ("gateway", "admitted"), ("payments", "replicas")):
        assert count_needless_actions([action(service, name)], overloaded) == 0
    assert count_needless_actions([action("payments", "retries")], overloaded) == 1

    nothing_helps = Expectation(PAYMENTS, FaultKind.UNREACHABLE, "")
    assert count_needless_actions([action("payments", "restart-service")], nothing_helps) == 1
