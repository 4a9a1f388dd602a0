"""However the console ends, its terminal gets back its modes and leaves the alternate screen."""

import fcntl
import os
import pty
import select
import signal
import subprocess
import sys
import termios
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
ENTER, LEAVE, DRAWN = b"\x1b[?1049h", b"\x1b[?1049l", b"Overview"
CONSOLE = """
import asyncio, os, signal, time
from controlroom.cli.console import run_until_exit
from controlroom.console.app import ConsoleApp
from controlroom.shared.recording_player import RecordingSource
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState

async def main():
    recording = StreamRecording("test", (RecordedState(0, ScreenState()),))
    app = ConsoleApp(RecordingSource(recording, time.monotonic_ns))
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, app.call_later, lambda: 1 / 0)
    await run_until_exit(app)

print(f"<{os.getpid()}>", flush=True)
asyncio.run(main())
"""
PARENT = """
import asyncio, signal, sys
from engine.core.process.foreground import foreground_process

async def main():
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with foreground_process(sys.executable, "-c", sys.argv[1]) as console:
        waits = [asyncio.create_task(it) for it in (console.wait(), stop.wait())]
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        raise RuntimeError("the parent fails")

asyncio.run(main())
"""
SHELL = '"$@"; echo "<ended>"; read line'
"""Keeps the terminal open after the command, as a user's shell does."""


def read_until(terminal: int, output: bytearray, wanted: bytes) -> None:
    while wanted not in output:
        assert select.select([terminal], [], [], 150)[0], bytes(output[-500:])
        output += os.read(terminal, 65_536)


def take_terminal() -> None:
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)  # A background test run ignores them.


def start_in(terminal: int, *argv: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        argv,
        cwd=ROOT,
        env={**os.environ, "TERM": "xterm", "COLUMNS": "100", "LINES": "30"},
        **dict.fromkeys(("stdin", "stdout", "stderr"), terminal),
        start_new_session=True,
        preexec_fn=take_terminal,
    )


def test_the_console_exits_when_its_terminal_is_closed():
    terminal, its = pty.openpty()
    console = start_in(its, sys.executable, "-c", CONSOLE)
    try:
        read_until(terminal, bytearray(), DRAWN)
        os.close(terminal)
        assert console.wait(30) == -signal.SIGHUP
    finally:
        console.kill()
        console.wait()
        os.close(its)


@pytest.mark.parametrize(
    ("has_parent", "to_console", "to_parent"),
    [
        pytest.param(False, signal.SIGINT, None, id="interrupt"),
        pytest.param(False, signal.SIGQUIT, None, id="quit"),
        pytest.param(True, signal.SIGHUP, None, id="hangup"),
        pytest.param(False, signal.SIGUSR1, None, id="exception"),
        pytest.param(True, signal.SIGKILL, None, id="console-killed"),
        pytest.param(True, signal.SIGSTOP, signal.SIGTERM, id="console-slow-to-stop"),
        pytest.param(True, None, signal.SIGTERM, id="parent-fails"),
    ],
)
def test_the_terminal_is_restored(has_parent, to_console, to_parent):
    terminal, its = pty.openpty()
    before, output = termios.tcgetattr(its), bytearray()

    command = [sys.executable, "-c", *([PARENT] if has_parent else []), CONSOLE]
    shell = start_in(its, "sh", "-c", SHELL, "sh", *command)
    try:
        read_until(terminal, output, DRAWN)
        assert termios.tcgetattr(its) != before
        console = int(output.partition(b"<")[2].partition(b">")[0])
        parent = int(Path(f"/proc/{console}/stat").read_text().rpartition(")")[2].split()[1])
        for pid, number in ((console, to_console), (parent, to_parent)):
            if number is not None:
                os.kill(pid, number)
        read_until(terminal, output, b"<ended>")

        assert termios.tcgetattr(its) == before
        assert output.rfind(LEAVE) > output.rfind(ENTER)
        assert output.rfind(b"\x1b[?1000l") > output.rfind(b"\x1b[?1000h"), "mouse reports are on"
    finally:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
        os.close(terminal)
        os.close(its)
