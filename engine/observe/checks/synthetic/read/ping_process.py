"""Runs the heartbeat server as ``nobody``, so that root reads nothing from the network.

The child writes each ping's path and ending as one line, and the parent answers with one byte.
"""

import errno
import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue

from engine.core.process.privileges import become_user
from engine.core.process.release import CODE_ROOT
from engine.observe.checks.synthetic.read.ping_server import PingServer

NOBODY = 65_534
MAX_PING_CHARACTERS = 256
_PING = re.compile(rb"(/ping/\w+) (\w*)\n")


class PingProcess:
    """A ``PingServer`` in an unprivileged child process, which exits with this process."""

    def __init__(self, address: tuple[str, int], on_ping: Callable[[str, str], bool]) -> None:
        """Start the child, and wait until it listens.

        Raises:
            OSError: The child cannot listen or cannot change its user.
        """
        self._process = subprocess.Popen(
            [sys.executable, "-m", __name__, address[0], str(address[1])],
            cwd=CODE_ROOT,
            env={
                it: os.environ[it] for it in ("PYTHONPATH", "LD_LIBRARY_PATH") if it in os.environ
            },
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._answers, self._pings = self._process.stdin, self._process.stdout
        if number := int(self._pings.readline(16) or errno.ECHILD):
            self._process.communicate()
            raise OSError(number, os.strerror(number))
        self._thread = threading.Thread(target=self._answer, args=(on_ping,), daemon=True)
        self._thread.start()

    @property
    def is_running(self) -> bool:
        """Whether pings can still be received."""
        return self._thread.is_alive()

    def _answer(self, on_ping: Callable[[str, str], bool]) -> None:
        # ValueError: ``stop`` has closed the pipe.
        with self._pings, suppress(OSError, ValueError):
            while ping := _PING.fullmatch(self._pings.readline(MAX_PING_CHARACTERS + 2)):
                self._answers.write(bytes([on_ping(ping[1].decode(), ping[2].decode())]))

    def stop(self) -> None:
        """End the child, which closes the port."""
        self._answers.close()
        with suppress(PermissionError):  # Root in a container may lack CAP_KILL.
            self._process.kill()
        self._process.wait()


def main() -> None:
    """Listen at the host and port in the arguments until standard input closes."""
    lock, answers = threading.Lock(), SimpleQueue[bytes]()

    def forward(path: str, ending: str) -> bool:
        if len(path) + len(ending) > MAX_PING_CHARACTERS:
            return False
        with lock:
            os.write(1, f"{path} {ending}\n".encode())
            return answers.get() == b"\1"

    with lock:
        try:
            address = sys.argv[1], int(sys.argv[2])
            PingServer(address, forward, on_bound=lambda: become_user(NOBODY, NOBODY))
        except OSError as error:
            os.write(1, b"%d\n" % (max(error.errno or 0, 0) or errno.EADDRNOTAVAIL))
            return
        os.write(1, b"0\n")
    while answer := os.read(0, 1):
        answers.put(answer)


if __name__ == "__main__":
    main()
