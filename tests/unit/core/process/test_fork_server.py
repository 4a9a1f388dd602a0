"""A forked process behaves like one started by its command, but starts faster and never outlives its owner."""

import asyncio
import json
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.process.fork_server import (
    PASSED_FD,
    ForkedProcess,
    ForkServer,
    python,
)
from tests.processes import alive, assert_its_child_dies_with, naming
from tests.until import until

PRINTS_PROCESS_INFO = """
import json, os, sys
print(json.dumps({
    "name": __name__, "argv": sys.argv, "folder": os.getcwd(), "parent": os.getppid(),
    "leads": os.getsid(0) == os.getpid(), "imported": "engine.core.codec" in sys.modules,
    "descriptors": sorted(map(int, os.listdir("/proc/self/fd")))[:-1],
}), flush=True)
"""
WAITS = "import sys; print('up', flush=True); sys.stdin.read(); sys.exit(7)"


@pytest.fixture
def forks() -> Iterator[ForkServer]:
    server = ForkServer("engine.core.codec")
    yield server
    server.close()


async def started(
    forks: ForkServer, directory: Path, program: str, *arguments: str
) -> ForkedProcess:
    """Start ``program`` with its output going to the file ``log`` in ``directory``."""
    script = directory / "program.py"
    script.write_text(program)
    with (directory / "log").open("wb") as log:
        return await forks.start([sys.executable, str(script), *arguments], log.fileno())


async def up(directory: Path) -> None:
    await until(lambda: (directory / "log").read_text() == "up\n")


async def test_it_runs_as_its_command_would_but_with_its_imports_done(
    forks: ForkServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)

    child = await started(forks, tmp_path, PRINTS_PROCESS_INFO, "--run", "x")

    assert await child.wait() == 0
    logged = json.loads((tmp_path / "log").read_text())
    assert logged.pop("parent") not in (os.getpid(), 1)
    assert logged == {
        "name": "__main__",
        "argv": [str(tmp_path / "program.py"), "--run", "x"],
        "folder": str(tmp_path),
        "leads": True,
        "imported": True,
        "descriptors": [0, 1, 2],
    }


async def test_a_module_can_be_run_and_receives_its_file_descriptor(
    forks: ForkServer, tmp_path: Path
) -> None:
    (tmp_path / "source.json").write_text("[1]")
    reads, writes = os.pipe()
    with (tmp_path / "log").open("wb") as log:
        command = python("json.tool", str(tmp_path / "source.json"), f"/dev/fd/{PASSED_FD}")
        child = await forks.start(command, log.fileno(), writes)
    os.close(writes)

    assert await child.wait() == 0
    assert os.read(reads, 100) == b"[\n    1\n]\n"
    os.close(reads)


async def test_a_child_shows_its_command_line_and_reports_its_exit_code(
    forks: ForkServer, tmp_path: Path
) -> None:
    child = await started(forks, tmp_path, WAITS, "--id", "detection-1")
    await up(tmp_path)
    assert b"program.py --id detection-1" in Path(f"/proc/{child.pid}/cmdline").read_bytes()
    assert alive(child.pid)

    child.stdin.close()

    assert await child.wait() == child.returncode == 7
    child.kill()  # The process is already gone, so this does nothing.


async def test_a_signal_ends_only_the_targeted_child(forks: ForkServer, tmp_path: Path) -> None:
    children = []
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
        children.append(await started(forks, tmp_path / name, WAITS))

    children[0].kill()

    assert await children[0].wait() == -signal.SIGKILL
    assert alive(children[1].pid)
    children[1].kill()
    await children[1].wait()


async def test_killing_the_server_ends_its_children_and_the_next_start_launches_a_new_server(
    forks: ForkServer, tmp_path: Path
) -> None:
    child = await started(forks, tmp_path, WAITS)
    parent = int(Path(f"/proc/{child.pid}/stat").read_text().rsplit(")", 1)[1].split()[1])

    os.kill(parent, signal.SIGKILL)

    assert await child.wait() == -signal.SIGKILL
    await until(lambda: not alive(child.pid))
    assert await (await started(forks, tmp_path, "")).wait() == 0


async def test_a_cancelled_start_leaves_no_process(forks: ForkServer, tmp_path: Path) -> None:
    start = asyncio.ensure_future(
        started(forks, tmp_path, f"import time  # {tmp_path}\ntime.sleep(60)")
    )
    await asyncio.sleep(0)
    start.cancel()
    with pytest.raises(asyncio.CancelledError):
        await start

    # Requests are served in order, so the previous child has started once this one runs.
    await (await started(forks, tmp_path, "")).wait()
    await until(lambda: not naming(str(tmp_path)))


async def test_no_child_outlives_the_owner_however_that_ends(tmp_path: Path) -> None:
    (tmp_path / "child.py").write_text("import time; time.sleep(60)")
    owner = (
        "import asyncio, sys\n"
        "from engine.core.process.fork_server import ForkServer\n"
        "async def main():\n"
        "    child = await ForkServer().start([sys.executable, sys.argv[1]], 2)\n"
        "    print(child.pid, flush=True)\n"
        "    await child.wait()\n"
        "asyncio.run(main())\n"
    )
    await assert_its_child_dies_with(owner, str(tmp_path / "child.py"))
