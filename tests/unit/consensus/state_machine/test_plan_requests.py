"""Declared incidents, severities and requested plans in the state machine."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.policy import Automation
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.incident_opening import (
    MAX_DECLARED,
    MAX_OPEN_INCIDENTS,
    incident_covering,
)
from engine.consensus.state_machine.packing import Packer, make_unpacker
from engine.consensus.state_machine.plan_requests import MAX_REQUESTS_PER_AUTHOR
from engine.consensus.state_machine.state_digests import export_state, restore_state
from engine.core.types import (
    AssessmentExplained,
    AssessmentVerdict,
    AuthorId,
    AutomationFrozen,
    ClientAuthorized,
    ClientScope,
    Digest,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentCorroborated,
    IncidentDeclared,
    IncidentKey,
    IncidentOpened,
    IncidentStep,
    IncidentTakenOver,
    KeyRevoked,
    MaintenanceStarted,
    ManualResolution,
    OutcomeKind,
    PlanOutdated,
    PlanProposed,
    PlanRequested,
    Policy,
    RemediationPlan,
    RiskLevel,
    SeverityAssessed,
    SeveritySet,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    MANIFEST,
    OPERATOR,
    OTHER_OPERATOR,
    PAYMENTS,
    RESOLUTION,
    ClusterHarness,
    restart,
)

BOT = AuthorId("bot")
OF_PAYMENTS = IncidentKey("shop/payments#1")


def declared(harness: ClusterHarness, subject: str = "checkout", severity: int = 3):
    return IncidentDeclared(harness.command(), subject, severity, "Totals are wrong")


def requested(harness: ClusterHarness, plan: RemediationPlan | None = None, key: str | None = None):
    incident = harness.key if key is None else IncidentKey(key)
    return PlanRequested(harness.command(), incident, plan or restart(pid=len(harness.log) + 100))


def with_client() -> ClusterHarness:
    harness = ClusterHarness()
    scopes = (ClientScope.PROPOSE,)
    harness.submit(OPERATOR, ClientAuthorized(harness.command(), BOT, *harness.key_of(BOT), scopes))
    harness.begin_epoch()
    harness.open()
    return harness


def on_format_4_3(key: IncidentKey = CHECKOUT) -> ClusterHarness:
    harness = ClusterHarness(key=key)
    harness.genesis = replace(harness.genesis, catalogue=RELEASED[7].digest)
    harness.state_machine = harness.new_state_machine()
    return harness


def escalate(harness: ClusterHarness) -> None:
    while harness.status() is not IncidentStatus.ESCALATED and not (
        harness.state_machine.current_request(harness.incident)
    ):
        harness.elapse(IncidentStep.PLAN)


def reject(harness: ClusterHarness) -> None:
    digest = harness.proposal.digest
    for agent in AGENTS[:3]:
        harness.assess(agent, AssessmentVerdict.REJECT, proposal=digest)


def execute(harness: ClusterHarness) -> None:
    harness.accept(*AGENTS[:4])
    harness.certify()
    harness.act()


def test_a_declared_incident_needs_approval_for_every_plan_and_a_person_to_close_it() -> None:
    harness = ClusterHarness()
    events = harness.submit(OPERATOR, declared(harness))
    assert [(it.kind, it.incident) for it in events] == [
        ("incident-declared", CHECKOUT),
        ("open", CHECKOUT),
    ]
    harness.recover()
    harness.decide(restart())
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    assert harness.state_machine.mode(restart()) is Policy.ASK

    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()
    assert harness.status() is IncidentStatus.ESCALATED

    how, version = ManualResolution.FIXED, harness.incident.version
    harness.submit(OPERATOR, IncidentClosedManually(harness.command(), CHECKOUT, version, how))
    assert harness.status() is IncidentStatus.ENDED


def test_invalid_declarations_are_ignored() -> None:
    harness = ClusterHarness()

    assert "from 1" in harness.ignored(OPERATOR, declared(harness, severity=0))
    assert "no title" in harness.ignored(OPERATOR, replace(declared(harness), title=" "))
    assert "neither" in harness.ignored(OPERATOR, declared(harness, "nothing"))
    harness.open()
    assert "already open" in harness.ignored(OPERATOR, declared(harness))


def test_declared_incidents_leave_room_for_detected_ones() -> None:
    harness = ClusterHarness()
    subjects = ["host", "checkout", *(it.name for it in MANIFEST.service)]
    for subject in subjects[:MAX_DECLARED]:
        harness.submit(OPERATOR, declared(harness, subject))

    assert "resolve one" in harness.ignored(OPERATOR, declared(harness, subjects[MAX_DECLARED]))


def test_a_declaration_takes_over_an_unconfirmed_report() -> None:
    harness = ClusterHarness()
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    harness.submit(OPERATOR, declared(harness))

    assert (harness.status(), harness.attempt.number) == (IncidentStatus.OPEN, 1)
    assert harness.state_machine.opened == 1


def test_a_confirmed_failure_gives_an_escalated_declared_incident_all_attempts_again() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, declared(harness))
    escalate(harness)

    harness.submit_from_all(AGENTS, IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    escalate(harness)

    assert harness.attempt.number == 2 * harness.rules.limits.attempts
    assert harness.incident.anomalies == (ANOMALY,)


def test_an_earlier_severity_and_acknowledgement_do_not_silence_a_new_failure() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, declared(harness, severity=2))
    escalate(harness)
    harness.submit(OPERATOR, SeveritySet(harness.command(), CHECKOUT, 4))
    harness.submit(OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, 9))

    harness.submit_from_all(AGENTS[:2], IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    assert (harness.state_machine.severity_of(CHECKOUT), harness.incident.acknowledged) == (4, None)
    harness.submit_from_all(AGENTS[:2], SeverityAssessed(CHECKOUT, 1))

    assert harness.state_machine.severity_of(CHECKOUT) == 1


def test_the_takeover_of_a_declared_incident_does_not_cover_a_failure_after_its_recovery() -> None:
    harness = on_format_4_3()
    harness.submit(OPERATOR, declared(harness))
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )
    harness.submit_from_all(AGENTS, IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    harness.recover()
    assert harness.status() is IncidentStatus.TAKEN_OVER

    harness.submit_from_all(AGENTS[:2], IncidentCorroborated(CHECKOUT, (ANOMALY,)))

    assert (harness.status(), harness.attempt.recovered) == (IncidentStatus.OPEN, set())


def test_a_failure_that_is_confirmed_during_a_request_gets_all_attempts_afterwards() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, requested(harness, key=""))
    harness.submit_from_all(AGENTS, IncidentCorroborated(OF_PAYMENTS, (ANOMALY,)))

    reject(harness)
    escalate(harness)

    assert harness.attempt.number == harness.rules.limits.attempts + 1


def test_further_failures_are_merged_into_a_detected_incident_and_not_a_declared_one() -> None:
    harness = ClusterHarness()
    harness.open()
    state = harness.state_machine
    for number in range(MAX_OPEN_INCIDENTS - 2):
        key = IncidentKey(f"shop/other-{number}#0")
        state.incidents[key] = replace(harness.incident, key=key, subject=f"other-{number}")
    newest_detected = state.open_incidents[-1]
    harness.submit(OPERATOR, declared(harness, "catalog", 4))

    harness.submit_from_all(AGENTS[:2], IncidentOpened(state.next_key(PAYMENTS), (ANOMALY,)))

    assert incident_covering(state, PAYMENTS) is newest_detected


def test_the_severity_needs_two_agents_never_falls_and_yields_to_an_operator() -> None:
    harness = ClusterHarness()
    harness.open()

    def rate(agent: int, severity: int) -> int:
        harness.submit(AGENTS[agent], SeverityAssessed(CHECKOUT, severity))
        return harness.state_machine.severity_of(CHECKOUT)

    assert [rate(0, 1), rate(1, 3), rate(1, 2), rate(1, 4), rate(2, 9)] == [0, 3, 2, 2, 2]
    harness.submit(OPERATOR, harness.replaced(AGENTS[0]))
    harness.begin_epoch()
    assert [rate(2, 4), rate(3, 1)] == [2, 2]
    events = harness.submit(OPERATOR, SeveritySet(harness.command(), CHECKOUT, 4))
    assert (events[-1].kind, events[-1].note) == ("severity", "4")
    assert rate(4, 1) == 4


def test_agents_can_raise_a_declared_severity() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, declared(harness))

    harness.submit_from_all(AGENTS[:2], SeverityAssessed(CHECKOUT, 4))
    assert harness.state_machine.severity_of(CHECKOUT) == 3
    harness.submit_from_all(AGENTS[:2], SeverityAssessed(CHECKOUT, 1))
    assert harness.state_machine.severity_of(CHECKOUT) == 1


def test_a_request_without_an_incident_declares_one_and_counts_as_approval() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)

    events = harness.submit(OPERATOR, requested(harness, key=""))
    harness.accept(*AGENTS[:3])

    assert events[0].incident == OF_PAYMENTS
    assert harness.status() is IncidentStatus.DECIDED
    declaration = harness.state_machine.declaration_of(OF_PAYMENTS)
    assert declaration is not None
    assert (declaration.operator, declaration.is_for_action) == (OPERATOR, True)


def test_a_rejected_request_uses_up_no_attempt_of_the_agents() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(OPERATOR, requested(harness))
    assert "requested plan" in harness.ignored(
        RESOLUTION, PlanProposed(CHECKOUT, 2, restart(pid=1))
    )

    reject(harness)
    escalate(harness)

    assert harness.attempt.number == harness.rules.limits.attempts + 1


def test_a_failed_request_returns_the_incident_to_the_operator_who_took_it_over() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )
    harness.submit(OPERATOR, requested(harness))
    execute(harness)
    harness.submit(OPERATOR, requested(harness, restart(pid=2)))

    harness.accept(*AGENTS[:4])
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)

    assert harness.status() is IncidentStatus.TAKEN_OVER


def test_neither_a_manual_action_nor_the_fix_that_it_cut_short_counts_for_trust() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())

    harness.submit(OPERATOR, requested(harness, restart("catalog")))
    execute(harness)
    harness.recover()

    assert harness.status() is IncidentStatus.RECOVERED
    assert harness.state_machine.records == {}


def test_a_request_is_ignored_while_it_could_not_run() -> None:
    harness = ClusterHarness()
    harness.open()
    understated = replace(restart("postgres"), risk=RiskLevel.LOW)
    assert "risk" in harness.ignored(OPERATOR, requested(harness, understated))
    assert "digest" in harness.ignored(OPERATOR, replace(requested(harness), rationale=b"text"))
    harness.submit(OPERATOR, requested(harness))
    assert "is pending" in harness.ignored(OTHER_OPERATOR, requested(harness))
    harness.accept(*AGENTS[:3])
    assert "in progress" in harness.ignored(OPERATOR, requested(harness))
    harness.submit(OPERATOR, MaintenanceStarted(harness.command(), (PAYMENTS,), 9))
    assert "maintenance" in harness.ignored(OPERATOR, requested(harness))
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))
    assert "frozen" in harness.ignored(OPERATOR, requested(harness))


def test_a_request_that_is_signed_twice_runs_once() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, requested(harness, restart(), ""))
    execute(harness)

    assert "already requested" in harness.ignored(OPERATOR, requested(harness, restart(), ""))


def test_a_request_is_ignored_for_an_incident_in_maintenance() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.open()
    harness.submit(OPERATOR, MaintenanceStarted(harness.command(), (PAYMENTS,), 9))

    assert "maintenance" in harness.ignored(OPERATOR, requested(harness, restart("catalog")))


def test_observe_mode_permits_no_request_and_declares_no_incident() -> None:
    observe = Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE)
    harness = ClusterHarness(replace(ClusterHarness().rules, automation=observe))

    assert "observe" in harness.ignored(OPERATOR, requested(harness, key=""))
    assert not harness.state_machine.incidents


def test_requests_are_limited_in_total_and_for_each_author() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, declared(harness, PAYMENTS))
    escalate(harness)
    for _ in range(MAX_REQUESTS_PER_AUTHOR):
        harness.submit(OPERATOR, requested(harness, key=""))
        reject(harness)
    assert "limit" in harness.ignored(OPERATOR, requested(harness))

    for service in ("payments", "catalog", "orders"):
        harness.submit(OTHER_OPERATOR, requested(harness, restart(service), ""))
    assert "3 requested" in harness.ignored(OPERATOR, requested(harness, restart("postgres"), ""))


def test_an_api_clients_request_waits_for_the_escalation_and_then_for_a_person() -> None:
    harness = with_client()
    assert "confirmed" in harness.ignored(BOT, requested(harness, restart("catalog"), ""))

    harness.submit(BOT, requested(harness))
    assert harness.status() is IncidentStatus.OPEN
    assert "is pending" in harness.ignored(BOT, requested(harness))
    escalate(harness)
    harness.accept(*AGENTS)

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    harness.submit_from_all(AGENTS[:2], PlanOutdated(CHECKOUT, harness.proposal.digest))
    assert harness.status() is IncidentStatus.ESCALATED


def test_an_api_clients_unapproved_request_does_not_end_a_takeover() -> None:
    harness = with_client()
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )
    harness.submit(BOT, requested(harness))
    harness.accept(*AGENTS)

    harness.elapse(IncidentStep.APPROVE)

    assert harness.status() is IncidentStatus.TAKEN_OVER


def test_the_waiting_request_of_a_revoked_api_client_is_dropped() -> None:
    harness = with_client()
    harness.submit(BOT, requested(harness))
    harness.submit(OPERATOR, KeyRevoked(harness.command(), BOT))
    harness.begin_epoch()

    escalate(harness)

    assert harness.status() is IncidentStatus.ESCALATED
    assert not harness.state_machine.pending_requests


def test_a_reason_is_recorded_only_for_the_requested_plan() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(OPERATOR, requested(harness))

    assert "no such" in harness.ignored(DETECTION, AssessmentExplained(CHECKOUT, Digest(b""), "x"))


def test_a_snapshot_keeps_declarations_and_requests() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, requested(harness, key=""))
    harness.submit(DETECTION, AssessmentExplained(OF_PAYMENTS, harness.proposal.digest, "safe"))
    packer, restored = Packer(), harness.new_state_machine()
    packed = msgpack.decode(msgpack.encode(packer.pack(export_state(harness.state_machine))))

    restore_state(restored, make_unpacker(packer.kinds)(packed), [])

    assert restored.digest() == harness.state_machine.digest()
    assert restored.handling == harness.state_machine.handling


@pytest.mark.parametrize("older", RELEASED[4:7], ids=lambda it: it.label)
def test_older_revisions_ignore_the_new_operations_and_have_no_new_state(older) -> None:
    harness = ClusterHarness()
    harness.genesis = replace(harness.genesis, catalogue=older.digest)
    harness.state_machine = harness.new_state_machine()

    for operation in (declared(harness), requested(harness, key="")):
        assert "newer format" in harness.ignored(OPERATOR, operation)
    assert "handling" not in export_state(harness.state_machine)
