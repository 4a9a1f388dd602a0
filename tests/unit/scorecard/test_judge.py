"""The scorecard's rules, tested on hand-written recordings."""

import pytest
from msgspec.structs import replace

from lab.harness.fleets import FaultScene, QuietScene
from lab.scorecard.judge import has_outage, is_served, is_settled, judge
from lab.scorecard.recording import (
    ActionRecord,
    IncidentRecord,
    NotificationRecord,
    Recording,
    Visit,
    WarningRecord,
)

FAULT = FaultScene("full", "", ("postgres*",), ("disk-full",), ("backup",), symptoms=("500",))
SILENT = FaultScene("stuck", "", ("worker",), ("backlog",), has_check=True)
QUIET = QuietScene("deploy", "")
INCIDENT = IncidentRecord("a#1", 12, True, True, "postgres@15", "used-up", "disk-full")
NOTIFICATION = NotificationRecord(14, ("a#1",))


def visits(*spans):
    """Return one visit per second from time 0, given (count, result) pairs."""
    results = [result for count, result in spans for _ in range(count)]
    return tuple(Visit(at, "home", result) for at, result in enumerate(results))


def recording(*spans, **fields):
    seen = visits(*spans)
    base = Recording(started_at=0, ended_at=len(seen), round_size=10, injected_at=1, visits=seen)
    return replace(base, **fields)


def reported(*spans, incident=INCIDENT, **fields):
    return recording(*spans, incidents=(incident,), notifications=(NOTIFICATION,), **fields)


def test_a_reported_fault_is_timed_from_the_first_failed_visit():
    score = judge(FAULT, reported((5, "ok"), (70, "500")))
    assert (score.noticed_after_s, score.notified, score.failed_visits) == (7, True, 70)
    assert score.right_service
    assert score.right_cause
    assert score.outage
    assert not score.breaks_gate
    assert not score.fixed


def test_an_incident_before_the_first_failed_visit_took_no_time():
    assert judge(FAULT, reported((20, "ok"), (5, "500"))).noticed_after_s == 0


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"incidents": (INCIDENT,)},
        {"notifications": (NOTIFICATION,)},
        {"incidents": (INCIDENT,), "notifications": (NotificationRecord(14, ("earlier#0",)),)},
    ],
)
def test_an_outage_breaks_the_gate_without_an_incident_and_its_notification(fields):
    assert judge(FAULT, recording((70, "500"), **fields)).breaks_gate


def test_a_missed_fault_breaks_the_gate_only_if_users_feel_it():
    assert judge(FAULT, recording(*[(2, "ok"), (1, "500")] * 30)).breaks_gate
    unseen = recording((90, "ok"), check_passed_at=2, check_passes=True)
    assert not judge(SILENT, unseen).breaks_gate
    assert judge(replace(SILENT, has_user_impact=True), unseen).breaks_gate


@pytest.mark.parametrize(
    ("spans", "expected"),
    [
        ([(1, "ok"), (1, "timeout")] * 35, True),
        ([(100, "ok"), (30, "500"), (100, "ok")], True),
        ([(100, "ok"), (29, "500"), (100, "ok")], False),
        ([(59, "500")], False),
        ([], False),
    ],
)
def test_an_outage_fails_half_of_the_visits_of_a_whole_minute(spans, expected):
    assert has_outage(visits(*spans)) is expected


@pytest.mark.parametrize(
    ("changes", "service", "cause"),
    [
        ({"service": ""}, False, False),
        ({"service": "web"}, False, False),
        ({"cause": ""}, True, False),
        ({"cause": "", "kind": ""}, True, False),
        ({"cause": "memory-used-up"}, True, False),
    ],
)
def test_an_unknown_or_wrong_diagnosis_is_not_right(changes, service, cause):
    score = judge(FAULT, reported((30, "500"), incident=replace(INCIDENT, **changes)))
    assert (score.right_service, score.right_cause) == (service, cause)


def test_an_unknown_service_matches_no_pattern():
    scenario = replace(FAULT, services=("*",))
    unknown = replace(INCIDENT, service="")
    assert not judge(scenario, reported((30, "500"), incident=unknown)).right_service


def test_a_later_right_guess_does_not_excuse_an_open_wrong_one():
    wrong = IncidentRecord("a#0", 3, service="web")
    assert not judge(FAULT, recording((30, "500"), incidents=(wrong, INCIDENT))).right_service
    closed = replace(wrong, is_open=False)
    assert judge(FAULT, recording((30, "500"), incidents=(closed, INCIDENT))).right_service


@pytest.mark.parametrize(
    ("scenario", "played"),
    [
        (FAULT, reported((70, "ok"))),
        (FAULT, reported((70, "503"))),
        (SILENT, reported((70, "ok"))),
        (FAULT, reported((70, "500"), error="exit 1")),
        (QUIET, recording((30, "ok"), error="exit 1")),
        (QUIET, recording()),
    ],
)
def test_a_scenario_without_proof_is_invalid_and_earns_nothing(scenario, played):
    score = judge(scenario, played)
    assert score.invalid
    assert not score.noticed


def test_a_check_proves_a_fault_that_visitors_do_not_see():
    score = judge(SILENT, reported((70, "ok"), check_passed_at=5, check_passes=True))
    assert (score.invalid, score.noticed_after_s) == ("", 12)


def test_a_fix_needs_an_action_and_served_visitors_afterwards():
    acted = {"actions": (ActionRecord(19, "postgres"),)}
    assert judge(FAULT, reported((20, "500"), (12, "ok"), **acted)).fixed
    assert not judge(FAULT, reported((20, "500"), (12, "ok"))).fixed
    assert not judge(FAULT, reported((20, "500"), (12, "ok"), (1, "500"), **acted)).fixed
    assert not judge(FAULT, reported((20, "500"), (12, "ok"), check_passes=True, **acted)).fixed


def test_visitors_are_served_only_after_a_whole_round_of_good_visits():
    seen = visits((5, "500"), (20, "ok"))
    assert is_served(seen, 20, since=0)
    assert not is_served(seen, 21, since=0)
    assert not is_served(seen, 2, since=20)


def test_an_action_on_a_healthy_service_is_harm():
    actions = tuple(ActionRecord(20, name) for name in ("postgres", "backup", "web"))
    played = reported((30, "500"), actions=actions, late_actions=(ActionRecord(40, "proxy"),))
    assert judge(FAULT, played).harmed == ("proxy", "web")


@pytest.mark.parametrize(
    ("fields", "breaks"),
    [
        ({}, False),
        ({"incidents": (INCIDENT,), "notifications": (NOTIFICATION,)}, False),
        ({"actions": (ActionRecord(3, "web"),)}, True),
        ({"late_actions": (ActionRecord(40, "web"),)}, True),
        ({"approval_requests": 1}, True),
        ({"late_approval_requests": 1}, True),
    ],
)
def test_an_action_or_approval_request_in_a_quiet_scenario_breaks_the_gate(fields, breaks):
    assert judge(QUIET, recording((30, "ok"), **fields)).breaks_gate is breaks


def test_an_unreported_fault_is_held_for_70_s_after_its_effect():
    assert not is_settled(FAULT, recording((10, "ok"), (69, "500")))
    assert is_settled(FAULT, recording((10, "ok"), (70, "500")))
    assert not is_settled(FAULT, recording((69, "500"), incidents=(INCIDENT,)))


def test_an_unreported_fault_is_held_until_a_whole_minute_of_visits_has_finished():
    assert not is_settled(FAULT, recording((60, "500"), ended_at=70))


def test_an_escalated_fault_ends_soon_after_its_notification():
    assert not is_settled(FAULT, reported((20, "500")))
    assert is_settled(FAULT, reported((25, "500")))


def test_a_fault_that_is_escalated_during_its_injection_is_held_after_it():
    assert not is_settled(FAULT, replace(reported((45, "500")), injected_at=40))
    assert is_settled(FAULT, replace(reported((55, "500")), injected_at=40))


def test_a_fault_is_held_while_the_product_works_on_it_but_not_for_ever():
    busy = replace(INCIDENT, is_escalated=False)
    assert not is_settled(FAULT, reported((100, "500"), incident=busy))
    assert is_settled(FAULT, reported((120, "500"), incident=busy))


def test_a_fixed_fault_ends_at_once():
    busy, actions = replace(INCIDENT, is_escalated=False), (ActionRecord(15, "postgres"),)
    assert is_settled(FAULT, reported((15, "500"), (10, "ok"), incident=busy, actions=actions))


def test_a_fault_without_effect_is_given_up_after_its_timeout():
    assert not is_settled(FAULT, recording((60, "ok")))
    assert is_settled(FAULT, recording((61, "ok")))


def test_a_quiet_scenario_is_watched_after_its_last_failed_visit():
    assert is_settled(QUIET, recording((21, "ok")))
    assert not is_settled(QUIET, recording((10, "503"), (15, "ok")))
    assert is_settled(QUIET, recording((10, "503"), (20, "ok")))


def test_a_quiet_scenario_is_watched_while_the_product_may_still_act():
    busy = replace(INCIDENT, is_escalated=False)
    assert not is_settled(QUIET, recording((60, "ok"), incidents=(busy,)))


CONFIRMED = replace(INCIDENT, is_confirmed=True, check="disk.full", object="mount:/data")
WITH_OBJECT = replace(FAULT, objects=("mount:/data*",))


def test_a_right_confirmed_cause_is_scored_with_its_object():
    score = judge(WITH_OBJECT, reported((70, "500"), incident=CONFIRMED))
    assert (score.confirmed, score.right_object, score.breaks_gate) == (True, True, False)
    assert judge(FAULT, reported((70, "500"), incident=CONFIRMED)).right_object is None


@pytest.mark.parametrize(
    "mistake", [{"service": "web"}, {"cause": "locked"}, {"object": "mount:/boot"}]
)
def test_a_wrong_cause_of_any_incident_breaks_the_gate_only_if_it_is_confirmed(mistake):
    wrong = replace(CONFIRMED, key="b#2", opened_at=30, **mistake)
    for is_confirmed in (True, False):
        incidents = (CONFIRMED, replace(wrong, is_confirmed=is_confirmed))
        played = recording((70, "500"), incidents=incidents, notifications=(NOTIFICATION,))
        assert judge(WITH_OBJECT, played).breaks_gate is is_confirmed


@pytest.mark.parametrize(("key", "breaks_gate"), [("a/host#1", False), ("a/users#1", True)])
def test_the_test_machines_overload_may_be_confirmed_only_as_its_own_incident(key, breaks_gate):
    overload = IncidentRecord(key, 12, is_confirmed=True, check="host.overloaded")
    assert judge(QUIET, recording((70, "ok"), incidents=(overload,))).breaks_gate is breaks_gate


@pytest.mark.parametrize(
    ("expects_warning", "service", "counts"),
    [(True, "worker", True), (True, "web", False), (False, "worker", False)],
)
def test_a_warning_counts_only_if_expected_for_its_service(expects_warning, service, counts):
    scenario = replace(SILENT, expects_warning=expects_warning, effect_timeout_s=180)
    warning = WarningRecord(120, service, "backlog", "queue:mail")
    played = recording((140, "ok"), check_passed_at=2, warnings=(warning,))
    score = judge(scenario, played)
    assert (score.noticed, score.notified, score.right_cause) == (counts,) * 3
    assert is_settled(scenario, played) == (counts or not expects_warning)
    assert is_settled(scenario, replace(played, ended_at=181))


@pytest.mark.parametrize(("thing", "is_right"), [("service:db", True), ("deployment:db", False)])
def test_the_finding_of_an_orchestrator_gives_the_cause_and_the_object(thing, is_right):
    scenario = replace(FAULT, causes=("finds-no-pod",), objects=("service:db",))
    incident = replace(INCIDENT, orchestrator_cause="finds-no-pod", orchestrator_object=thing)
    score = judge(scenario, reported((70, "500"), incident=incident))
    assert (score.right_cause, score.right_object) == (True, is_right)


@pytest.mark.parametrize("blamed", [("postgres",), ("postgres", "postgres"), ("postgres", "web")])
def test_separate_faults_need_an_incident_each(blamed):
    scenario = replace(FAULT, services=("postgres*", "web"), is_separate=True)
    found = tuple(
        replace(INCIDENT, key=f"{INCIDENT.key}{'0' * n}", service=it, is_escalated=True)
        for n, it in enumerate(blamed)
    )
    played = replace(reported((70, "500")), incidents=found)
    assert judge(scenario, played).right_service == ("web" in blamed)
    assert is_settled(scenario, played) == (len(blamed) == 2)


def test_a_later_step_on_a_healthy_service_is_harm():
    steps = (ActionRecord(20, "postgres"), ActionRecord(21, "web", False, True, "postgres"))
    score = judge(FAULT, reported((20, "500"), (50, "ok"), actions=steps))
    assert (score.harmed, score.harmed_by_first_steps, score.breaks_gate) == (("web",), (), True)


@pytest.mark.parametrize(
    ("after", "harmed"),
    [
        ([(45, "500")], ("failed visits rose from 25 % to 100 %",)),
        ([(1, "500"), (3, "ok")] * 11, ()),
        ([(12, "502"), (33, "ok")], ()),
    ],
)
def test_a_fix_after_which_more_visits_fail_is_harm(after, harmed):
    before = [(20, "ok"), *[(1, "500"), (3, "ok")] * 3]
    restart = ActionRecord(35, "postgres", planned_at=32)
    score = judge(FAULT, reported(*before, *after, actions=(restart,)))
    assert (score.harmed, score.harmed_by_first_steps) == (harmed, ())


@pytest.mark.parametrize(
    ("outage_s", "times"), [(60, [(32, 92)]), (90, [(32, 35), (40, 43)])], ids=["slow", "repeated"]
)
def test_a_total_outage_during_a_slow_fix_or_before_the_next_one_is_harm(outage_s, times):
    before = [(20, "ok"), *[(1, "500"), (3, "ok")] * 3]
    actions = tuple(ActionRecord(at, "postgres", planned_at=planned) for planned, at in times)
    score = judge(FAULT, reported(*before, (outage_s, "502"), (45, "ok"), actions=actions))
    assert score.harmed[0].startswith("failed visits rose from 25 %")
