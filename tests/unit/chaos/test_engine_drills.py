"""The drills that the engine offers and rejects. A drill ends with its engine."""

import asyncio
import signal
import sys
from pathlib import Path

import pytest

from chaos.drill import engine_drills
from chaos.drill.engine_drills import FEATURED_EXPERIMENTS, DrillLauncher
from chaos.drill.finished_drills import MAX_FINISHED_DRILLS, add_finished_drill
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, Digest
from engine.stream.drill_commands import DrillCommand
from engine.stream.drill_commands import DrillController as Port
from engine.stream.state import DrillTimes, FinishedDrill
from tests.fleet.shop import MANIFEST
from tests.until import until


def run_at(directory: Path, *, drillable: bool = True) -> DataPaths:
    """Return a data directory that was prepared but never started."""
    paths = DataPaths(directory).make()
    words = MANIFEST.read_text()
    paths.manifest.write_text(words if drillable else words.replace("drillable = true", ""))
    paths.chaos_token.write_text("token\n")
    return paths


def order(experiment: str, seed: int = 1) -> DrillCommand:
    return DrillCommand(Digest(b"c" * 32), AuthorId("anna"), 1, experiment, seed, 2)


async def test_only_a_fleet_marked_drillable_may_be_drilled(tmp_path: Path) -> None:
    drills: Port = DrillLauncher(run_at(tmp_path / "a", drillable=False))
    assert drills.row.offers == ()
    assert "drillable" in await drills.order(order("quiet"))

    allowed = DrillLauncher(run_at(tmp_path / "b"))
    names = [offer.partition(" ")[0] for offer in allowed.row.offers]
    assert names[: len(FEATURED_EXPERIMENTS)] == list(FEATURED_EXPERIMENTS)
    assert "agents-killed" not in names
    assert "on a separate swarm" in await allowed.order(order("agents-killed"))
    assert "no experiment 'nonsense'" in await allowed.order(order("nonsense"))
    assert "seed" in await allowed.order(order("quiet", -1))
    assert not allowed.row.running
    await allowed.close()


async def test_one_drill_at_a_time_and_none_outlives_its_engine(tmp_path: Path) -> None:
    drills = DrillLauncher(run_at(tmp_path))
    assert await drills.order(order("kill-payments")) == ""

    during = drills.row
    assert during.running
    assert "payments" not in during.text
    assert await drills.order(order("quiet")) == "a drill is already running"
    # No fleet exists to become healthy, so the drill would wait for a minute.
    await drills.close()

    after = drills.row
    assert not after.running
    assert after.last == "kill-payments: stopped early; the fault was reverted"


async def test_a_hanging_drill_is_killed_when_the_engine_is_cancelled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine_drills, "CLOSE_TIMEOUT_S", 0.1)
    drills = DrillLauncher(run_at(tmp_path))
    assert await drills.order(order("quiet")) == ""
    drills._process.send_signal(signal.SIGSTOP)

    async def engine() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await drills.close()

    running = asyncio.create_task(engine())
    await asyncio.sleep(0)
    running.cancel()
    await asyncio.wait([running])

    assert drills._process.returncode == -signal.SIGKILL


async def test_the_times_of_a_running_drill_are_shown_and_stay_with_its_result(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    drill = (
        "import sys; sys.stdin.readline(); "
        """print('{"injected_ms": 5, "detection": 1200}', flush=True); """
        "sys.stdin.read(); print('passed')"
    )
    monkeypatch.setattr(engine_drills, "python", lambda *_: [sys.executable, "-c", drill])
    drills = DrillLauncher(run_at(tmp_path))
    assert await drills.order(order("quiet")) == ""

    await until(lambda: drills.row.times == DrillTimes(5, detection=1200))
    assert drills.row.running
    await drills.close()

    assert (drills.row.last, drills.row.times) == ("passed", DrillTimes(5, detection=1200))


def test_the_drills_that_another_process_ran_are_reported(tmp_path: Path) -> None:
    paths = run_at(tmp_path)
    drills = [FinishedDrill("leak", DrillTimes(it)) for it in range(MAX_FINISHED_DRILLS + 1)]
    for drill in drills:
        add_finished_drill(paths, drill)

    assert DrillLauncher(paths).row.finished == tuple(drills[1:])
