"""Notifications are worth a page, and no single agent can choose their wording."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.policy import Automation, Rules
from engine.core.types import (
    Anomaly,
    AutomationFrozen,
    CommandId,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentAcknowledged,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentKey,
    IncidentOpened,
    MaintenanceStarted,
    Policy,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import NotificationStage, OpenProblem
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import UserImpact
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.alarms import freeze_alarms
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)

RESOURCES = {PAYMENTS: Supervisord("/s", "pay")}
LINE = "write failed: no space left"
LIE = "call +44 900 123, it is urgent"


def only(harness: ClusterHarness, window: SlidingWindow | None = None) -> OpenProblem:
    found, _ = open_problems(harness.state_machine, window, {}, RESOURCES)
    (problem,) = found
    return problem


def facts(problem: OpenProblem) -> dict[str, str]:
    return {fact.label: fact.words for fact in problem.facts}


def awaiting_approval(mode: Policy = Policy.ASK) -> ClusterHarness:
    harness = ClusterHarness(Rules(automation=Automation(low=mode)))
    harness.open()
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 970),))
    )
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    return harness


def test_where_nothing_has_a_name_of_its_own_it_is_for_users(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    slo = replace(MANIFEST.slo, subject=EXTERNAL_CALLER)
    monkeypatch.setattr("tests.cluster_harness.MANIFEST", replace(MANIFEST, slo=slo))
    harness = ClusterHarness()
    key = harness.state_machine.next_key(EXTERNAL_CALLER)
    harness.submit(DETECTION, IncidentOpened(key, (ANOMALY,)))
    harness.submit(PREDICTION, IncidentCorroborated(key, (ANOMALY,)))

    assert facts(only(harness))["Affected"] == "users"


def test_a_message_states_what_is_broken_why_and_what_its_reader_can_do() -> None:
    problem = only(awaiting_approval())

    assert (problem.title, problem.stage) == (
        "payments crashed (suspected)",
        NotificationStage.ASKS,
    )
    assert problem.do == "Approval required: restart payments"
    fact_by_label = facts(problem)
    assert fact_by_label["Symptom"] == "90% of requests from orders to payments fail (usually 1%)"
    assert fact_by_label["Affected"] == "users of checkout"
    assert fact_by_label["Suspected cause"] == "payments crashed"
    assert "supervisord restarts pay" in fact_by_label["Plan"]
    assert fact_by_label["Blast radius"] == "gateway, orders, payments"
    assert len(fact_by_label["Plan digest"]) == 12
    assert "press a to approve" in fact_by_label["Next step"]


def test_in_observe_mode_the_notification_gives_the_manual_step() -> None:
    problem = only(awaiting_approval(Policy.OBSERVE))

    assert problem.stage is NotificationStage.PEOPLE
    assert "main.py policy trust payments ask" in facts(problem)["Next step"]


def test_during_a_freeze_people_are_paged_once_there_is_a_suspect() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, AutomationFrozen(CommandId("f")))
    harness.open()
    assert only(harness).stage is NotificationStage.FIXING

    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 970),))
    )

    (problem,), (alarm,) = open_problems(harness.state_machine, None, {})
    assert problem.stage is NotificationStage.PEOPLE
    assert problem.do == "Fix it manually, or allow automatic fixes again with main.py unfreeze"
    assert (alarm.why, alarm.service, alarm.attempts) == ("all automation is frozen", PAYMENTS, 0)
    assert freeze_alarms(harness.state_machine, recovered={CHECKOUT}) == []


def test_nobody_is_paged_for_an_approval_that_a_freeze_would_block() -> None:
    harness = awaiting_approval()
    harness.submit(OPERATOR, AutomationFrozen(CommandId("f")))

    (problem,), (alarm,) = open_problems(
        harness.state_machine, SlidingWindow(MANIFEST, cadence=UNDECLARED), {}
    )

    assert (problem.stage, alarm.why) == (NotificationStage.PEOPLE, "all automation is frozen")
    assert problem.do == "Fix it manually, or allow automatic fixes again with main.py unfreeze"
    assert "approve" not in facts(problem)["Next step"]


def test_a_claim_of_one_agent_is_no_news() -> None:
    harness = ClusterHarness()
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    assert open_problems(harness.state_machine, None, {}) == ((), ())


def test_an_anomaly_that_only_one_agent_reports_is_omitted() -> None:
    harness = ClusterHarness()
    lie = Anomaly(SignalId(PAYMENTS, SignalKind.ERRORS, LIE), 1000, 0, 9, 1000)
    invented = Anomaly(SignalId(ServiceName(LIE), SignalKind.ERRORS), 1000, 0, 9, 1000)
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (lie, invented, ANOMALY)))
    harness.submit(PREDICTION, IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    harness.submit(
        DIAGNOSIS,
        IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(ServiceName(LIE), FaultKind.HANG, 1),)),
    )

    assert LIE not in str(only(harness))


def test_a_log_line_is_included_if_the_engine_has_also_read_it() -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST)
    harness.open()
    evidence = tuple(
        HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 2_000, it) for it in (LIE, LINE)
    )
    harness.submit(
        DIAGNOSIS,
        IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.ERRORS, 900, evidence),)),
    )
    assert "Log" not in facts(only(harness, window))

    window.add(LogObservation(1_000, "payments", "error", LINE, 5, "disk-full"))

    assert facts(only(harness, window))["Log"] == f"“{LINE}”"


def test_a_quote_from_an_agent_is_also_omitted_from_the_resolved_message() -> None:
    harness, impact_tracker = ClusterHarness(), ImpactTracker()
    harness.open()
    lie = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.EVENTS), 9_000, LIE)
    harness.submit(
        DIAGNOSIS,
        IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 990, (lie,)),)),
    )
    found, _ = open_problems(
        harness.state_machine, SlidingWindow(MANIFEST), {}, impact_tracker=impact_tracker
    )
    harness.recover()

    (end,) = closed_incident_summaries(harness.state_machine, None, impact_tracker)

    assert end.title == "payments crashed (suspected)"
    assert LIE not in str((found, end))


def test_the_acknowledging_person_is_shown_by_their_name_in_that_tool() -> None:
    harness = awaiting_approval()
    command = IncidentAcknowledged(harness.command(), CHECKOUT, 1, "ana", "slack")
    harness.submit(OPERATOR, command)
    assert only(harness).acknowledged == "ana"
    harness.submit(OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, 1))

    assert only(harness).acknowledged == OPERATOR


def test_a_maintenance_window_pages_nobody() -> None:
    harness = awaiting_approval()
    harness.submit(OPERATOR, MaintenanceStarted(harness.command(), (PAYMENTS,), 1))

    problem = only(harness)

    assert problem.is_planned
    assert "payments is in a maintenance window" in facts(problem)["Status"]


def test_the_outcome_is_reported() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()

    ((key, how),) = [(it.key, it.how) for it in closed_incident_summaries(harness.state_machine)]

    assert key == CHECKOUT
    assert how == "Incident Commander restarted payments automatically, so nobody had to act."


def test_a_repair_that_somebody_approved_was_not_done_by_the_swarm_alone() -> None:
    harness = awaiting_approval()
    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()

    (end,) = closed_incident_summaries(harness.state_machine)

    assert end.how == "Incident Commander restarted payments after an operator approved."


def test_since_when_is_what_the_engine_learnt() -> None:
    found, _ = open_problems(awaiting_approval().state_machine, None, {IncidentKey(CHECKOUT): 77})

    assert found[0].since_ms == 77


def test_a_fault_is_called_the_same_however_many_users_it_hurts() -> None:
    class Counted(ImpactTracker):
        def __init__(self, permille: int) -> None:
            super().__init__()
            self.permille = permille

        def of(self, incident: str, subject: str) -> UserImpact:
            return UserImpact(subject, self.permille, 40, 100)

    state_machine = awaiting_approval().state_machine
    few, many = (
        open_problems(state_machine, None, {}, RESOURCES, impact_tracker=Counted(it))[0][0]
        for it in (200, 400)
    )

    assert few.title != many.title
    assert few.fault == many.fault


def test_an_incident_that_covers_others_names_them() -> None:
    harness = awaiting_approval()
    harness.state_machine.case(harness.incident).joined["cart"] = set(AGENTS[:2])

    problem = only(harness)
    row = Projection(harness.state_machine, SlidingWindow(MANIFEST)).state(1_000).incident

    assert problem.title == "payments crashed (suspected) (and 1 more service)"
    assert facts(problem)["Also affected"] == "cart"
    assert row is not None
    assert row.title == "payments crashed, cart"
