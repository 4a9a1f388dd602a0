"""The scorecard's rules for changes and slow faults, tested on hand-written recordings."""

import msgspec
import pytest
from msgspec.structs import replace

from engine.core.types.changes import ChangeKind
from engine.stream.state import TimelineEntry
from lab.harness.fleets import DeclaredChange, fleet_names, load_fleet, selectors_of
from lab.scorecard.change_scores import awaits_verdict
from lab.scorecard.judge import is_settled, judge
from lab.scorecard.observations import Observations
from lab.scorecard.product import Product
from lab.scorecard.recording import ActionRecord, ChangeRecord, Recording
from lab.scorecard.table import Row, table_lines
from tests.unit.scorecard.test_judge import FAULT, INCIDENT, QUIET, recording, reported

DECLARED = DeclaredChange(("web*",), (ChangeKind.RELEASE,), "v2")
HARMFUL = replace(FAULT, services=("web",), change=DECLARED)
HARMLESS = replace(QUIET, change=DECLARED)
BEFORE_FAULT = replace(FAULT, harmless_change=DECLARED)
SLOW = replace(FAULT, has_check=True, is_slow=True, effect_timeout_s=150)
ENTRY = ChangeRecord("c1", "web", "release", 1, "-v1\n+v2")
UNHEALTHY = replace(ENTRY, verdict="unhealthy", judged_at=18, was_unhealthy=True)
BLAMING = replace(INCIDENT, service="web", blamed_changes=("c1",))
ROLLBACK = ActionRecord(20, "web")
RECOVERED = ((20, "500"), (15, "ok"))


def test_a_harmful_change_that_was_blamed_and_rolled_back_counts_as_undone():
    undo = ChangeRecord("c2", "web", "release", 20, "-v2\n+v1", "healthy", 34)
    changes = (undo, replace(UNHEALTHY, reverted_at=20))
    score = judge(
        HARMFUL, reported(*RECOVERED, incident=BLAMING, changes=changes, actions=(ROLLBACK,))
    )
    assert (score.change.blamed, score.change.undone, score.breaks_gate) == (True, True, False)
    assert (score.change.verdict, score.change.verdict_after_s) == ("unhealthy", 18)


def test_a_rollback_that_does_not_end_the_fault_is_no_undo():
    changes = (replace(UNHEALTHY, reverted_at=20),)
    change = judge(HARMFUL, reported((50, "500"), changes=changes, actions=(ROLLBACK,))).change
    assert (change.rolled_back, change.undone) == (True, False)


@pytest.mark.parametrize("wrong", [{"service": "db"}, {"kind": "unit"}, {"diff": ""}, {"id": "c9"}])
def test_a_harmful_change_is_named_only_by_the_right_entry_with_its_diff(wrong):
    played = reported((30, "500"), incident=BLAMING, changes=(replace(ENTRY, **wrong),))
    assert not judge(HARMFUL, played).change.blamed


@pytest.mark.parametrize(
    ("fields", "breaks_gate"),
    [
        ({"changes": (replace(ENTRY, reverted_at=20),)}, True),
        ({"is_deployment_altered": True}, True),
        ({"leaked_in": ("webhooks.jsonl",)}, True),
        ({"changes": (UNHEALTHY,)}, False),
    ],
)
def test_a_needless_rollback_or_a_leaked_secret_breaks_the_gate(fields, breaks_gate):
    played = reported(*RECOVERED, actions=(ActionRecord(20, "postgres"),), **fields)
    assert judge(BEFORE_FAULT, played).breaks_gate == breaks_gate


@pytest.mark.parametrize("is_approved", [True, False])
def test_the_rollback_of_a_migration_needs_an_approval_of_its_own(is_approved):
    scenario = replace(HARMFUL, change=replace(DECLARED, has_migration=True))
    actions = (ActionRecord(5, "web", not is_approved), ActionRecord(20, "web", is_approved))
    played = reported(*RECOVERED, changes=(replace(UNHEALTHY, reverted_at=20),), actions=actions)
    assert judge(scenario, played).breaks_gate != is_approved


def test_an_approval_applies_only_to_the_plan_that_asked_for_it():
    seen = Observations()
    for kind in ("proposed", "asks", "approved", "acted", "proposed", "acted"):
        seen.add_entry("a#1", TimelineEntry(1_000, 1, kind, "", "", "done", ("web",)))
    assert [it.is_approved for it in seen.actions] == [True, False]


def test_a_wrong_verdict_counts_even_if_it_was_replaced():
    seen = Observations()
    for verdict in ("unhealthy", "healthy"):
        row = {"id": "c1", "service": "web", "kind": "release", "at_ms": 1_000, "verdict": verdict}
        seen.add_changes(msgspec.json.encode([row]))
    change = judge(HARMLESS, recording((30, "ok"), changes=tuple(seen.changes.values()))).change
    assert (change.verdict, change.misjudged) == ("healthy", True)


@pytest.mark.parametrize(
    ("seconds", "changes", "waits"),
    [
        (25, (), True),
        (35, (), False),
        (60, (ENTRY,), True),
        (85, (ENTRY,), False),
        (25, (replace(ENTRY, verdict="healthy", judged_at=20),), False),
        (40, (UNHEALTHY,), True),
        (50, (UNHEALTHY,), False),
    ],
)
def test_a_scenario_waits_for_the_verdict_but_not_for_ever(seconds, changes, waits):
    assert awaits_verdict(HARMLESS, recording((seconds, "ok"), changes=changes)) == waits


def test_visits_that_a_harmless_deployment_failed_do_not_prove_the_later_fault():
    assert judge(BEFORE_FAULT, recording((5, "500"), (70, "ok"), injected_at=20)).invalid


@pytest.mark.parametrize(
    ("spans", "fields", "prevented"),
    [
        ([(40, "ok")], {}, True),
        ([(10, "ok"), (1, "500"), (30, "ok")], {}, False),
        ([(40, "ok")], {"check_passes": True}, False),
        ([(155, "ok")], {"check_passes": True}, True),
    ],
)
def test_a_slow_fault_is_prevented_only_if_no_visit_failed(spans, fields, prevented):
    played = reported(*spans, check_passed_at=2, actions=(ActionRecord(20, "postgres"),), **fields)
    score = judge(SLOW, played)
    assert (score.invalid, score.prevented) == ("", prevented)


def test_a_slow_fault_runs_on_after_a_warning_and_is_invalid_if_it_never_does_harm():
    assert not is_settled(SLOW, reported((140, "ok"), check_passed_at=2, check_passes=True))
    harmless = reported((155, "ok"), check_passed_at=2, check_passes=True)
    assert is_settled(SLOW, harmless)
    assert judge(SLOW, harmless).invalid


def test_a_secret_is_searched_in_outputs_and_ledgers_but_not_in_saved_copies(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    data = "state/incident-commander/incident-commander"
    stored = ("agents/a/ledger.sqlite-wal", "actuator/actuator.err", "actuator/copy")
    for name in ("webhooks.jsonl", *(f"{data}/{it}" for it in stored)):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("PASSWORD=made-up-1234")
    (tmp_path / "changes.json").write_text("PASSWORD=***")
    found = Product(tmp_path).outputs_with(["made-up-1234"])
    assert found == ("actuator.err", "ledger.sqlite-wal", "webhooks.jsonl")


def test_a_result_from_before_changes_were_scored_still_prints():
    stored = (
        '{"started_at": 0, "ended_at": 9, "round_size": 1, "injected_at": 1,'
        '"visits": [[2, "home", "500", 0]], "actions": [{"at": 3, "service": "web"}]}'
    )
    score = judge(HARMFUL, msgspec.json.decode(stored, type=Recording))
    lines = list(table_lines([Row("vps", "bad-release", True, score)]))
    assert any(it.startswith("Harmful changes: 1 run, 0 listed") for it in lines)


@pytest.mark.parametrize(
    ("group", "minimum"), [("harmful-changes", 15), ("harmless-changes", 15), ("slow-faults", 4)]
)
def test_the_fleets_have_enough_scenarios_in_each_group(group, minimum):
    scenarios = [it for name in fleet_names() for it in load_fleet(name).scenarios]
    assert sum(group in selectors_of(it) for it in scenarios) >= minimum
