"""The emulator process listens only on loopback, can be found again and is always stopped."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest

from infra.environments import Environment
from infra.localaws import (
    LocalAws,
    LocalAwsFailed,
    find_local_aws,
    launch,
    start_local_aws,
    stop_local_aws,
)
from infra.target import confirm_target
from tests.until import until

pytestmark = pytest.mark.fleet


def listening_addresses(pid: int) -> set[str]:
    """Return the addresses that ``pid`` listens on, in the kernel's hexadecimal format."""
    links = Path(f"/proc/{pid}/fd").iterdir()
    inodes = {str(link.readlink()).removeprefix("socket:[").rstrip("]") for link in links}
    found = set()
    for table in ("tcp", "tcp6", "udp", "udp6"):
        for line in Path(f"/proc/{pid}/net/{table}").read_text().splitlines()[1:]:
            fields = line.split()
            # State 0A is LISTEN. Datagram sockets have no such state, so all of them are included.
            if fields[9] in inodes and (fields[3] == "0A" or table.startswith("udp")):
                found.add(fields[1].partition(":")[0])
    return found


def alive(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


async def test_the_emulator_listens_only_on_loopback_and_stops_with_its_context(
    tmp_path: Path, local: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    import boto3

    async with LocalAws(tmp_path / "aws") as running:
        for name, value in running.environment().items():
            monkeypatch.setenv(name, value)

        target = confirm_target(local, boto3.Session())

        assert target.account == local.account
        assert listening_addresses(running.pid) == {"0100007F"}
    assert not alive(running.pid)


async def test_the_emulator_exits_with_its_parent_process(tmp_path: Path) -> None:
    program = (
        "import asyncio, os, pathlib, sys\n"
        "from infra.localaws import LocalAws\n"
        "async def main():\n"
        "    async with LocalAws(pathlib.Path(sys.argv[1])) as running:\n"
        "        print(running.pid, flush=True)\n"
        "        os.kill(os.getpid(), 9)\n"
        "asyncio.run(main())\n"
    )
    ended = await asyncio.to_thread(
        subprocess.run,
        [sys.executable, "-c", program, str(tmp_path / "aws")],
        capture_output=True,
        text=True,
        cwd=launch.REPOSITORY,
        check=False,
    )
    pid = int(ended.stdout)

    assert ended.returncode == -9
    await until(lambda: not alive(pid))


def test_a_persistent_emulator_is_found_again_until_it_is_stopped(tmp_path: Path) -> None:
    started = start_local_aws(tmp_path)
    try:
        assert start_local_aws(tmp_path) == started
        assert find_local_aws(tmp_path) == started
        assert started.client("sts").get_caller_identity()["Account"] == "123456789012"
    finally:
        assert stop_local_aws(tmp_path)
    assert find_local_aws(tmp_path) is None
    assert not stop_local_aws(tmp_path)


def test_a_stop_ends_a_process_that_has_left_its_task(tmp_path):
    start_local_aws(tmp_path)
    (task := tmp_path / "tasks" / "engine").mkdir(parents=True)
    with subprocess.Popen(["sleep", "60"], cwd=task, start_new_session=True) as orphan:
        stop_local_aws(tmp_path)

        assert orphan.wait() == -9


def test_a_failed_start_reports_the_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    taken = start_local_aws(tmp_path / "first")
    try:
        monkeypatch.setattr(launch, "_free_port", lambda: taken.port)

        with pytest.raises(LocalAwsFailed, match="Or use a different port"):
            start_local_aws(tmp_path / "second")
    finally:
        stop_local_aws(tmp_path / "first")
