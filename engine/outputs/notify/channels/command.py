"""Notification channel that runs a user's command, without a shell, with JSON on stdin."""

import asyncio
import os
import signal
from collections.abc import Sequence
from contextlib import suppress

from engine.core.clock import Clock
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.secrets import without_secrets

COMMAND_TIMEOUT_S = 30.0


async def run_with_stdin(argv: Sequence[str], message: bytes, timeout_s: float) -> str:
    """Run ``argv`` with ``message`` on stdin. Return an error text, or "" on success.

    Raises:
        OSError: The program cannot be started.
        TimeoutError: It ran longer than ``timeout_s`` and was killed together with its children.
    """
    process = await asyncio.create_subprocess_exec(
        *argv,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
        env=without_secrets(),
        preexec_fn=normal_priority_hook(die_with_parent_hook(os.getpid())),
        start_new_session=True,
    )
    try:
        async with asyncio.timeout(timeout_s):
            await process.communicate(message + b"\n")
    finally:
        if process.returncode is None:
            # The command has its own process group, so this also kills its children.
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        await reap(process)
    return f"{argv[0]} exited with status {process.returncode}" if process.returncode else ""


async def deliver_to_command(argv: Sequence[str], timeout_s: float, body: bytes) -> None:
    """Deliver ``body`` by running ``argv`` with it on stdin.

    Raises:
        DeliveryError: The command failed. It may have acted on the notification before failing.
    """
    try:
        why = await run_with_stdin(argv, body, timeout_s)
    except TimeoutError:
        why = f"{argv[0]} timed out after {timeout_s:g} s"
    except OSError as error:
        raise DeliveryError(f"{argv[0]}: {error.strerror}") from None
    if why:
        raise DeliveryError(why, may_have_arrived=True)


class CommandChannel:
    """Channel that runs a command for each notification."""

    def __init__(self, argv: Sequence[str], clock: Clock) -> None:
        """Use ``argv`` as the command to run."""
        self._argv = argv
        self._clock = clock

    async def send(self, notification: Notification) -> dict[str, str]:
        """Run the command with the notification as JSON on stdin. Raise ``DeliveryError`` if it fails."""
        await deliver_to_command(
            self._argv, COMMAND_TIMEOUT_S, body_of(notification, self._clock.unix_ms())
        )
        return {}
