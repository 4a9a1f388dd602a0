"""Ties a child process to its parent, so that it exits when the parent dies or asks it to stop.

There are two mechanisms. The kernel kills the child when its parent dies (PR_SET_PDEATHSIG), and
the child's standard input is a pipe that it watches for end of file. Closing that pipe or sending
SIGTERM requests a stop.
"""

import asyncio
import ctypes
import os
import signal
import stat
import sys
from collections.abc import Callable

_PR_SET_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None, use_errno=True)
"""Loaded at import, because between fork and exec another thread may hold the loader's lock."""


def die_with_parent_hook(parent: int, death_signal: int = signal.SIGKILL) -> Callable[[], None]:
    """Return a pre-exec function that makes the kernel send ``death_signal`` when ``parent`` exits.

    Linux only (prctl(2)). The kernel watches the thread that forked, so start children from the
    main thread. Changing the user clears the setting, so change it first.
    """

    def tie() -> None:
        _LIBC.prctl(_PR_SET_PDEATHSIG, int(death_signal), 0, 0, 0)
        if os.getppid() != parent:
            # The parent died before the prctl call, so no signal would ever arrive.
            os._exit(1)

    return tie


def shutdown_event(orphaned: asyncio.Event | None = None) -> asyncio.Event:
    """Return an event that is set when this process should stop.

    The event is set on SIGTERM, SIGINT or SIGHUP, and when standard input is a pipe that the parent
    closes. Signals also work without such a pipe, as under a service manager that supplies
    ``/dev/null``. If a second event is given (``orphaned``), a closed pipe sets that event instead.
    Call this in the main thread, inside a running loop.
    """
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        # ``nohup`` ignores SIGHUP so that the process outlives its terminal. Respect that.
        if signal.getsignal(number) is not signal.SIG_IGN or number != signal.SIGHUP:
            loop.add_signal_handler(number, ended.set)
    descriptor = _pipe_from_parent()
    if descriptor is None:
        return ended
    os.set_blocking(descriptor, False)

    def readable() -> None:
        try:
            if os.read(descriptor, 4096):
                return
        except BlockingIOError:
            return
        except OSError:
            pass
        loop.remove_reader(descriptor)
        (orphaned or ended).set()

    loop.add_reader(descriptor, readable)
    return ended


def _pipe_from_parent() -> int | None:
    """Return the descriptor of standard input if it is a pipe or a socket, or else None."""
    try:
        descriptor = sys.stdin.fileno()
        mode = os.fstat(descriptor).st_mode
    except AttributeError, OSError, ValueError:
        return None
    return descriptor if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode) else None
