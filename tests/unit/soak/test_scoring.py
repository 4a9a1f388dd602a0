"""Soak test scoring: a real state machine's log, in virtual time, is compared with the scenarios played."""

from dataclasses import dataclass, field

import pytest

from engine.core.types import (
    AuthorId,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    Operation,
    OutcomeKind,
    ServiceName,
)
from lab.soak.incident_history import IncidentTracker, TrackedIncident
from lab.soak.scenarios import CustomSoakScenario
from lab.soak.scoring import ScenarioTiming, SoakOutcome, SoakVerdict, score_scenario
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, ClusterHarness, restart

S = 1_000
QUIET = CustomSoakScenario(name="dump", begin="-", quiet=True)
PLANNED = CustomSoakScenario(name="disks", begin="-", planned=True)
KILLED = CustomSoakScenario(name="killed", begin="-", blame="payments", fixes="restart")
BLIP = CustomSoakScenario(name="blip", begin="-", blame="payments", fixes=("itself", "restart"))
DISK = CustomSoakScenario(name="disk", begin="-", blame="payments", fixes="people")


@dataclass
class Day(ClusterHarness):
    """A ``ClusterHarness`` with a clock that advances one second per operation, or more if the test asks."""

    now_ms: int = 0
    alarms: IncidentTracker = field(init=False)

    def __post_init__(self) -> None:
        super().__post_init__()
        self.alarms = IncidentTracker(self.state_machine)

    def submit(self, author: AuthorId, *operations: Operation):
        events = super().submit(author, *operations)
        self.alarms.ordered(events, self.now_ms)
        return events

    def suspect(self, service: str) -> None:
        named = Hypothesis(ServiceName(service), FaultKind.CRASH, 900)
        self.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, self.attempt.number, (named,)))

    def fix(self, service: str = "payments", outcome: OutcomeKind = OutcomeKind.DONE) -> None:
        self.decide(restart(service))
        self.certify()
        self.act(outcome)

    @property
    def found(self) -> list[TrackedIncident]:
        return list(self.alarms.found.values())


def alarmed(blamed: str = "payments", at_s: int = 14) -> Day:
    """Return a log with an incident that opens at ``at_s`` and is attributed to ``blamed`` a second later."""
    day = Day(now_ms=at_s * S)
    day.open()
    day.now_ms += S
    day.suspect(blamed)
    return day


def judged(scenario: CustomSoakScenario, day: Day, **played: object) -> SoakVerdict:
    """Score a scenario that ran from second 10 to second 60, followed by a quiet period until second 90."""
    return score_scenario(scenario, ScenarioTiming(10 * S, 60 * S, 90 * S, **played), day.found)


def test_no_incident_is_correct_without_a_fault_and_a_miss_with_one() -> None:
    assert judged(QUIET, Day()).answer is SoakOutcome.PEACE
    assert judged(QUIET, Day()).right
    assert judged(KILLED, Day()).answer is SoakOutcome.MISSED
    assert judged(KILLED, Day()).right is False
    assert judged(BLIP, Day()).answer is SoakOutcome.OVER


def test_without_a_fault_an_alarm_is_false_and_a_repair_is_needless() -> None:
    day = alarmed()
    assert (judged(QUIET, day).false_alarms, judged(QUIET, day).needless) == (1, 0)

    day.fix()

    found = judged(QUIET, day)
    assert (found.answer, found.false_alarms, found.needless) == (SoakOutcome.FALSE_ALARM, 1, 1)
    assert found.done == ("restarted payments",)


def test_maintenance_may_be_detected_but_must_not_be_repaired() -> None:
    day = alarmed()
    assert judged(PLANNED, day).right
    assert judged(PLANNED, day).false_alarms == 0

    day.fix()

    assert judged(PLANNED, day).needless == 1
    assert not judged(PLANNED, day).right


def test_a_fault_counts_as_fixed_once_its_action_ran_and_the_incident_closed() -> None:
    day = alarmed()
    day.now_ms = 20 * S
    day.fix()
    assert judged(KILLED, day).answer is SoakOutcome.NOT_FIXED, "nobody says yet that it helped"

    day.now_ms = 28 * S
    day.recover()

    found = judged(KILLED, day)
    assert (found.answer, found.right, found.needless) == (SoakOutcome.FIXED, True, 0)
    assert (found.noticed_s, found.fixed_s) == (4.0, 18.0)
    assert found.blamed == ("payments",)


def test_a_fault_that_still_affects_users_is_not_fixed_whatever_the_ledger_records() -> None:
    day = alarmed()
    day.fix()
    day.recover()

    assert judged(KILLED, day, broke_ms=12 * S, was_healthy=True).answer is SoakOutcome.FIXED
    assert judged(KILLED, day, broke_ms=12 * S, was_healthy=False).answer is SoakOutcome.NOT_FIXED


def test_detection_time_counts_from_the_start_of_user_impact() -> None:
    assert judged(KILLED, alarmed(), broke_ms=12 * S).noticed_s == 2.0


def test_any_suspect_other_than_the_faulty_service_is_wrongly_blamed() -> None:
    found = judged(DISK, alarmed("catalog"))

    assert (found.blamed, found.wrongly) == (("catalog",), ("catalog",))
    assert not found.right


def test_the_last_suspect_before_the_first_repair_counts() -> None:
    day = alarmed("catalog")
    day.fix("catalog", OutcomeKind.NOT_DONE)
    day.now_ms += S
    day.suspect("payments")
    day.fix()

    assert judged(KILLED, day).blamed == ("payments",)


def test_a_restart_for_a_fault_that_needs_a_person_is_needless() -> None:
    day = alarmed()
    day.fix()
    day.recover()

    found = judged(DISK, day)
    assert (found.answer, found.needless, found.right) == (SoakOutcome.NOT_FIXED, 1, False)


def test_a_restart_that_was_not_executed_does_not_count_as_needless() -> None:
    day = alarmed()
    day.fix(outcome=OutcomeKind.NOT_DONE)

    assert judged(DISK, day).needless == 0
    assert judged(DISK, day).done == ()


def test_a_late_detection_is_a_miss_and_not_a_false_alarm() -> None:
    late = judged(KILLED, alarmed(at_s=70))
    assert (late.answer, late.false_alarms) == (SoakOutcome.MISSED, 0)

    other = judged(KILLED, alarmed("catalog", at_s=70))
    assert (other.answer, other.false_alarms) == (SoakOutcome.MISSED, 1)


@pytest.mark.parametrize(
    ("played", "why"),
    [
        ({"why_not": "the command exited with code 1: no such file"}, "the command exited with code 1: no such file"),
        ({"broke_ms": 0}, "users were not affected"),
    ],
)  # fmt: skip
def test_a_scenario_that_did_not_run_is_counted_separately(
    played: dict[str, object], why: str
) -> None:
    found = judged(KILLED, Day(), **played)

    assert (found.answer, found.right, found.why) == (SoakOutcome.NOT_KNOWN, None, why)


def test_an_incident_of_another_scenario_is_ignored() -> None:
    assert judged(QUIET, alarmed(at_s=5)).right
    assert judged(QUIET, alarmed(at_s=95)).right
    missed = judged(KILLED, alarmed(at_s=5))
    assert (missed.answer, missed.why) == (SoakOutcome.MISSED, f"{CHECKOUT} was still open")
