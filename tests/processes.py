"""Helpers that find processes on this machine."""

import asyncio
import os
import sys
from pathlib import Path

from engine.core.process.fork_server import CODE_ROOT
from tests.until import until


def descendants(pid: int) -> set[int]:
    found: set[int] = set()
    frontier = [pid]
    while frontier:
        parent = frontier.pop()
        try:
            text = Path(f"/proc/{parent}/task/{parent}/children").read_text()
        except OSError:
            continue
        children = {int(word) for word in text.split()}
        found |= children
        frontier += children
    return found


def alive(pid: int) -> bool:
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0]
    except OSError, IndexError:
        return False
    return state != "Z" or os.getppid() == pid


def naming(words: str) -> set[int]:
    """Return the PIDs of processes with ``words`` in their arguments."""
    found: set[int] = set()
    for process in Path("/proc").iterdir():
        if process.name.isdigit() and words.encode() in read(process / "cmdline"):
            found.add(int(process.name))
    return found


def read(path: Path) -> bytes:
    """Return the contents of ``path``, or nothing if it is gone or unreadable."""
    try:
        return path.read_bytes()
    except OSError:
        return b""


async def assert_its_child_dies_with(program: str, *arguments: str) -> None:
    """Kill ``program``, which prints its child's PID, and wait until that child has exited."""
    parent = await asyncio.create_subprocess_exec(
        sys.executable, "-c", program, *arguments, cwd=CODE_ROOT, stdout=asyncio.subprocess.PIPE
    )
    assert parent.stdout is not None
    child = int(await parent.stdout.readline())
    assert alive(child)

    parent.kill()
    await parent.wait()

    await until(lambda: not alive(child))
