"""The comparison with Monit: the common horizon, the end of Monit's scenarios and the totals."""

import json
import shutil

import pytest
from msgspec.structs import replace

import main
from lab.cli.scorecard import ResponderStores
from lab.harness.fleets import FLEETS_DIR, fleet_names, load_fleet
from lab.harness.results import Result, ResultStore, fleet_version
from lab.scorecard.comparison import Pair, compare, comparison_lines
from lab.scorecard.impact import Impact, is_monit_settled, measure
from lab.scorecard.monit.reports import parse_report
from lab.scorecard.recording import ActionRecord, AlertRecord, Recording
from lab.scorecard.responder import MONIT, PRODUCT
from tests.unit.scorecard.test_judge import FAULT, QUIET, SILENT, recording, reported

RESTART = ActionRecord(20, "postgres")
GROWING = replace(FAULT, has_check=True, effect_timeout_s=200)


@pytest.mark.parametrize(("held_s", "extrapolated"), [(12, 109), (70, 51), (150, 0)])
def test_an_unfixed_fault_costs_the_same_however_long_it_was_held(held_s, extrapolated):
    impact = measure(FAULT, reported((5, "ok"), (held_s, "500")))
    assert impact.failed_visits == pytest.approx(120, abs=1)
    assert impact.extrapolated_visits == extrapolated
    assert (impact.fixed, impact.recovery_s) == (False, None)


def test_the_latest_failure_rate_is_extrapolated():
    one_in_three = [(1, "500"), (2, "ok")] * 10
    impact = measure(FAULT, recording((31, "500"), *one_in_three))
    assert (impact.extrapolated_visits, impact.failed_visits) == (20, 61)


def test_a_fixed_fault_is_not_extrapolated():
    impact = measure(FAULT, recording((5, "ok"), (16, "500"), (12, "ok"), actions=(RESTART,)))
    assert impact == Impact(failed_visits=16, fixed=True, recovery_s=15, actions=1)


def test_a_fix_after_the_horizon_does_not_count():
    late = (ActionRecord(130, "postgres"),)
    impact = measure(FAULT, recording((5, "ok"), (125, "500"), (12, "ok"), actions=late))
    assert (impact.failed_visits, impact.fixed) == (120, False)


@pytest.mark.parametrize(("good_s", "fixed"), [(12, False), (35, True)])
def test_a_recovery_without_an_action_must_last(good_s, fixed):
    assert measure(FAULT, recording((5, "500"), (good_s, "ok"))).fixed == fixed


def test_a_fault_that_fails_no_visit_is_fixed_only_when_its_check_passes():
    played = recording((40, "ok"), check_passed_at=2, check_passes=True, actions=(RESTART,))
    assert not measure(SILENT, played).fixed
    assert measure(SILENT, replace(played, check_passes=False)).recovery_s == 0


def test_a_growing_fault_that_is_undone_early_is_not_counted_as_harmless():
    played = recording((90, "ok"), check_passed_at=2, check_passes=True)
    assert "undone before" in measure(GROWING, played).invalid
    assert not is_monit_settled(GROWING, played)


def test_actions_on_healthy_services_and_in_quiet_scenarios_are_harmful():
    actions = (RESTART, ActionRecord(21, "web"), ActionRecord(22, "backup"))
    played = recording((30, "500"), actions=actions, late_actions=(ActionRecord(40, "web"),))
    assert measure(FAULT, played).harmed == ("web", "web")
    quiet = measure(QUIET, played)
    assert (len(quiet.harmed), quiet.failed_visits) == (4, 30)


@pytest.mark.parametrize(
    ("spans", "fields", "is_over"),
    [
        ([(60, "500")], {}, False),
        ([(75, "500")], {}, True),
        ([(75, "500")], {"alerts": (AlertRecord(15, "site"),)}, False),
        ([(75, "500")], {"actions": (RESTART,)}, False),
        ([(75, "500")], {"alerts": (AlertRecord(40, "db", gave_up=True),)}, True),
        ([(122, "500")], {"actions": (ActionRecord(119, "web"),)}, True),
        ([(21, "500"), (12, "ok")], {"actions": (RESTART,)}, True),
        ([(30, "ok")], {}, False),
        ([(65, "ok")], {}, True),
    ],
)
def test_a_fault_ends_when_monit_has_recovered_or_does_no_more(spans, fields, is_over):
    assert is_monit_settled(FAULT, recording(*spans, **fields)) == is_over


def test_a_quiet_scenario_shows_the_effect_of_an_action_of_monit():
    assert is_monit_settled(QUIET, recording((30, "ok")))
    assert not is_monit_settled(QUIET, recording((30, "ok"), actions=(RESTART,)))


def test_totals_cover_only_scenarios_that_are_valid_for_both_and_name_the_wins_of_monit():
    def fixed(visits):
        return Impact(failed_visits=visits, fixed=True, recovery_s=visits)

    comparison = compare(
        [
            Pair("f", "crash", True, fixed(20), fixed(10)),
            Pair("f", "close", True, fixed(22), fixed(20)),
            Pair("f", "release", True, fixed(8), Impact(failed_visits=170, extrapolated_visits=9)),
            Pair("f", "deploy", False, Impact(harmed=("web",)), Impact(failed_visits=7)),
            Pair("f", "broken", True, fixed(99), Impact(invalid="no visit was recorded")),
            Pair("f", "missing", True, None, fixed(99)),
        ]
    )
    assert (comparison.faults, comparison.quiet, comparison.failed_visits_ratio) == (3, 1, 0.25)
    assert (comparison.product.fixed, comparison.monit.fixed) == (3, 2)
    assert (comparison.product.median_recovery_s, comparison.monit.median_recovery_s) == (21, 15)
    assert (comparison.product.harmful_actions, comparison.monit.quiet_failed_visits) == (1, 7)
    assert comparison.monit_wins == {
        "f/crash": ("failed visits", "recovery"),
        "f/deploy": ("harmful actions",),
    }
    assert "~170" in "\n".join(comparison_lines(comparison))


def test_the_report_has_the_comparison_once_both_responders_have_results(tmp_path, capsys):
    def report(*flags):
        where = ("--results", str(tmp_path), "--scenario", "password")
        code = main.main(["lab", "scorecard", "vps", "--report", *where, *flags])
        return code, capsys.readouterr().out

    result = Result("abc", "logs", reported((5, "ok"), (70, "500")))
    ResultStore(tmp_path / "vps", Recording).save("password", result)
    stored = tmp_path / "vps" / "password.json"
    older = json.loads(stored.read_text())
    del older["recording"]["alerts"]
    stored.write_text(json.dumps(older))
    assert "comparison" not in json.loads(report("--json", "-")[1])
    assert report("--responder", "monit")[0] == 3
    ResultStore(tmp_path / "monit" / "vps", Recording).save("password", result)
    assert json.loads(report("--json", "-")[1])["comparison"]["failed_visits_ratio"] == 1
    assert "Incident Commander / Monit: 1.00" in report()[1]
    assert report("--responder", "monit")[0] == 0


def test_results_of_monit_depend_on_the_files_of_the_fleet_and_not_on_the_commit(tmp_path):
    fleet = load_fleet("vps")
    stores = ResponderStores(tmp_path, None, [fleet], "")
    assert stores.version(PRODUCT, fleet) not in str(stores.store(MONIT, fleet).directory)
    copy = shutil.copytree(FLEETS_DIR, tmp_path / "fleets")
    (copy / "vps" / "README.md").write_text("edited")
    (copy / "compose" / "monitrc").write_text("edited")
    assert fleet_version(copy / "vps") == stores.store(MONIT, fleet).directory.parent.name
    (copy / "vps" / "monitrc").write_text("edited")
    assert fleet_version(copy / "vps") != stores.version(MONIT, fleet)


@pytest.mark.parametrize(
    "name",
    [
        it
        for it in fleet_names()
        if it not in ("apps", "forge", "hosts", "jobs", "kubernetes", "managed", "messy", "traefik")
    ],
)
def test_every_action_in_a_monitrc_is_recorded(name):
    lines = (FLEETS_DIR / name / "monitrc").read_text().splitlines()
    actions = [it for it in lines if "program =" in it or " exec " in it]
    assert actions
    assert all('"@RECORD@ ' in it for it in actions)


def test_a_report_names_the_checks_that_fail_or_have_not_run():
    def service(name, kind=3, status=0, monitor=1, response=0.1):
        return (
            f'<service name="{name}"><type>{kind}</type><status>{status}</status>'
            f"<monitor>{monitor}</monitor><port><responsetime>{response}</responsetime></port></service>"
        )

    services = (
        service("good")
        + service("machine", kind=5, status=2)
        + service("failing", status=32)
        + service("initializing", monitor=2)
        + service("starting", response=-1)
    )
    report = parse_report(f"<monit><services>{services}</services></monit>".encode(), 1)
    assert report.not_passing == ("failing", "initializing", "starting")


@pytest.mark.parametrize(
    ("event", "state", "alert"),
    [(32, 1, AlertRecord(1, "web")), (4, 1, AlertRecord(1, "web", True)), (32, 0, None)],
)
def test_only_a_failed_test_is_an_alert(event, state, alert):
    body = f"<monit><event><service>web</service><id>{event}</id><state>{state}</state></event></monit>"
    assert parse_report(body.encode(), 1).alert == alert
