"""Opening an incident takes a claim and f+1 witnesses. One Byzantine agent cannot exhaust the limits."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.incident_opening import MAX_CLAIMS_PER_AGENT, MAX_OPEN_INCIDENTS
from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    ForecastWarning,
    IncidentCorroborated,
    IncidentKey,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    NoteAdded,
    StepTimedOut,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PREDICTION,
    ClusterHarness,
)

SUBJECTS = ("checkout", *(service.name for service in MANIFEST.service))


def claim(harness: ClusterHarness, subject: str) -> IncidentOpened:
    return IncidentOpened(harness.state_machine.next_key(subject), (ANOMALY,))


def test_lone_claim_is_no_incident() -> None:
    harness = ClusterHarness()

    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    assert harness.status() is IncidentStatus.CLAIMED


@pytest.mark.parametrize("kind", [IncidentOpened, IncidentCorroborated])
def test_second_witness_makes_a_claim_an_incident(
    kind: type[IncidentOpened | IncidentCorroborated],
) -> None:
    harness = ClusterHarness()
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    events = harness.submit(DIAGNOSIS, kind(CHECKOUT, (ANOMALY,)))

    assert [event.kind for event in events][1:] == ["open"]
    assert harness.status() is IncidentStatus.OPEN
    assert harness.attempt.number == 1


def test_one_agent_cannot_corroborate_itself() -> None:
    harness = ClusterHarness()
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    harness.ignored(DETECTION, IncidentCorroborated(CHECKOUT, (ANOMALY,)))

    assert harness.status() is IncidentStatus.CLAIMED


def test_a_claim_that_no_other_agent_confirms_is_unfounded() -> None:
    harness = ClusterHarness()
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    harness.submit_from_all((DIAGNOSIS, PREDICTION), elapsed_corroboration())

    assert harness.status() is IncidentStatus.UNFOUNDED
    assert (harness.state_machine.opened, harness.state_machine.closed) == (1, 1)


def elapsed_corroboration() -> StepTimedOut:
    return StepTimedOut(CHECKOUT, 0, IncidentStep.CORROBORATE)


@pytest.mark.parametrize(
    ("key", "reason"),
    [
        ("shop/checkout#2", "the incident number is not the next in sequence"),
        ("shop/checkout#01", "the incident number is not the next in sequence"),
        ("mall/checkout#1", "the incident number is not the next in sequence"),
        ("shop/#1", "the incident is about neither the SLO nor a monitored service"),
        ("shop/nothing#1", "the incident is about neither the SLO nor a monitored service"),
        ("", "the incident number is not the next in sequence"),
    ],
)
def test_claim_needs_the_next_number_and_a_known_subject(key: str, reason: str) -> None:
    assert (
        ClusterHarness().ignored(DETECTION, IncidentOpened(IncidentKey(key), (ANOMALY,))) == reason
    )


def test_claim_without_an_anomaly_is_ignored() -> None:
    assert (
        ClusterHarness().ignored(DETECTION, IncidentOpened(CHECKOUT, ()))
        == "the report lists no anomaly"
    )


def test_subject_has_one_open_incident() -> None:
    harness = ClusterHarness()
    harness.open()

    reason = harness.ignored(DIAGNOSIS, claim(harness, "checkout"))

    assert reason == "an incident is already open for this service or SLO"


def test_number_is_not_given_twice() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit_from_all(AGENTS[:3], IncidentRecovered(CHECKOUT, 1))

    harness.ignored(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))
    harness.submit(DETECTION, claim(harness, "checkout"))

    assert list(harness.state_machine.incidents) == [CHECKOUT, "shop/checkout#2"]


def test_a_byzantine_agent_cannot_use_up_all_incident_slots() -> None:
    harness = ClusterHarness()
    for subject in SUBJECTS[:MAX_CLAIMS_PER_AGENT]:
        harness.submit(DETECTION, claim(harness, subject))

    reason = harness.ignored(DETECTION, claim(harness, SUBJECTS[MAX_CLAIMS_PER_AGENT]))

    assert reason == "this agent's earlier reports are still unconfirmed"
    harness.submit(DIAGNOSIS, claim(harness, SUBJECTS[MAX_CLAIMS_PER_AGENT]))
    assert len(harness.state_machine.open_incidents) == MAX_CLAIMS_PER_AGENT + 1


def test_incidents_beyond_the_bound_join_the_newest(monkeypatch: pytest.MonkeyPatch) -> None:
    # The test shop has fewer subjects than the real limit, which is meant for larger fleets.
    monkeypatch.setattr("engine.consensus.state_machine.incident_opening.MAX_OPEN_INCIDENTS", 3)
    harness = ClusterHarness()
    for subject in SUBJECTS[:3]:
        key = harness.state_machine.next_key(subject)
        harness.submit_from_all((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))

    events = harness.submit_from_all((DETECTION, PREDICTION), claim(harness, SUBJECTS[3]))

    assert events[-1].kind == "joined"
    assert len(harness.state_machine.open_incidents) == 3
    assert MAX_OPEN_INCIDENTS == 16


def test_closed_incidents_are_forgotten_and_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engine.consensus.state_machine.closing.MAX_CLOSED_INCIDENTS", 2)
    harness = ClusterHarness()

    for number in range(1, 5):
        key = harness.state_machine.next_key("checkout")
        harness.submit_from_all((DETECTION, PREDICTION), IncidentOpened(key, (ANOMALY,)))
        harness.submit_from_all(AGENTS[:3], IncidentRecovered(key, 1))
        assert harness.state_machine.closed == number

    assert list(harness.state_machine.incidents) == ["shop/checkout#3", "shop/checkout#4"]


def test_an_operation_over_the_size_limits_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    long = NoteAdded(harness.command(), CHECKOUT, "x" * (MAX_TEXT + 1))
    wide = IncidentOpened(harness.state_machine.next_key("redis"), (ANOMALY,) * (MAX_ITEMS + 1))

    assert harness.ignored(OPERATOR, long) == "a text field has 241 characters; the limit is 240"
    assert harness.ignored(DETECTION, wide) == "a list has 33 elements; the limit is 32"


def test_a_warning_is_kept_until_its_incident_number_is_used() -> None:
    harness = ClusterHarness()
    key = harness.state_machine.next_key("payments")
    harness.submit(PREDICTION, ForecastWarning(key, ANOMALY.signal, 3, 2, 4))
    assert harness.state_machine.warnings.keys() == {key}

    harness.open()

    assert not harness.state_machine.warnings
    harness.submit(PREDICTION, ForecastWarning(CHECKOUT, ANOMALY.signal, 3, 2, 4))
    assert harness.state_machine.warnings.keys() == {CHECKOUT}
