"""Keeps a process running after its terminal is closed.

A closed window or a lost connection is not a request to stop. The process continues without the
terminal, and its output is discarded.
"""

import asyncio
import os
import signal
import sys


class TerminalHangupGuard:
    """Watches the terminal that this process was started in, and detaches from it when it closes."""

    def __init__(self) -> None:
        """Stop SIGHUP from ending the process. Call this in the main thread, inside a running loop."""
        self.closed = asyncio.Event()
        self._descriptors = [it for it in (0, 1, 2) if os.isatty(it)]
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._let_go)

    @property
    def is_closed(self) -> bool:
        """Whether the terminal is closed. It checks directly, because SIGHUP may arrive later."""
        if not all(map(os.isatty, self._descriptors)):
            self._let_go()
        return self.closed.is_set()

    def _let_go(self) -> None:
        """Redirect the terminal's descriptors to ``/dev/null``, because failing writes would end the process."""
        self.closed.set()
        nowhere = os.open(os.devnull, os.O_RDWR)
        while self._descriptors:
            os.dup2(nowhere, self._descriptors.pop())
        os.close(nowhere)


def ends_with_terminal() -> bool:
    """Check whether this process runs in a terminal and without ``nohup``."""
    return sys.stdin.isatty() and signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN
