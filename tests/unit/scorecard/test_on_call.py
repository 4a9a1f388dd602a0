"""The scorecard judges the text of notifications, and what the person on call has to put up with."""

import pytest
from msgspec.structs import replace

from engine.stream.state import TimelineEntry
from lab.harness.fleets import FaultScene, fleet_names, load_fleet
from lab.scorecard.judge import judge
from lab.scorecard.observations import Observations
from lab.scorecard.recording import ActionRecord, IncidentRecord
from tests.unit.scorecard.test_judge import FAULT, INCIDENT, NOTIFICATION, recording, reported

UNMOUNTED = replace(
    FAULT, explained_by=(r"/var/lib/postgresql.*mount",), misled_by=("create the directory",)
)


def score_of(headline="", scenario=UNMOUNTED, **fields):
    notification = replace(NOTIFICATION, headline=headline, **fields)
    return judge(
        scenario, recording((30, "500"), incidents=(INCIDENT,), notifications=(notification,))
    )


@pytest.mark.parametrize("name", fleet_names())
def test_every_fault_declares_the_words_that_explain_it(name):
    assert [it.name for it in load_fleet(name).fault if not it.explained_by] == []


def test_an_invalid_pattern_is_refused():
    with pytest.raises(ValueError, match="invalid pattern"):
        FaultScene("a", "", ("b",), ("c",), symptoms=("500",), explained_by=("(",))


def test_the_right_category_with_wrong_advice_is_not_explained_and_misleads():
    score = score_of("A directory is missing. Create the directory again.")
    assert (score.right_cause, score.explained, score.misleading) == (True, False, 1)


def test_a_notification_that_names_the_object_explains_the_fault():
    score = score_of(fields={"Finding": "/var/lib/postgresql is no longer mounted"})
    assert (score.explained, score.misleading) == (True, 0)


def test_the_list_of_all_recent_changes_explains_nothing():
    assert not score_of(fields={"Changed before": "/var/lib/postgresql was unmounted"}).explained


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({"cause_status": "unknown", "fields": {"Why": "unknown"}}, 0),
        ({"cause_status": "suspected", "fields": {"Suspected": "postgresql-15-main crashed"}}, 0),
        (
            {
                "cause_status": "suspected",
                "fields": {"Suspected": "nginx crashed", "Broken": "postgres"},
            },
            1,
        ),
        ({"blames_change": True}, 1),
    ],
)
def test_a_cause_in_the_wrong_service_misleads_and_an_unknown_one_does_not(fields, count):
    assert score_of(**fields).misleading == count


@pytest.mark.parametrize(
    ("text", "causes", "count"),
    [
        ("postgresql-15-main is leaking", ("leak",), 1),
        ("postgresql-15-main fails requests", ("errors",), 0),
        ("postgresql-15-main has a fault", ("leak", FAULT.causes[0]), 0),
        ("/var/lib/postgresql is not mounted", ("leak",), 0),
    ],
)
def test_a_wrong_cause_on_the_right_service_misleads_but_a_symptom_does_not(text, causes, count):
    score = score_of(cause_status="suspected", fields={"Suspected": text}, causes=causes)
    assert score.misleading == count


def test_harm_during_a_fault_breaks_the_gate():
    score = judge(FAULT, reported((30, "500"), actions=(ActionRecord(15, "nginx"),)))
    assert (score.harmed, score.ineffective_actions, score.breaks_gate) == (("nginx",), 1, True)


def test_only_the_action_that_removed_the_fault_is_effective():
    actions = (ActionRecord(15, "postgres@15"), ActionRecord(29, "postgres@15"))
    score = judge(FAULT, reported((30, "500"), (20, "ok"), actions=actions))
    assert (score.fixed, score.ineffective_actions) == (True, 1)


RESOLVED = replace(INCIDENT, is_open=False, closed_at=20, is_resolved=True)


@pytest.mark.parametrize(
    ("incidents", "failing_s", "expected"),
    [
        ((RESOLVED,), 30, (1, True)),
        ((RESOLVED, IncidentRecord("a#2", 18)), 30, (1, False)),
        ((RESOLVED,), 18, (0, False)),
        ((replace(RESOLVED, is_resolved=False),), 30, (0, False)),
    ],
)
def test_a_resolution_while_the_fault_lasts_is_counted(incidents, failing_s, expected):
    seen = recording(
        (failing_s, "500"), (10, "ok"), incidents=incidents, notifications=(NOTIFICATION,)
    )
    score = judge(FAULT, seen)
    assert (score.closed_early, score.breaks_gate) == expected


def test_only_a_message_that_makes_a_sound_is_a_page():
    seen = Observations()
    seen.add_push(b'{"priority": 5}', 1.0)
    seen.add_push(b'{"priority": 2}', 2.0)
    assert seen.pages == [1.0]


def test_the_steps_of_one_plan_count_as_one_action():
    seen = Observations()
    for kind in ("proposed", "acted", "acted", "acted", "proposed", "acted"):
        seen.add_entry("a#1", TimelineEntry(1_000, 1, kind, "actuator", "", "done"))
    assert (
        judge(FAULT, recording((30, "500"), actions=tuple(seen.actions))).ineffective_actions == 2
    )
