"""A process stops when its standard input closes or it receives a stop signal."""

import signal
import subprocess
import sys

from engine.core.process.fork_server import CODE_ROOT

LISTENER = (
    "import asyncio, sys\n"
    "from engine.core.process.parent_watch import shutdown_event\n"
    "async def main():\n"
    "    stop = shutdown_event()\n"
    "    print('up', flush=True)\n"
    "    await stop.wait()\n"
    "    print('stopped', flush=True)\n"
    "asyncio.run(main())\n"
)


def listener(stdin: int) -> subprocess.Popen[bytes]:
    process = subprocess.Popen(
        [sys.executable, "-c", LISTENER], cwd=CODE_ROOT, stdin=stdin, stdout=subprocess.PIPE
    )
    assert process.stdout is not None
    assert process.stdout.readline() == b"up\n"
    return process


def test_the_end_of_standard_input_is_a_request_to_stop() -> None:
    process = listener(subprocess.PIPE)

    assert process.communicate(timeout=10)[0] == b"stopped\n"


def test_sigterm_and_sigint_stop_the_process_even_without_a_stdin_pipe() -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        process = listener(subprocess.DEVNULL)
        process.send_signal(number)

        assert process.communicate(timeout=10)[0] == b"stopped\n"
        assert process.returncode == 0
