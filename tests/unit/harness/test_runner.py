"""The fleet runner, on a fleet whose scripts only log their calls."""

import asyncio
import os
from functools import partial
from pathlib import Path

import pytest

from engine.cli import CommandError
from lab.harness import environments, fleets
from lab.harness.environments import EmptyNamespaces, ReferenceFleet
from lab.harness.fleets import Fleet
from lab.harness.runner import Runner, run_in_parallel
from tests.until import until

PLAYER = "tests.unit.harness.scripted_player"
RUN_SH = """
trap 'kill $! 2>/dev/null; echo removed >>"$STATE"' EXIT
echo booted >>"$STATE"
"$@" & wait $!
"""


@pytest.fixture
def progress():
    return []


@pytest.fixture
def runner(tmp_path, monkeypatch, progress):
    monkeypatch.setattr(fleets, "FLEETS_DIR", tmp_path)
    monkeypatch.setattr(environments, "require_root", lambda: None)
    monkeypatch.setattr(environments, "_compile_checkout", lambda: None)
    (tmp_path / "tiny").mkdir()
    (tmp_path / "tiny/setup.sh").write_text('echo built >>"$STATE"')
    (tmp_path / "tiny/run.sh").write_text(RUN_SH)
    fleet = ReferenceFleet(Fleet("tiny", job_log="jobs"), tmp_path)
    return Runner(fleet, PLAYER, str, progress.append, commit="abc")


def calls(tmp_path):
    return (tmp_path / "tiny/state").read_text().split()


async def run_steps(runner, *steps, **options):
    results = {}

    def remaining():
        return [step for step in steps if step not in results] or None

    await runner.run_until_done(remaining, results.__setitem__, **options)
    return results


async def test_a_result_names_its_commit_and_the_log_has_the_output_of_children(runner, progress):
    result = await runner.run_once("one")
    assert (result.commit, result.recording) == ("abc", f"one in {Path(result.logs).name}")
    assert Path(result.logs, "run.log").read_text() == "output of a child"
    assert progress[-1] == "tiny: running one"


async def test_the_remaining_work_continues_on_a_fresh_fleet(runner, tmp_path):
    results = await run_steps(runner, "one", "two", "three")
    assert results["one"].logs == results["two"].logs != results["three"].logs
    assert calls(tmp_path) == ["built", *["booted", "removed"] * 2]


async def test_the_starts_are_limited(runner):
    assert list(await run_steps(runner, "one", "two", "three", max_starts=1)) == ["one", "two"]


async def test_a_fleet_is_given_up_after_two_starts_without_a_result(runner, tmp_path, progress):
    assert list(await run_steps(runner, "one", "fail")) == ["one"]
    assert calls(tmp_path).count("booted") == 3
    assert "stopped: the fleet is broken" in progress[-1]


async def test_a_fleet_that_cannot_be_built_is_not_started(runner, tmp_path):
    (tmp_path / "tiny/setup.sh").write_text("echo no space left; exit 1")
    with pytest.raises(CommandError, match="the build failed: no space left"):
        await runner.run_once("one")
    assert await run_steps(runner, "one") == {}
    assert not list((tmp_path / "tiny/runs").iterdir())


async def test_a_cancelled_run_removes_its_fleet(runner, tmp_path, progress):
    running = asyncio.create_task(runner.run_once("hang"))
    await until(lambda: "tiny: running hang" in progress)
    running.cancel()
    await asyncio.wait([running])
    assert calls(tmp_path) == ["built", "booted", "removed"]


async def test_the_variables_of_the_user_stay_out_of_a_fleet(runner, monkeypatch):
    monkeypatch.setenv("OWN_TOKEN", "secret")
    names = (await runner.run_once("variables")).recording.split()
    assert "OUT" in names
    assert "OWN_TOKEN" not in names


async def test_no_more_than_the_given_number_of_fleets_run_at_once():
    running, counts = set(), []

    async def run(name):
        running.add(name)
        await asyncio.sleep(0)
        counts.append(len(running))
        running.remove(name)

    await run_in_parallel([partial(run, name) for name in "abcde"], jobs=2)
    assert (len(counts), max(counts)) == (5, 2)


async def test_a_player_for_empty_namespaces_refuses_to_run_elsewhere(runner):
    with pytest.raises(CommandError, match="must run in its own namespaces"):
        await runner.run_once("interfaces")


@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
@pytest.mark.programs("unshare")
async def test_empty_namespaces_have_a_loopback_interface_but_not_the_network(tmp_path, progress):
    runner = Runner(EmptyNamespaces("empty", tmp_path), PLAYER, str, progress.append, commit="abc")
    interfaces = (await runner.run_once("interfaces")).recording.split()
    assert "lo" in interfaces
    assert not [name for name in interfaces if name.startswith(("eth", "en"))]
