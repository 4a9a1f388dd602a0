"""Descriptors of processes and of files in memory, and the pipes of a child that has ended."""

import asyncio
import os
import select
import signal
import subprocess
from pathlib import Path

import pytest

from engine.core.process.descriptors import memfd_create, pidfd_open
from engine.core.process.reaping import reap


def test_a_pidfd_becomes_readable_when_its_process_exits():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        descriptor = pidfd_open(child.pid)
        while_running = select.select([descriptor], [], [], 0)[0]
    after_exit = select.select([descriptor], [], [], 0)[0]
    os.close(descriptor)

    assert (while_running, after_exit) == ([], [descriptor])
    with pytest.raises(ProcessLookupError):
        pidfd_open(child.pid)


def test_a_file_in_memory_is_not_inherited():
    with os.fdopen(memfd_create("output"), "w+b") as file:
        assert str(Path(f"/proc/self/fd/{file.fileno()}").readlink()).startswith("/memfd:output")
        assert not os.get_inheritable(file.fileno())


async def test_reaping_closes_a_pipe_that_a_grandchild_holds_open():
    script = "sleep 600 & echo $!"
    child = await asyncio.create_subprocess_exec("sh", "-c", script, stdout=subprocess.PIPE)
    grandchild = int(await child.stdout.readline())
    try:
        await reap(child)

        assert await asyncio.wait_for(child.stdout.read(), 60) == b""
    finally:
        os.kill(grandchild, signal.SIGKILL)
