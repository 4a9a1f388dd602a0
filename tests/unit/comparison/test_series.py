"""A comparison resumes after an interruption, and no single drill can abort it."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec
import pytest

from chaos.drill.experiments import plan_experiment
from chaos.drill.measurement import ActionTaken, RunRecord
from engine.core.codec import Malformed
from lab.comparison.run_store import ComparisonRunStore, ComparisonSettings, RunTimelineStep
from lab.comparison.run_timeline import steps_of
from lab.comparison.schedule import ComparisonRunKey, PlannedRun, expected_s, missing, tasks_of
from lab.comparison.series import ComparisonRunner
from tests.unit.chaos.drilled import drilled, kept

SETTING = ComparisonSettings(60.0, 5)
TASKS = tasks_of(
    [plan_experiment("kill-payments", 1), plan_experiment("quiet", 1)], ["swarm", "off", "swarm"]
)


async def fine(task: PlannedRun) -> RunRecord:
    return drilled(task.policy, task.plan.seed, task.plan.name)


async def sitting(
    directory: Path, perform: Callable[[PlannedRun], Awaitable[RunRecord]]
) -> tuple[ComparisonRunStore, list[str]]:
    runs, lines = ComparisonRunStore(directory, SETTING), list[str]()
    await ComparisonRunner(runs, TASKS, 60.0, perform, lines.append).run(lambda: None)
    return runs, lines


def test_policies_take_turns_and_nothing_is_asked_for_twice() -> None:
    assert [(task.plan.name, task.policy) for task in TASKS] == [
        ("kill-payments", "swarm"),
        ("kill-payments", "off"),
        ("quiet", "swarm"),
        ("quiet", "off"),
    ]


def test_the_time_to_go_is_learnt_from_runs_of_the_same_kind() -> None:
    guessed = expected_s(TASKS, 60.0, {})

    learnt = expected_s(TASKS, 60.0, {ComparisonRunKey("kill-payments", 7, "off"): 1_000.0})

    assert 100 < guessed < 400
    assert learnt - guessed == pytest.approx(1_000 - expected_s(TASKS[1:2], 60.0, {}))
    assert expected_s([], 60.0, {}) == 0


async def test_each_run_is_on_disk_when_the_next_begins(tmp_path: Path) -> None:
    there: list[int] = []

    async def counting(task: PlannedRun) -> RunRecord:
        there.append(len(list(ComparisonRunStore(tmp_path, SETTING))))
        return await fine(task)

    _, lines = await sitting(tmp_path, counting)

    assert there == [0, 1, 2, 3]
    assert lines[0].startswith("4 runs to do, about ")
    assert "[4/4, all done]" in lines[-1]


async def test_an_interrupted_series_resumes(tmp_path: Path) -> None:
    async def until_second(task: PlannedRun) -> RunRecord:
        if task == TASKS[1]:
            raise asyncio.CancelledError
        return await fine(task)

    with pytest.raises(asyncio.CancelledError):
        await sitting(tmp_path, until_second)
    runs, lines = await sitting(tmp_path, fine)

    assert lines[0] == "1 of 4 runs are already done"
    assert missing([task.cell for task in TASKS], {run.cell for run in runs}) == []


async def test_runs_side_by_side_are_all_done_once(tmp_path: Path) -> None:
    in_progress, peak, done = set[PlannedRun](), 0, list[PlannedRun]()

    async def meeting(task: PlannedRun) -> RunRecord:
        nonlocal peak
        in_progress.add(task)
        peak = max(peak, len(in_progress))
        await asyncio.sleep(0.01)
        in_progress.remove(task)
        done.append(task)
        return await fine(task)

    runs, lines = ComparisonRunStore(tmp_path, SETTING), list[str]()
    await ComparisonRunner(runs, TASKS, 60.0, meeting, lines.append, at_once=3).run(lambda: None)

    assert peak == 3
    assert sorted(task.cell for task in done) == sorted(task.cell for task in TASKS)
    assert "[4/4, all done]" in lines[-1]


async def test_running_drills_are_stopped_when_a_parallel_one_is_interrupted(
    tmp_path: Path,
) -> None:
    tidied: list[str] = []

    async def breaking_off(task: PlannedRun) -> RunRecord:
        if task == TASKS[0]:
            await asyncio.sleep(0)
            raise asyncio.CancelledError
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            tidied.append(task.plan.name)
        return await fine(task)

    runs = ComparisonRunStore(tmp_path, SETTING)
    with pytest.raises(asyncio.CancelledError):
        await ComparisonRunner(runs, TASKS, 60.0, breaking_off, print, at_once=2).run(lambda: None)

    assert tidied == ["kill-payments"]


async def test_a_run_that_cannot_be_carried_out_is_a_row_and_is_tried_again(tmp_path: Path) -> None:
    async def broken(task: PlannedRun) -> RunRecord:
        if task.plan.name == "quiet":
            raise PermissionError("needs root")
        return await fine(task)

    runs, _ = await sitting(tmp_path, broken)
    failed = runs.get(ComparisonRunKey("quiet", 1, "off"))
    again, lines = await sitting(tmp_path, fine)
    retried = again.get(ComparisonRunKey("quiet", 1, "off"))

    assert failed is not None
    assert (failed.record.carried_out, failed.record.failure) == (False, "needs root")
    assert lines[0] == "2 of 4 runs are already done"
    assert retried is not None
    assert retried.record.carried_out
    assert retried.tried_before == ("needs root",)


async def test_a_run_that_hangs_does_not_stop_the_series(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.comparison.series.RUN_TIMEOUT_S", -59.9)

    async def hanging(task: PlannedRun) -> RunRecord:
        if task == TASKS[0]:
            await asyncio.Event().wait()
        return await fine(task)

    runs, _ = await sitting(tmp_path, hanging)

    assert [run.record.failure for run in runs].count("timed out after 0 s") == 1
    assert sum(run.record.carried_out for run in runs) == 3


async def test_a_responder_that_failed_is_not_tried_again(tmp_path: Path) -> None:
    async def failing(task: PlannedRun) -> RunRecord:
        return drilled(task.policy, 1, task.plan.name, failure="not recovered")

    await sitting(tmp_path, failing)
    _, lines = await sitting(tmp_path, fine)

    assert lines == ["4 of 4 runs are already done"]


async def test_a_fault_that_did_not_take_effect_is_injected_again(tmp_path: Path) -> None:
    async def spared(task: PlannedRun) -> RunRecord:
        return msgspec.structs.replace(await fine(task), took_effect=task != TASKS[1])

    await sitting(tmp_path, spared)
    runs, lines = await sitting(tmp_path, fine)

    assert lines[0] == "3 of 4 runs are already done"
    assert all(run.record.took_effect for run in runs)


def test_a_run_keeps_its_ledger_after_the_drill_s_own_is_gone(tmp_path: Path) -> None:
    drill = tmp_path / "drill"
    drill.mkdir()
    (drill / "ledger.sqlite").write_bytes(b"entries")
    (drill / "genesis.json").write_bytes(b"keys")
    record = drilled(ledger=str(drill / "ledger.sqlite"))

    ComparisonRunStore(tmp_path / "report", SETTING).keep(kept(record))
    shutil.rmtree(drill)
    (run,) = ComparisonRunStore(tmp_path / "report", SETTING)

    assert run.record.ledger is not None
    copy = tmp_path / "report" / run.record.ledger
    assert (copy.read_bytes(), copy.with_name("genesis.json").read_bytes()) == (b"entries", b"keys")


def test_runs_with_another_cap_do_not_get_into_one_comparison(tmp_path: Path) -> None:
    ComparisonRunStore(tmp_path, ComparisonSettings(40.0, 15, "kill-30-percent"))

    with pytest.raises(Malformed, match="--cap 40 --agents 15 --agent-fault kill-30-percent"):
        ComparisonRunStore(tmp_path, SETTING)


def test_a_damaged_run_is_named_with_its_remedy(tmp_path: Path) -> None:
    ComparisonRunStore(tmp_path, SETTING).keep(kept(drilled()))
    (path,) = tmp_path.glob("runs/*/run.json")
    path.write_bytes(path.read_bytes()[:50])

    with pytest.raises(Malformed, match=f"delete {path.parent}"):
        ComparisonRunStore(tmp_path, SETTING)


def test_a_file_given_as_the_directory_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "report").write_text("notes")

    with pytest.raises(Malformed, match="choose another directory"):
        ComparisonRunStore(tmp_path / "report", SETTING)


def test_the_steps_of_a_script_appear_between_the_customer_impact_events() -> None:
    steps = steps_of(
        drilled("restart", actions=(ActionTaken("restart-service", "payments", "done", 2.0),))
    )

    assert steps == (
        RunTimelineStep(0.0, "drill", "injected the fault into payments"),
        RunTimelineStep(1.0, "customers", "the first request failed"),
        RunTimelineStep(2.0, "restart", "restarted payments"),
        RunTimelineStep(4.0, "customers", "recovered"),
    )
