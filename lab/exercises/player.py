"""The player of ``lab exercises``: it builds one server, and inspects it before and after its fault.

Usage: ``python -m lab.exercises.player EXERCISE``.
"""

import asyncio
import shlex
import sys

from lab.exercises.catalogue import FLEET
from lab.exercises.scoring import Reports
from lab.harness import shell
from lab.harness.player import (
    SCRIPT_TIMEOUT_S,
    HarnessError,
    player_process,
    run_directory,
    send_result,
)
from lab.scorecard.inspector import run_inspect

HOST = "server"


async def play(name: str) -> Reports:
    """Inspect the healthy and the broken server, and prove the fault and its repair.

    Raises:
        HarnessError: a step failed, or the server works when it should not, or the reverse.
    """
    directory = run_directory()

    async def step(verb: str, *, succeeds: bool = True) -> None:
        line = shlex.join(("bash", str(FLEET.directory / "step.sh"), name, verb))
        result = await shell.run(line, directory, SCRIPT_TIMEOUT_S)
        if result.code is None or (result.code == 0) != succeeds:
            raise HarnessError(f"`{verb}`: {result.objection or 'the fault has no effect'}")

    await step("build")
    await step("works")
    healthy = await run_inspect(HOST, directory, "healthy")
    await step("break")
    await step("works", succeeds=False)
    broken = await run_inspect(HOST, directory, "broken")
    await step("works", succeeds=False)
    await step("repair")
    await step("works")
    return Reports(healthy, broken)


if __name__ == "__main__":
    with player_process():
        send_result(asyncio.run(play(sys.argv[1])))
