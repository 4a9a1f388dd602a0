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


def test_agents_that_saw_nothing_ill_cannot_end_what_others_were_shown() -> None:
    court = opened()

    court.recover(DIAGNOSIS, RESOLUTION, COMMUNICATION)
    assert court.status() is IncidentStatus.OPEN
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))

    assert court.status() is IncidentStatus.SUBSIDED


def test_who_still_hears_ill_cannot_call_it_over() -> None:
    court = opened()

    assert "heard no good" in court.ignored(DETECTION, IncidentRecovered(CHECKOUT, 1))
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    assert court.say(DETECTION, IncidentRecovered(CHECKOUT, 1))[0].kind == "recovered"


def test_trouble_that_returns_takes_back_the_word_that_it_is_over() -> None:
    court = opened()
    court.say(DETECTION, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    court.say(DETECTION, IncidentRecovered(CHECKOUT, 1))

    court.say(DETECTION, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert DETECTION not in court.attempt.recovered


def test_one_liar_keeps_no_incident_open() -> None:
    court = Court()
    court.open()
    court.say(COMMUNICATION, SymptomSourcesCited(CHECKOUT, (PAGE,)))

    court.recover()

    assert court.status() is IncidentStatus.SUBSIDED


def test_only_news_counts() -> None:
    court = opened()

    assert "names nothing" in court.ignored(DETECTION, SymptomSourcesCited(CHECKOUT, (PAGE,)))
    assert "names nothing" in court.ignored(DIAGNOSIS, SymptomSourcesCleared(CHECKOUT, (PAGE,)))
    nowhere = SymptomSource(SourceKind.ALERT, ServiceName("nowhere"))
    assert "names nothing of the fleet" in court.ignored(
        DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (nowhere,))
    )


def test_a_repair_that_came_when_it_was_going_earns_nothing() -> None:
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


def test_a_plan_whose_run_is_gone_is_made_anew_at_once_and_uses_up_no_attempt() -> None:
    court = Court()
    court.open()
    for pid in range(1, 8):
        proposal = court.propose(restart(pid=pid))
        outdated = PlanOutdated(CHECKOUT, proposal.digest)
        court.say(DETECTION, outdated)
        assert "has said so" in court.ignored(DETECTION, outdated)
        assert court.attempt.number == pid
        court.say(DIAGNOSIS, outdated)

    assert (court.attempt.number, court.status()) == (8, IncidentStatus.OPEN)
    court.decide(restart(pid=99))
    assert court.status() is IncidentStatus.DECIDED


def test_what_ends_faster_than_anybody_can_agree_is_for_people() -> None:
    court = Court()
    court.open()
    for pid in range(30):
        if court.status() is IncidentStatus.HANDED_OVER:
            break
        proposal = court.propose(restart(pid=pid))
        court.all_say((DETECTION, DIAGNOSIS), PlanOutdated(CHECKOUT, proposal.digest))

    assert court.status() is IncidentStatus.HANDED_OVER


def test_what_is_certified_does_not_lapse_for_that() -> None:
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


def test_further_trouble_joins_the_newest_incident_which_names_it() -> None:
    court = crowded()
    newest = court.council.open_incidents[-1]
    version = newest.version

    claim = IncidentOpened(court.council.next_key("s17"), (ANOMALY,))
    court.say(DETECTION, claim)
    assert "has spoken" in court.ignored(DETECTION, claim)
    told = court.say(DIAGNOSIS, claim)

    assert [(it.kind, it.incident, it.note) for it in told][1:] == [("joined", newest.key, "s17")]
    assert len(court.council.open_incidents) == 16
    assert newest.version == version + 1
    assert "stands for it" in court.ignored(PREDICTION, claim)


def test_older_formats_take_no_more_than_sixteen() -> None:
    court = crowded()
    court.council.law = court.council.law._replace(catalogue=RELEASED[2])

    claim = IncidentOpened(court.council.next_key("s17"), (ANOMALY,))

    assert "16 incidents are open" in court.ignored(DETECTION, claim)


# --- formats --------------------------------------------------------------------------------------


def test_nobody_says_a_new_word_before_its_format_counts() -> None:
    court = opened()
    court.council.law = court.council.law._replace(catalogue=RELEASED[2])

    said = court.say(DIAGNOSIS, SymptomSourcesCited(CHECKOUT, (ALERT,)))

    assert said[0].note == "of a later format than this cluster's"


def test_time_is_up_only_once() -> None:
    court = Court()
    court.open()

    first = court.elapse(IncidentStep.DIAGNOSE, *AGENTS[:2])
    later = court.elapse(IncidentStep.DIAGNOSE, *AGENTS[2:])

    assert [it.note for it in first if it.kind == "elapsed" and it.note] == ["diagnose"]
    assert not [it for it in later if it.kind == "elapsed" and it.note]
