"""The process that runs a drill requested from a UI client.

Run it with ``python -m chaos.drill.drill_process --data-dir DIR``. The request is the first line of
stdin. If stdin closes, the drill stops early and reverts its fault. While the drill runs, each line of
stdout is a ``DrillTimes`` in JSON. The last line is the result.
"""

import argparse
import asyncio
import os
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from chaos.drill.environment import DrillEnvironment
from chaos.drill.experiments import ExperimentPlan, UnknownExperiment, plan_experiment
from chaos.drill.finished_drills import add_finished_drill
from chaos.drill.first_line import read_first_line
from chaos.drill.measurement import finished_drill_of
from chaos.drill.report import run_line
from chaos.drill.run import Drill, DrillFailed
from engine.core.paths import DataPaths
from engine.core.process.parent_watch import shutdown_event

FAILED = 1
REPORT_EVERY_S = 0.5
STOPPED = "stopped early; the fault was reverted"


class DrillProcessRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request to run a drill: the experiment and its random seed. It is read from stdin."""

    experiment: str
    seed: int


def _write_line(line: bytes) -> None:
    with suppress(OSError):  # The engine may have exited, and the fault must still be reverted.
        os.write(sys.stdout.fileno(), line + b"\n")


async def run_requested_drill(paths: DataPaths, plan: ExperimentPlan) -> tuple[str, bool]:
    """Run the requested drill on a running instance. Return a result line and whether the drill passed."""
    stopped = asyncio.create_task(shutdown_event().wait())
    # Another process already runs the environment. This object only supplies its paths.
    drill = Drill(DrillEnvironment(paths, with_swarm=True), plan)
    working = asyncio.create_task(drill.run())
    try:
        while not (stopped.done() or working.done()):
            await asyncio.wait(
                {stopped, working}, timeout=REPORT_EVERY_S, return_when=asyncio.FIRST_COMPLETED
            )
            if (times := drill.times()) is not None:
                _write_line(msgspec.json.encode(times))
        if not working.done():
            working.cancel()
            with suppress(asyncio.CancelledError):
                await working
            return f"{plan.name}: {STOPPED}", True
        record = working.result()
        add_finished_drill(paths, finished_drill_of(record))
        await drill.let_customers_return()
    except DrillFailed as error:
        return f"{plan.name}: could not run: {error}", False
    finally:
        stopped.cancel()
        await drill.close()
    return run_line(record), not record.failure


def main() -> None:
    """Run one drill."""
    parser = argparse.ArgumentParser(
        prog="python -m chaos.drill.drill_process", description=main.__doc__
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    given = parser.parse_args()
    try:
        request = msgspec.json.decode(read_first_line(), type=DrillProcessRequest)
        plan = plan_experiment(request.experiment, request.seed)
    except (msgspec.DecodeError, UnknownExperiment) as error:
        parser.exit(2, f"invalid request: {error}\n")
    result_text, passed = asyncio.run(
        run_requested_drill(DataPaths(given.data_dir.resolve()), plan)
    )
    _write_line(result_text.encode())
    sys.exit(0 if passed else FAILED)


if __name__ == "__main__":
    main()
