"""Records ``inspect`` on a reference fleet, once healthy and once in each of its fault scenarios.

Usage, as root: ``python -m tests.inspections.record FLEET DIR [SCENARIO...]``.
"""

import asyncio
import subprocess
import sys
import time
from pathlib import Path

from lab.cli.faults import store_recording
from lab.harness.environments import ReferenceFleet
from lab.harness.fleets import FaultScene, load_fleet
from lab.harness.player import (
    POLL_S,
    HarnessError,
    player_process,
    report,
    run_directory,
    run_scenario,
    send_result,
)
from lab.harness.runner import Runner, interruptible
from lab.scorecard.product import MAIN
from lab.scorecard.visitors import failed_visits

EFFECT_S, SETTLE_S, RECOVERY_S, VISIT_S, COMMAND_S = 20, 6, 60, 4, 300
LEAD_IN_S = 30
"""The first requests in an access log become its baseline, so they must be healthy."""


def fails_within(fleet, timeout_s):
    deadline = time.monotonic() + timeout_s
    while not failed_visits(fleet, VISIT_S):
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_S)
    return True


def record(fleet, name):
    """Return the recording of one inspection, and keep its output in the run's directory."""
    script = 'f=/dev/shm/recording; "$@" --record $f >&2; cat $f; rm -f $f'
    command = (*fleet.on_server, "sh", "-c", script, "sh", *MAIN, "inspect")
    with (run_directory() / f"{name}.log").open("w") as log:
        done = subprocess.run(
            command, stdout=subprocess.PIPE, stderr=log, timeout=COMMAND_S, check=False
        )
    return done.stdout


def play(fleet, names):
    """Run inside the fleet. A fault that fails no visit in time has an empty recording."""
    if failed_visits(fleet, VISIT_S, RECOVERY_S) or fails_within(fleet, LEAD_IN_S):
        raise HarnessError("the fleet fails without a fault")
    if "healthy" in names:
        send_result(record(fleet, "healthy"), "healthy")
    for name in (it for it in names if it != "healthy"):
        report(f"running {name}")
        asyncio.run(run_scenario(fleet, name, "on", run_directory()))
        recording = b""
        if fails_within(fleet, EFFECT_S):
            failed_visits(fleet, VISIT_S, SETTLE_S)  # A lock or a pool needs more visits to show.
            recording = record(fleet, name)
        send_result(recording, name)
        asyncio.run(run_scenario(fleet, name, "off", run_directory()))
        if failed_visits(fleet, VISIT_S, RECOVERY_S):
            raise HarnessError(f"the fleet has not recovered from {name}")


def main(name, directory, *names):
    fleet = load_fleet(name)
    if directory == "--inside":
        with player_process():
            play(fleet, names)
    faults = [it.name for it in fleet.scenarios if isinstance(it, FaultScene) and not it.is_slow]
    remaining = list(names or ["healthy", *faults])
    runner = Runner(ReferenceFleet(fleet), "tests.inspections.record", bytes)
    Path(directory).mkdir(parents=True, exist_ok=True)

    def arguments():
        return [name, "--inside", *remaining] if remaining else None

    def store(scenario, result):
        remaining.remove(scenario)
        if result.recording:
            store_recording(result.recording, Path(directory, f"{scenario}.json.xz"))
        runner.report(f"{scenario}: {'recorded' if result.recording else 'left out'}")

    signal_code = asyncio.run(interruptible(runner.run_until_done(arguments, store)))
    return signal_code or int(bool(remaining))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
