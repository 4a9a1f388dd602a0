"""An incident resolves only when the signals that opened it clear. A late repair gets no credit."""

import msgspec

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import (
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    OutcomeKind,
    PlanOutdated,
    RecoveryPrecededAction,
    ServiceName,
    SourceKind,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)
from engine.observe.fleet.manifest import ServiceSpec
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    PAYMENTS,
    PREDICTION,
    RESOLUTION,
    VERIFIER,
    ClusterHarness,
    restart,
)

PAGE = SymptomSource(SourceKind.PROBE, PAYMENTS)
ALERT = SymptomSource(SourceKind.ALERT, PAYMENTS, b"12345678")


def opened() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    harness.submit_from_all((DETECTION, PREDICTION), SymptomSourcesCited(CHECKOUT, (PAGE,)))
    return harness


def test_agents_that_never_saw_the_symptom_cannot_resolve_the_incident() -> None:
    harness = opened()

    harness.recover(DIAGNOSIS, RESOLUTION, COMMUNICATION)
    assert harness.status() is IncidentStatus.OPEN
    harness.submit(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))

    assert harness.status() is IncidentStatus.SUBSIDED


def test_an_agent_that_has_not_cleared_its_symptoms_cannot_report_recovery() -> None:
    harness = opened()

    assert "has not recovered yet" in harness.ignored(DETECTION, IncidentRecovered(CHECKOUT, 1))
    harness.submit(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    assert harness.submit(DETECTION, IncidentRecovered(CHECKOUT, 1))[0].kind == "recovered"


def test_a_returning_symptom_withdraws_the_recovery_report() -> None:
    harness = opened()
    harness.submit(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    harness.submit(DETECTION, IncidentRecovered(CHECKOUT, 1))

    harness.submit(DETECTION, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert DETECTION not in harness.attempt.recovered


def test_one_byzantine_agent_cannot_keep_an_incident_open() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(COMMUNICATION, SymptomSourcesCited(CHECKOUT, (PAGE,)))

    harness.recover()

    assert harness.status() is IncidentStatus.SUBSIDED


def test_a_report_with_no_new_symptom_source_is_ignored() -> None:
    harness = opened()

    assert "the report lists no" in harness.ignored(
        DETECTION, SymptomSourcesCited(CHECKOUT, (PAGE,))
    )
    assert "the report lists no" in harness.ignored(
        DIAGNOSIS, SymptomSourcesCleared(CHECKOUT, (PAGE,))
    )
    nowhere = SymptomSource(SourceKind.ALERT, ServiceName("nowhere"))
    assert "lists no new alert or check of a monitored service" in harness.ignored(
        DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (nowhere,))
    )


def test_a_repair_made_after_recovery_began_gets_no_credit() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    harness.submit_from_all((DETECTION, PREDICTION), RecoveryPrecededAction(CHECKOUT, 1))
    harness.act()

    harness.recover()

    assert harness.status() is IncidentStatus.RECOVERED
    assert harness.state_machine.records == {}
    assert harness.state_machine.memory[-1].repairs == ()


def test_a_repair_that_helped_is_remembered() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.submit(DETECTION, RecoveryPrecededAction(CHECKOUT, 1))

    harness.recover()

    harness.end_probation()
    assert harness.state_machine.records["payments restart-service"].helped == 1


# --- a plan whose target process is gone ----------------------------------------------------------


def test_a_plan_whose_target_process_is_gone_is_replanned_without_using_an_attempt() -> None:
    harness = ClusterHarness()
    harness.open()
    for pid in range(1, 8):
        proposal = harness.propose(restart(pid=pid))
        outdated = PlanOutdated(CHECKOUT, proposal.digest)
        harness.submit(DETECTION, outdated)
        assert "has already reported this" in harness.ignored(DETECTION, outdated)
        assert harness.attempt.number == pid
        harness.submit(DIAGNOSIS, outdated)

    assert (harness.attempt.number, harness.status()) == (8, IncidentStatus.OPEN)
    harness.decide(restart(pid=99))
    assert harness.status() is IncidentStatus.DECIDED


def test_a_service_that_exits_faster_than_agents_can_agree_is_escalated() -> None:
    harness = ClusterHarness()
    harness.open()
    for pid in range(30):
        if harness.status() is IncidentStatus.ESCALATED:
            break
        proposal = harness.propose(restart(pid=pid))
        harness.submit_from_all((DETECTION, DIAGNOSIS), PlanOutdated(CHECKOUT, proposal.digest))

    assert harness.status() is IncidentStatus.ESCALATED


def test_a_certified_plan_cannot_be_declared_outdated() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()

    assert "no such plan" in harness.ignored(
        DETECTION, PlanOutdated(CHECKOUT, harness.proposal.digest)
    )
    harness.act(OutcomeKind.NOT_DONE)
    assert harness.attempt.number == 2


# --- the open-incident limit ----------------------------------------------------------------------


def crowded() -> ClusterHarness:
    """Return a cluster with 16 open incidents."""
    harness = ClusterHarness()
    many = tuple(ServiceSpec(ServiceName(f"s{index}"), "http", "1") for index in range(20))
    fleet = msgspec.structs.replace(MANIFEST, service=(*MANIFEST.service, *many))
    harness.state_machine = IncidentStateMachine(harness.genesis, harness.rules, fleet, VERIFIER)
    for index in range(16):
        key = harness.state_machine.next_key(f"s{index}")
        harness.submit_from_all((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))
    return harness


def test_an_extra_failure_joins_the_newest_incident_and_is_named_in_it() -> None:
    harness = crowded()
    newest = harness.state_machine.open_incidents[-1]
    version = newest.version

    claim = IncidentOpened(harness.state_machine.next_key("s17"), (ANOMALY,))
    harness.submit(DETECTION, claim)
    assert "has already reported this" in harness.ignored(DETECTION, claim)
    events = harness.submit(DIAGNOSIS, claim)

    assert [(it.kind, it.incident, it.note) for it in events][1:] == [("joined", newest.key, "s17")]
    assert len(harness.state_machine.open_incidents) == 16
    assert newest.version == version + 1
    assert "already covers" in harness.ignored(PREDICTION, claim)


def test_older_formats_allow_at_most_16_open_incidents() -> None:
    harness = crowded()
    harness.state_machine.effective_policy = harness.state_machine.effective_policy._replace(
        catalogue=RELEASED[2]
    )

    claim = IncidentOpened(harness.state_machine.next_key("s17"), (ANOMALY,))

    assert "16 incidents are already open" in harness.ignored(DETECTION, claim)


# --- formats --------------------------------------------------------------------------------------


def test_an_operation_of_a_later_format_is_ignored_until_the_upgrade() -> None:
    harness = opened()
    harness.state_machine.effective_policy = harness.state_machine.effective_policy._replace(
        catalogue=RELEASED[2]
    )

    events = harness.submit(DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert events[0].note == "the operation needs a newer format than this cluster uses"


def test_a_step_times_out_only_once() -> None:
    harness = ClusterHarness()
    harness.open()

    first = harness.elapse(IncidentStep.DIAGNOSE, *AGENTS[:2])
    later = harness.elapse(IncidentStep.DIAGNOSE, *AGENTS[2:])

    assert [it.note for it in first if it.kind == "elapsed" and it.note] == ["diagnose"]
    assert not [it for it in later if it.kind == "elapsed" and it.note]
