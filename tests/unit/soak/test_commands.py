"""User-defined scenario commands, and resuming an interrupted soak test."""

import asyncio
import sys
from pathlib import Path

import msgspec

from engine.core.process.fork_server import CODE_ROOT
from lab.harness import shell
from lab.soak.progress import SoakProgressFile, SoakScenarioResult
from lab.soak.scenarios import CustomSoakScenario
from lab.soak.scoring import SoakOutcome, SoakVerdict
from lab.soak.table import MonitoringCost
from tests.processes import alive
from tests.until import until

SCENARIO = CustomSoakScenario(name="dump", begin="dump", quiet=True)
RESULT = SoakScenarioResult(
    SoakVerdict("dump", SoakOutcome.PEACE, right=True, quiet=True), MonitoringCost(10, 1)
)


async def test_a_background_process_is_not_waited_for_and_keeps_running(
    tmp_path: Path,
) -> None:
    ran = await shell.run("sleep 60 & echo $! > held; echo begun", tmp_path, 20)

    held = (tmp_path / "held").read_text().strip()
    assert (ran.code, ran.last_line, ran.objection) == (0, "begun", "")
    assert (await shell.run(f"kill {held}", tmp_path, 20)).code == 0


async def test_a_command_that_times_out_is_killed_with_all_its_children(
    tmp_path: Path,
) -> None:
    ran = await shell.run("sleep 60 & echo $! > held; wait", tmp_path, 0.5)

    held = int((tmp_path / "held").read_text())
    assert ran.objection == "the command timed out"
    await until(lambda: not alive(held))


async def test_a_fault_is_removed_when_the_soak_test_process_is_killed(tmp_path: Path) -> None:
    playing = """
import asyncio, pathlib, sys
from lab.harness import shell
async def play():
    async with shell.run_if_killed("touch undone", pathlib.Path(sys.argv[1])):
        print("begun", flush=True)
        await asyncio.sleep(60)
asyncio.run(play())
"""
    player = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", playing, str(tmp_path)),
        cwd=CODE_ROOT,
        stdout=asyncio.subprocess.PIPE,
    )
    assert player.stdout is not None
    assert await player.stdout.readline() == b"begun\n"

    player.kill()
    await player.wait()

    await until((tmp_path / "undone").exists)


async def test_a_fault_that_was_removed_is_not_removed_again(tmp_path: Path) -> None:
    async with shell.run_if_killed("touch undone", tmp_path):
        pass

    assert not (tmp_path / "undone").exists()


async def test_a_failed_command_is_reported_with_its_last_output_line(tmp_path: Path) -> None:
    ran = await shell.run("echo one; echo '\033[31mtwo' >&2; exit 3", tmp_path, 20)

    assert ran.objection == "the command exited with code 3:  [31mtwo"


def test_a_soak_test_resumes_where_it_stopped_unless_a_scenario_changed(tmp_path: Path) -> None:
    path = tmp_path / "days" / "day.json"
    first = SoakProgressFile(path)
    first.add(SCENARIO, RESULT)
    first.stand("undo it")

    second = SoakProgressFile(path)
    assert second.known(SCENARIO) == RESULT
    assert second.known(msgspec.structs.replace(SCENARIO, begin="dump --all")) is None
    assert second.sofar.pending_undo == "undo it"

    second.forget()
    assert SoakProgressFile(path).known(SCENARIO) is None
    assert SoakProgressFile(path).sofar.pending_undo == "undo it", (
        "what stands has to be ended all the same"
    )


def test_a_damaged_progress_file_restarts_the_soak_test(tmp_path: Path) -> None:
    (tmp_path / "day.json").write_bytes(b"{")

    assert SoakProgressFile(tmp_path / "day.json").sofar.results == {}
