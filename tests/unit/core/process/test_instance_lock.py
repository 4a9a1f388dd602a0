"""Only one process at a time may hold a directory's lock."""

import subprocess
import sys
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.core.process.instance_lock import acquire_instance_lock

HOLD = "import fcntl,os,sys; f=os.open(sys.argv[1],os.O_RDWR|os.O_CREAT); fcntl.flock(f,2); print(1,flush=True); input()"


def holder(directory: Path) -> subprocess.Popen[bytes]:
    process = subprocess.Popen(
        [sys.executable, "-c", HOLD, str(directory / "lock")],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert process.stdout is not None
    process.stdout.readline()
    return process


async def test_a_second_process_is_rejected_or_waits_until_the_first_exits(tmp_path: Path) -> None:
    with holder(tmp_path) as first:
        with pytest.raises(Malformed, match=r"another actuator is running. Stop it first"):
            await acquire_instance_lock(tmp_path, "actuator")
        first.kill()

        await acquire_instance_lock(tmp_path, "actuator", 10.0)

    with pytest.raises(Malformed, match="another agent is running"):
        await acquire_instance_lock(tmp_path, "agent")
