"""An incident resolves only when the signals that opened it clear. A late repair gets no credit."""

import msgspec

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.fleet_manifest import ServiceSpec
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
from tests.court import (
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
    Court,
    restart,
)

PAGE = SymptomSource(SourceKind.PROMISE, PAYMENTS)
ALERT = SymptomSource(SourceKind.ALERT, PAYMENTS, b"12345678")


def opened() -> Court:
    court = Court()
    court.open()
    court.all_say((DETECTION, PREDICTION), SymptomSourcesCited(CHECKOUT, (PAGE,)))
    return court


def test_agents_that_never_saw_the_symptom_cannot_resolve_the_incident() -> None:
    court = opened()

    court.recover(DIAGNOSIS, RESOLUTION, COMMUNICATION)
    assert court.status() is IncidentStatus.OPEN
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))

    assert court.status() is IncidentStatus.SUBSIDED


def test_an_agent_that_has_not_cleared_its_symptoms_cannot_report_recovery() -> None:
    court = opened()

    assert "has not recovered yet" in court.ignored(DETECTION, IncidentRecovered(CHECKOUT, 1))
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    assert court.say(DETECTION, IncidentRecovered(CHECKOUT, 1))[0].kind == "recovered"


def test_a_returning_symptom_withdraws_the_recovery_report() -> None:
    court = opened()
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    court.say(DETECTION, IncidentRecovered(CHECKOUT, 1))

    court.say(DETECTION, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert DETECTION not in court.attempt.recovered


def test_one_byzantine_agent_cannot_keep_an_incident_open() -> None:
    court = Court()
    court.open()
    court.say(COMMUNICATION, SymptomSourcesCited(CHECKOUT, (PAGE,)))

    court.recover()

    assert court.status() is IncidentStatus.SUBSIDED


def test_a_report_with_no_new_symptom_source_is_ignored() -> None:
    court = opened()

    assert "the report lists no" in court.ignored(DETECTION, SymptomSourcesCited(CHECKOUT, (PAGE,)))
    assert "the report lists no" in court.ignored(
        DIAGNOSIS, SymptomSourcesCleared(CHECKOUT, (PAGE,))
    )
    nowhere = SymptomSource(SourceKind.ALERT, ServiceName("nowhere"))
    assert "lists no new alert or check of a monitored service" in court.ignored(
        DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (nowhere,))
    )


def test_a_repair_made_after_recovery_began_gets_no_credit() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()
    court.all_say((DETECTION, PREDICTION), RecoveryPrecededAction(CHECKOUT, 1))
    court.act()

    court.recover()

    assert court.status() is IncidentStatus.RECOVERED
    assert court.council.records == {}
    assert court.council.memory[-1].repairs == ()


def test_a_repair_that_helped_is_remembered() -> None:
    court = Court()
    court.run_to_acted(restart())
    court.say(DETECTION, RecoveryPrecededAction(CHECKOUT, 1))

    court.recover()

    assert court.council.records["payments restart-service"].helped == 1


# --- a plan whose target process is gone ----------------------------------------------------------


def test_a_plan_whose_target_process_is_gone_is_replanned_without_using_an_attempt() -> None:
    court = Court()
    court.open()
    for pid in range(1, 8):
        proposal = court.propose(restart(pid=pid))
        outdated = PlanOutdated(CHECKOUT, proposal.digest)
        court.say(DETECTION, outdated)
        assert "has already reported this" in court.ignored(DETECTION, outdated)
        assert court.attempt.number == pid
        court.say(DIAGNOSIS, outdated)

    assert (court.attempt.number, court.status()) == (8, IncidentStatus.OPEN)
    court.decide(restart(pid=99))
    assert court.status() is IncidentStatus.DECIDED


def test_a_service_that_exits_faster_than_agents_can_agree_is_escalated() -> None:
    court = Court()
    court.open()
    for pid in range(30):
        if court.status() is IncidentStatus.HANDED_OVER:
            break
        proposal = court.propose(restart(pid=pid))
        court.all_say((DETECTION, DIAGNOSIS), PlanOutdated(CHECKOUT, proposal.digest))

    assert court.status() is IncidentStatus.HANDED_OVER


def test_a_certified_plan_cannot_be_declared_outdated() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()

    assert "no such plan" in court.ignored(DETECTION, PlanOutdated(CHECKOUT, court.proposal.digest))
    court.act(OutcomeKind.NOT_DONE)
    assert court.attempt.number == 2


# --- the open-incident limit ----------------------------------------------------------------------


def crowded() -> Court:
    """Return a cluster with 16 open incidents."""
    court = Court()
    many = tuple(ServiceSpec(ServiceName(f"s{place}"), "http", "1") for place in range(20))
    fleet = msgspec.structs.replace(MANIFEST, service=(*MANIFEST.service, *many))
    court.council = IncidentStateMachine(court.genesis, court.rules, fleet, VERIFIER)
    for place in range(16):
        key = court.council.next_key(f"s{place}")
        court.all_say((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))
    return court


def test_an_extra_failure_joins_the_newest_incident_and_is_named_in_it() -> None:
    court = crowded()
    newest = court.council.open_incidents[-1]
    version = newest.version

    claim = IncidentOpened(court.council.next_key("s17"), (ANOMALY,))
    court.say(DETECTION, claim)
    assert "has already reported this" in court.ignored(DETECTION, claim)
    told = court.say(DIAGNOSIS, claim)

    assert [(it.kind, it.incident, it.note) for it in told][1:] == [("joined", newest.key, "s17")]
    assert len(court.council.open_incidents) == 16
    assert newest.version == version + 1
    assert "already covers" in court.ignored(PREDICTION, claim)


def test_older_formats_allow_at_most_16_open_incidents() -> None:
    court = crowded()
    court.council.law = court.council.law._replace(catalogue=RELEASED[2])

    claim = IncidentOpened(court.council.next_key("s17"), (ANOMALY,))

    assert "16 incidents are already open" in court.ignored(DETECTION, claim)


# --- formats --------------------------------------------------------------------------------------


def test_an_operation_of_a_later_format_is_ignored_until_the_upgrade() -> None:
    court = opened()
    court.council.law = court.council.law._replace(catalogue=RELEASED[2])

    said = court.say(DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert said[0].note == "the operation needs a newer format than this cluster uses"


def test_a_step_times_out_only_once() -> None:
    court = Court()
    court.open()

    first = court.elapse(IncidentStep.DIAGNOSE, *AGENTS[:2])
    later = court.elapse(IncidentStep.DIAGNOSE, *AGENTS[2:])

    assert [it.note for it in first if it.kind == "elapsed" and it.note] == ["diagnose"]
    assert not [it for it in later if it.kind == "elapsed" and it.note]
