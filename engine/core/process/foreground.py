"""Runs a full-screen program as a child, and restores the terminal however that program ends."""

import asyncio
import os
import signal
import termios
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress

from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.supervisor import end

LEAVE_SCREEN = (
    b"\x1b[?2026l"  # End a synchronized update.
    b"\x1b[?1000l\x1b[?1002l\x1b[?1003l\x1b[?1015l\x1b[?1006l\x1b[?1016l"  # Mouse reports.
    b"\x1b[?1004l\x1b[?2004l\x1b[?2048l"  # Reports of focus, pasted text and the size.
    b"\x1b[<u"  # The kitty keyboard protocol, which has its own state on the alternate screen.
    b"\x1b[0m\x1b[?7h\x1b[?25h"  # Colours, line wrap and the cursor.
    b"\x1b[?1049l"  # The alternate screen.
)
"""Turns off the modes that Textual turns on."""


@asynccontextmanager
async def foreground_process(*argv: str) -> AsyncGenerator[asyncio.subprocess.Process]:
    """Run ``argv`` in this process's terminal, and stop it at the end of the block.

    A child that crashes, or is killed because it is slow to stop, cannot restore the terminal.
    """
    modes = termios.tcgetattr(0) if _owns_terminal() else None
    # Its stdin is our terminal and not a pipe, so only a parent-death signal can stop it with us.
    process = await asyncio.create_subprocess_exec(
        *argv, preexec_fn=die_with_parent_hook(os.getpid(), signal.SIGTERM)
    )

    async def restore_after_exit() -> None:
        was_killed = await process.wait() == -signal.SIGKILL
        with suppress(OSError, termios.error):  # The terminal may be closed.
            if modes and _owns_terminal() and (was_killed or termios.tcgetattr(0) != modes):
                os.write(2, LEAVE_SCREEN)
                termios.tcsetattr(0, termios.TCSAFLUSH, modes)

    restoring = asyncio.create_task(restore_after_exit())
    try:
        yield process
    finally:
        await end(process)
        await restoring


def _owns_terminal() -> bool:
    """Check whether this process is the foreground job of a terminal, and writes its errors there."""
    try:
        return os.isatty(2) and os.tcgetpgrp(0) == os.getpgrp()
    except OSError:
        return False
