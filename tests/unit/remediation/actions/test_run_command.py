"""A user's own action: its settings, and real commands run by the executor of an instance."""

import json
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli.doctor.settings import examine_settings
from engine.cli.node.join_client import services_in_file
from engine.config.loader import prepare, read_settings, with_bindings
from engine.consensus.cluster.fleet_changes import (
    differences,
    merge_remote_services,
    with_node_actions,
)
from engine.consensus.cluster.fleet_edits import apply_edits, edits_between
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.paths import DataPaths
from engine.core.types import OutcomeKind, Policy, RiskLevel, RunCommand, ServiceName
from engine.observe.fleet.manifest import read_manifest
from engine.remediation.actions.run_command import RunCommandHandler
from engine.server.actuator.executors import open_executor

WEB = ServiceName("web")
ALERT = 'alert = "SlowSearch"\nlabels = { tier = "1" }\n'
TRUE = 'run = ["/bin/true"]\n'


def settings_file(directory: Path, action: str) -> Path:
    file = directory / "site.toml"
    file.write_text(f'[[service]]\nname = "web"\n[[action]]\nname = "flag-off"\n{action}')
    return file


def shell(key: str, script: str) -> str:
    return f"{key} = {json.dumps(['/bin/sh', '-c', script])}\n"


def instance(directory: Path, action: str) -> tuple[DataPaths, RunCommand]:
    """Return an instance that is monitored only by alerts, and the action as its agents know it."""
    paths = DataPaths(directory / "data")
    paths.actuator.mkdir(parents=True)
    prepare(settings_file(directory, ALERT + action), paths)
    (trigger,) = read_manifest(paths.manifest).service[0].commands
    return paths, RunCommand(WEB, trigger.name, trigger.binding, trigger.has_undo)


async def perform(paths: DataPaths, action: RunCommand, number: int = 1) -> ExecutorReport:
    async with open_executor(paths, SystemClock()) as executor:
        return await executor.perform(ActionKey(bytes([number]) * 32, 0, action.is_undo), action)


async def test_a_command_runs_once_in_a_clean_environment_and_can_be_undone(tmp_path, monkeypatch):
    monkeypatch.setenv("SECRET", "x")
    flag = tmp_path / "flag"
    commands = (
        shell("run", f'echo "off$SECRET $#" >> {flag}')
        + shell("undo", f"rm {flag}")
        + shell("verify", f"test -e {flag}")
    )
    paths, action = instance(tmp_path, commands)

    for _ in range(2):
        assert (await perform(paths, action)).outcome is OutcomeKind.DONE
    assert flag.read_text() == "off 0\n"

    assert (await perform(paths, replace(action, is_undo=True))).outcome is OutcomeKind.DONE
    assert not flag.exists()


async def test_the_hourly_limit_survives_a_restart_and_does_not_block_an_undo(tmp_path):
    paths, action = instance(tmp_path, TRUE + 'undo = ["/bin/true"]\nper_hour = 1\n')
    await perform(paths, action)

    report = await perform(paths, action, 2)

    assert (report.outcome, "limit of 1 per hour" in report.reason) == (OutcomeKind.NOT_DONE, True)
    assert (await perform(paths, replace(action, is_undo=True))).outcome is OutcomeKind.DONE


async def test_a_command_that_was_edited_after_its_approval_does_not_run(tmp_path):
    paths, action = instance(tmp_path, TRUE)
    edited = settings_file(tmp_path, ALERT + shell("run", f"touch {tmp_path}/ran"))
    paths.settings.write_text(edited.read_text())

    report = await perform(paths, action)

    assert report.outcome is OutcomeKind.NOT_DONE
    assert not (tmp_path / "ran").exists()
    settings, manifest, _ = read_settings(edited)
    before, after = read_manifest(paths.manifest), with_bindings(manifest, settings)
    assert list(differences(before, after)) == ["web: changed actions"]
    assert apply_edits(before, edits_between(before, after)) == after


def test_only_its_own_node_changes_the_actions_of_a_service(tmp_path):
    file = settings_file(tmp_path, ALERT + TRUE)
    without_actions = read_settings(file)[1]
    fleet = replace(without_actions, service=services_in_file(file, "db1").service)
    edited = services_in_file(settings_file(tmp_path, ALERT + 'run = ["/bin/false"]'), "db1")

    assert merge_remote_services(without_actions, fleet) == fleet
    assert with_node_actions(fleet, "db2", edited.service) == fleet
    assert (
        with_node_actions(fleet, "db1", edited.service).service == edited.service != fleet.service
    )


@pytest.mark.parametrize(
    ("commands", "reason"),
    [
        ('run = ["/bin/false"]\n', "the command failed"),
        ('run = ["/bin/sleep", "60"]\ntimeout = "1s"\n', "the command timed out"),
        (TRUE + 'verify = ["/bin/false"]\n', "the verification command exited with code 1"),
    ],
)
async def test_a_failed_command_is_not_reported_as_done(tmp_path, monkeypatch, commands, reason):
    monkeypatch.setattr(RunCommandHandler, "settle_s", 0.0)
    report = await perform(*instance(tmp_path, commands))

    assert (report.outcome, report.reason) == (OutcomeKind.UNKNOWN, reason)


@pytest.mark.parametrize(
    ("action", "error"),
    [
        (
            TRUE + 'finding = "redis.memmory"',  # codespell:ignore
            "not a check; the nearest ids are redis.memory",
        ),
        (TRUE, "set either finding"),
        (TRUE + ALERT + 'object = "mail"', "need a finding"),
        (TRUE + ALERT + 'service = "wbe"', "service 'wbe' is not in"),
        (TRUE + ALERT + 'timeout = "2h"', "between 1s and 10m"),
        (ALERT + "run = []", "run is empty"),
        (ALERT + 'run = ["flag", "off"]', "run: 'flag' is not an absolute path"),
        (ALERT + TRUE + 'undo = ["/no/such/flag"]', "undo: /no/such/flag: no such file"),
        (ALERT + TRUE + '[[action]]\nname = "flag-off"\n' + ALERT + TRUE, "listed twice"),
    ],
)
def test_bad_settings_get_one_clear_error(tmp_path, action, error):
    with pytest.raises(Malformed, match=error):
        read_settings(settings_file(tmp_path, action))


@pytest.mark.parametrize(
    ("interpreter", "detail"),
    [(sys.executable, "can run"), ("/usr/bin/env no-such", "needs no-such")],
)
def test_doctor_checks_that_a_script_can_start(tmp_path, interpreter, detail):
    script = tmp_path / "flag"
    script.write_text(f"#!{interpreter}\n")
    script.chmod(0o755)
    file = settings_file(tmp_path, f'finding = "disk.full"\nrun = ["{script}"]')

    (found,) = (it for it in examine_settings(file) if "flag-off" in str(it))

    assert detail in found.detail


def test_settings_without_an_automation_table_run_no_fix_unasked(tmp_path):
    rules = read_settings(settings_file(tmp_path, TRUE + ALERT))[2]
    assert {rules.automation.mode(risk) for risk in RiskLevel} == {Policy.ASK}
