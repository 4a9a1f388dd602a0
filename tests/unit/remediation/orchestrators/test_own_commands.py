"""A user-defined command runs verbatim, with a timeout, and only if no other user could have changed it."""

import os
import shlex
import signal
import time
from pathlib import Path

import pytest

from engine.integrations.command.binding import CommandBinding, CommandTimeouts
from engine.integrations.command.read import read_state
from engine.observe.host.command_safety import objection_to
from engine.observe.platforms import user_commands
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.user_commands import (
    MAX_OUTPUT_BYTES,
    CommandTimeoutError,
    change,
)
from tests.until import until


def script(path: Path, text: str) -> str:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def ignore(_pid: int) -> None:
    """Discard the process ID."""


async def test_a_command_has_a_clean_environment_and_no_stdin(tmp_path: Path) -> None:
    ctl = script(tmp_path / "ctl", f'{{ env; pwd; cat; echo "$1"; }} >{tmp_path}/seen')

    assert await change((ctl, "$(id); a b"), 10, ignore) == 0

    *environment, directory, argument = (tmp_path / "seen").read_text().splitlines()
    names = {line.partition("=")[0] for line in environment}
    assert names <= {"PATH", "HOME", "LANG", "PWD", "SHLVL", "_", "OLDPWD"}
    assert (directory, argument) == ("/", "$(id); a b")


async def test_what_a_restart_leaves_running_lives_on_and_is_not_waited_for(tmp_path: Path) -> None:
    """The service inherits the command's output. This must neither block the caller nor kill the service."""
    service = "while sleep 0.05; do echo alive || exit 1; done"
    ctl = script(tmp_path / "ctl", f"({service}) & echo $! >{tmp_path}/pid; echo started")
    began_s = time.monotonic()

    assert await change((ctl,), 30, ignore) == 0

    assert time.monotonic() - began_s < 20
    pid = int((tmp_path / "pid").read_text())
    started = user_commands.process_start_time(pid)
    assert not await user_commands.wait_for_exit(pid, 0.3)
    assert user_commands.process_start_time(pid) == started != ("", 0)
    os.killpg(os.getpgid(pid), signal.SIGKILL)


async def test_a_command_that_hangs_is_killed_with_all_its_children(tmp_path: Path) -> None:
    ctl = script(tmp_path / "ctl", f"sleep 600 & echo $! >{tmp_path}/pid; wait")
    hangs = CommandBinding((ctl,), (ctl,), timeout_s=CommandTimeouts(status=0.5))

    with pytest.raises(CommandTimeoutError, match=r"timed out after 0.5 s"):
        await change((ctl,), 0.5, ignore)
    first = int((tmp_path / "pid").read_text())
    with pytest.raises(StateUnavailableError, match=r"timed out after 0.5 s"):
        await read_state(hangs)
    second = int((tmp_path / "pid").read_text())

    await until(lambda: not any(_runs(pid) for pid in (first, second)))


def _runs(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


async def test_endless_output_is_truncated(tmp_path: Path) -> None:
    ctl = script(tmp_path / "ctl", "echo pid $$; head -c 3000000 /dev/zero | tr '\\0' x")

    seen = await read_state(CommandBinding((ctl,), (ctl,)))

    assert seen.alive
    assert seen.pid
    assert len(seen.run) < MAX_OUTPUT_BYTES


def test_what_others_could_have_changed_is_not_run(tmp_path: Path) -> None:
    ctl = script(tmp_path / "ctl", "true")
    open_directory = tmp_path / "open"
    open_directory.mkdir()
    inside = script(open_directory / "ctl", "true")
    link = tmp_path / "link"
    link.symlink_to(inside)

    assert not objection_to((ctl, "restart"))
    assert not objection_to(("/bin/sh", ctl))
    assert not objection_to(("/bin/sh", "-c", "true"))
    open_directory.chmod(0o1777)
    assert not objection_to((inside,))
    open_directory.chmod(0o777)
    for argv in (
        (inside,),
        (str(link),),
        ("/bin/sh", "-x", inside),
        ("/usr/bin/env", "A=b", inside),
    ):
        assert objection_to(argv) == (
            f"other users can write to {open_directory}; run: chmod go-w {open_directory}"
        )
    assert "not an absolute path" in objection_to(("/bin/sh", "ctl"))
    assert "is not a regular file" in objection_to((str(tmp_path),))
    Path(ctl).chmod(0o644)
    assert f"chmod +x {ctl}" in objection_to((ctl,))


@pytest.mark.parametrize(
    ("line", "is_refused"),
    [
        ("/bin/sh -e {open}/job", True),
        ("/bin/bash -euo pipefail {open}/job", True),
        ("/bin/bash -c {open}/job", True),
        ("/bin/bash -lc 'cd {open} && A=b ./job now'", True),
        ("/bin/sh -c '. {open}/data; true'", True),
        ("/bin/sh -c 'true | nice python3 -W ignore {open}/data'", True),
        ("{safe}/flock -n /run/job.lock {open}/job", True),
        ("{safe}/flock /run/job.lock -c 'sh {open}/data'", True),
        ("{safe}/java -Xmx1g -jar {open}/data", True),
        ("{safe}/java -cp /usr/share:{open}/* Main", True),
        ("/usr/bin/env php8.2 -d a=b {open}/data", True),
        ("{safe}/flock {open}/data /bin/true", False),
        ("/bin/sh -c 'touch {open}/job; cat {open}/data > {open}/copy'", False),
        ("{safe}/runuser -u shop -- {open}/job", False),
        ("{safe}/java -jar {safe}/flock {open}/data", False),
        ("/bin/true restart node now", False),
    ],
)
def test_code_that_others_can_change_is_found_behind_options_and_launchers(
    tmp_path, line, is_refused
):
    shared = tmp_path / "open"
    shared.mkdir()
    shared.chmod(0o777)
    (shared / "data").touch()
    for program in ("flock", "java", "runuser", "open/job"):
        script(tmp_path / program, "true")

    objection = objection_to(shlex.split(line.format(open=shared, safe=tmp_path)))

    refusal = f"other users can write to {shared}; run: chmod go-w {shared}"
    assert objection == (refusal if is_refused else "")


async def test_command_permissions_are_rechecked_before_each_run(tmp_path: Path) -> None:
    ctl = script(tmp_path / "ctl", f"touch {tmp_path}/ran")
    Path(ctl).chmod(0o777)

    with pytest.raises(PermissionError, match="other users can write"):
        await change((ctl,), 5, ignore)
    with pytest.raises(StateUnavailableError, match="other users can write") as refused:
        await read_state(CommandBinding((ctl,), (ctl,)))

    assert refused.value.fix == f"chmod go-w {ctl}"
    assert not (tmp_path / "ran").exists()
