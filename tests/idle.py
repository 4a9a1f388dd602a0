"""``python -m tests.idle COMMAND…`` runs a command on idle CPU time only.

``nice`` is not enough: Linux divides CPU time between sessions first, and a fleet's processes have
their own sessions. The command therefore gets its own session with the lowest priority.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook

LAST = 19


def come_last(tie: Callable[[], None]) -> None:
    tie()
    os.nice(LAST)
    with suppress(OSError):  # The kernel may not group by session.
        Path("/proc/self/autogroup").write_text(str(LAST))


if __name__ == "__main__":
    first = partial(come_last, die_with_parent_hook(os.getpid()))
    command = subprocess.Popen(sys.argv[1:], start_new_session=True, preexec_fn=first)
    for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _: os.killpg(command.pid, number))
    sys.exit(command.wait())
