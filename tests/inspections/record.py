"""Records ``inspect`` on a reference fleet, once healthy and once in each of its fault scenarios.

Usage, as root: ``python -m tests.inspections.record FLEET DIR [SCENARIO...]``. The fleet must be built.
"""

import asyncio
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from engine.host.as_user import SYSTEM_PATH
from lab.cli.faults import store_recording
from lab.cli.scorecard import CACHE_VARIABLE
from lab.scorecard.fleets import CHECKOUT, FaultScene, load_fleet
from lab.scorecard.installed_product import ON_HOST
from lab.scorecard.visitors import Visitors

EFFECT_S, SETTLE_S, RECOVERY_S, VISIT_S, COMMAND_S = 20, 6, 60, 4, 300
LEAD_IN_S = 30
"""The first requests in an access log become its baseline, so they must be healthy."""


def is_served(fleet):
    visitors, journeys = Visitors(fleet), [it for it in fleet.visit if not it.is_placeholder]

    async def visit():
        return await asyncio.gather(*(visitors.visit(it, 1, VISIT_S) for it in journeys))

    return not any(it.failed for it in asyncio.run(visit()))


def becomes(fleet, served, within_s):
    deadline_s = time.monotonic() + within_s
    while is_served(fleet) is not served:
        if time.monotonic() > deadline_s:
            return False
        time.sleep(0.5)
    return True


def record(fleet, name):
    on_server = (*ON_HOST, fleet.install.engine) if fleet.install else ()
    script = 'f=/dev/shm/recording; "$@" --record $f >&2; cat $f; rm -f $f'
    command = (
        *on_server,
        "sh",
        "-c",
        script,
        "sh",
        sys.executable,
        CHECKOUT / "main.py",
        "inspect",
    )
    out = Path(os.environ["OUT"])
    with (out / f"{name}.log").open("w") as log:
        done = subprocess.run(
            command, stdout=subprocess.PIPE, stderr=log, timeout=COMMAND_S, check=False
        )
    (out / f"{name}.json.xz").write_bytes(done.stdout)


def play(fleet, names):
    """Run inside the fleet. A fault that fails no visit in time is left out."""
    assert becomes(fleet, True, RECOVERY_S), "the fleet does not serve its visitors"
    assert not becomes(fleet, False, LEAD_IN_S), "the fleet fails without a fault"
    if not names or "healthy" in names:
        record(fleet, "healthy")
    faults = (it.name for it in fleet.scenes if isinstance(it, FaultScene) and not it.is_slow)
    for name in (it for it in names or faults if it != "healthy"):
        script = ("bash", fleet.directory / "break.sh", name)
        subprocess.run((*script, "on"), timeout=COMMAND_S, check=False)
        if becomes(fleet, False, EFFECT_S):
            becomes(fleet, True, SETTLE_S)  # A lock or a pool needs further visits to show.
            record(fleet, name)
        subprocess.run((*script, "off"), timeout=COMMAND_S, check=False)
        assert becomes(fleet, True, RECOVERY_S), f"the fleet has not recovered from {name}"


def main(name, directory, *names):
    fleet = load_fleet(name)
    if directory == "--inside":
        return play(fleet, names)
    prefix, out = (
        Path(sys.prefix).resolve(),
        Path(tempfile.mkdtemp(prefix="fleet-", dir="/var/tmp")),
    )
    python = ("env", "-C", CHECKOUT, prefix / "bin" / "python", "-m", "tests.inspections.record")
    command = ("bash", fleet.directory / "run.sh", *python, name, "--inside", *names)
    # The fleet's processes inherit these, so the caller's own variables and files must stay out.
    variables = {
        "PATH": SYSTEM_PATH,
        "HOME": str(Path.home()),
        "OUT": str(out),
        "VISIBLE": str(prefix),
    }
    variables |= {it: os.environ[it] for it in (CACHE_VARIABLE,) if it in os.environ}
    with (out / "run.txt").open("w") as log:
        done = subprocess.run(command, env=variables, cwd="/", stdout=log, stderr=log, check=False)
    Path(directory).mkdir(parents=True, exist_ok=True)
    for it in out.glob("*.json.xz"):
        if it.stat().st_size:
            store_recording(it.read_bytes(), Path(directory, it.name))
    sys.stderr.write(f"The output of each inspection is in {out}.\n")
    return done.returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
