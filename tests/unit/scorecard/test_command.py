"""Tests of ``lab scorecard`` on stored results, and of the fleet declarations."""

import json
import re

import pytest

import main
from engine.core.codec import Malformed
from lab.harness.fleets import FaultScene, fleet_names, load_fleet
from lab.harness.results import Result, ResultStore
from lab.scorecard.recording import Recording
from tests.unit.scorecard.test_judge import recording, reported


@pytest.fixture
def scorecard(tmp_path, capsys):
    def run(results, *arguments):
        for scenario, played in results.items():
            ResultStore(tmp_path / "vps", Recording).save(scenario, Result("abc", "logs", played))
        where = ["--results", str(tmp_path), "--cache", str(tmp_path / "cache")]
        code = main.main(["lab", "scorecard", "vps", *where, *arguments])
        return code, capsys.readouterr()

    return run


@pytest.mark.parametrize(
    ("password", "code", "gate"),
    [
        ({"password": reported((70, "500"))}, 0, "holds"),
        ({"password": recording((70, "500"))}, 1, "broken"),
        ({"password": reported((70, "ok"))}, 3, "incomplete"),
        ({}, 3, "incomplete"),
    ],
)
def test_the_exit_code_shows_whether_the_gate_passes(scorecard, password, code, gate):
    results = {"reload": recording((30, "ok")), **password}
    arguments = ("--report", "--scenario", "reload", "password")
    assert scorecard(results, *arguments)[0] == code
    assert json.loads(scorecard(results, *arguments, "--json", "-")[1].out)["gate"] == gate


def test_a_resumed_run_does_not_start_a_fleet_for_stored_scenarios(scorecard, tmp_path):
    code, output = scorecard({"reload": recording((30, "ok"))}, "--scenario", "reload")
    assert code == 0
    assert "abc" in output.out
    assert not (tmp_path / "cache").exists()


@pytest.mark.parametrize("arguments", [("--scenario", "nope"), ("--app", "nope"), ("--jobs", "0")])
def test_a_wrong_argument_is_named(scorecard, arguments):
    code, output = scorecard({}, "--report", *arguments)
    assert code == 2
    assert arguments[1] in output.err


@pytest.mark.parametrize("name", fleet_names())
def test_the_script_of_a_fleet_has_exactly_the_declared_scenarios(name):
    fleet = load_fleet(name)
    script = (fleet.directory / "break.sh").read_text()
    declared = {f"{scenario.name} {verb}" for scenario in fleet.scenarios for verb in ("on", "off")}
    checked = (it for it in fleet.scenarios if isinstance(it, FaultScene) and it.has_check)
    declared |= {f"{scenario.name} check" for scenario in checked}
    assert set(re.findall(r'"([a-z0-9-]+ (?:on|off|check))"', script)) == declared


def test_a_fault_without_proof_is_rejected(tmp_path):
    (tmp_path / "new").mkdir()
    (tmp_path / "new" / "fleet.toml").write_text(
        'url = "http://127.0.0.1"\nvisits_per_s = 1\nvisit = [{name = "home", path = "/"}]\n'
        'fault = [{name = "vague", summary = "", services = ["a"], causes = ["crash"]}]'
    )
    with pytest.raises(Malformed, match="vague has no proof"):
        load_fleet("new", tmp_path)


@pytest.mark.parametrize(("cluster", "code"), [("", 0), ("/opt/cluster", 3)])
def test_the_kubernetes_fleet_is_skipped_without_a_cluster(
    tmp_path, capsys, monkeypatch, cluster, code
):
    monkeypatch.setenv("TEST_CLUSTER", cluster)
    ResultStore(tmp_path / "vps", Recording).save(
        "logrotate", Result("abc", "", recording((30, "ok")))
    )
    where = ("--results", str(tmp_path), "--cache", str(tmp_path))
    assert (
        main.main(
            ["lab", "scorecard", *where, "--report", "--scenario", "logrotate", "argo-release"]
        )
        == code
    )
    assert ("kubernetes: skipped, because TEST_CLUSTER" in capsys.readouterr().err) == (not cluster)


def test_a_named_fleet_that_cannot_run_is_an_error(tmp_path, capsys, monkeypatch):
    monkeypatch.delenv("TEST_CLUSTER", raising=False)
    assert main.main(["lab", "scorecard", "kubernetes", "--cache", str(tmp_path)]) == 2
    assert "TEST_CLUSTER is not set" in capsys.readouterr().err
    assert main.main(["lab", "scorecard", "kubernetes", "--list"]) == 0
