"""The supervisor restarts children that exit and leaves none running when it stops."""

import asyncio
import os
import signal
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.clock import SystemClock
from engine.core.process import supervisor
from engine.core.process.supervisor import (
    FIRST_DELAY_MS,
    MAX_DELAY_MS,
    Child,
    ProcessState,
    Supervisor,
    next_delay_ms,
    read_states,
    write_states,
)
from tests.processes import alive, assert_its_child_dies_with, naming
from tests.until import until

SLEEPS = ["sleep", "60"]
DEAF = [
    sys.executable,
    "-c",
    "import signal as s, time; s.signal(s.SIGTERM, s.SIG_IGN); print('up', flush=1); time.sleep(60)",
]


@asynccontextmanager
async def supervised(directory: Path, *argvs: list[str]) -> AsyncGenerator[Supervisor]:
    made = Supervisor(SystemClock(), lambda _: None)
    try:
        for index, argv in enumerate(argvs):
            made.add(Child(f"child-{index}", argv, directory / f"child-{index}.log"))
        yield made
    finally:
        await made.stop()


def test_the_first_start_has_no_delay() -> None:
    assert next_delay_ms(0) == 0
    assert next_delay_ms(1) == FIRST_DELAY_MS


@given(st.integers(0, 10_000))
def test_delays_only_grow_and_never_beyond_the_limit(failures: int) -> None:
    assert next_delay_ms(failures) <= next_delay_ms(failures + 1) <= MAX_DELAY_MS


async def test_a_child_that_is_killed_comes_back_as_another_process(tmp_path: Path) -> None:
    async with supervised(tmp_path, SLEEPS) as children:
        await until(lambda: children.states[0].pid)
        first = children.states[0]

        os.kill(first.pid, signal.SIGKILL)

        await until(lambda: children.states[0].pid not in {0, first.pid})
        assert children.states[0].restarts == 1
        assert 0 < first.started_ms < children.states[0].started_ms


async def test_a_child_that_fails_at_once_is_retried_with_increasing_delays(tmp_path: Path) -> None:
    async with supervised(tmp_path, ["false"]) as children:
        began_s = time.monotonic()
        await until(lambda: children.states[0].restarts == 4)
        # The delays between four starts are 100 + 200 + 400 ms.
        assert time.monotonic() - began_s >= 0.7


async def test_a_missing_program_does_not_stop_other_children(tmp_path: Path) -> None:
    async with supervised(tmp_path, ["/no/such/program"], SLEEPS) as children:
        await until(lambda: children.states[1].pid)
        assert children.states[0].pid == 0


async def test_a_child_that_ignores_the_request_to_stop_is_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(supervisor, "STOP_GRACE_S", 0.3)
    async with supervised(tmp_path, DEAF, SLEEPS) as children:
        log = tmp_path / "child-0.log"
        await until(lambda: log.exists() and "up" in log.read_text())
        pids = [state.pid for state in children.states]

    assert [pid for pid in pids if alive(pid)] == []


async def test_a_child_that_exits_just_as_its_timeout_expires_is_no_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(supervisor, "STOP_GRACE_S", 0.05)
    ends_soon = ["sh", "-c", "trap '' TERM; echo up; sleep 0.1"]
    process = await asyncio.create_subprocess_exec(*ends_soon, stdout=asyncio.subprocess.PIPE)
    assert process.stdout is not None
    assert await process.stdout.readline() == b"up\n"
    # A blocked event loop sees the exit and the timeout in the same iteration.
    asyncio.get_running_loop().call_later(0.01, time.sleep, 0.3)

    await supervisor.end(process)

    assert process.returncode is not None


async def test_stopping_while_children_are_being_started_leaves_none(tmp_path: Path) -> None:
    mark = f"{60 + os.getpid() / 1e7}"
    async with supervised(tmp_path, *[["sleep", mark]] * 8):
        # Some children are now between fork and exec, and others have not started.
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    assert [pid for pid in naming(mark) if alive(pid)] == []


async def test_a_child_dies_with_its_parent_however_that_ends(tmp_path: Path) -> None:
    program = (
        "import asyncio, pathlib, sys\n"
        "from engine.core.clock import SystemClock\n"
        "from engine.core.process.supervisor import Child, Supervisor\n"
        "async def main():\n"
        "    made = Supervisor(SystemClock(), lambda s: print(s[0].pid, flush=True))\n"
        "    made.add(Child('one', ['sleep', '60'], pathlib.Path(sys.argv[1])))\n"
        "    await asyncio.sleep(60)\n"
        "asyncio.run(main())\n"
    )
    await assert_its_child_dies_with(program, str(tmp_path / "log"))


def test_states_are_read_back_as_written_and_an_invalid_file_yields_none(tmp_path: Path) -> None:
    states = [ProcessState("nats", 12, 0), ProcessState("detection-1", 0, 3)]
    write_states(states, tmp_path / "processes.json")
    (tmp_path / "nonsense.json").write_bytes(b"[{")

    assert read_states(tmp_path / "processes.json") == {state.name: state for state in states}
    assert read_states(tmp_path / "nonsense.json") == {}
    assert read_states(tmp_path / "nowhere.json") == {}
