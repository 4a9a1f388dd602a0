"""The client that CLI commands use to send signed operator requests to a running engine."""

import asyncio
import re
import secrets
import time
from collections.abc import Callable, Coroutine

from engine.cli import CommandError
from engine.consensus.cluster.operator_requests import Wish, signed_wish
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.core.signing import KeyFileError
from engine.core.types import AuthorId, CommandId, Digest, Operation
from engine.remediation.actuator.freeze_socket import knock
from engine.remediation.actuator.socket_reply import read_answer
from engine.stream.commands import Operator
from engine.stream.link import NotFound
from engine.stream.remote import Afar
from engine.stream.wire import WISH, Command

__all__ = ["LOOK_EVERY_S", "SAY_AGAIN_S", "Asking", "run_errand"]

LOOK_EVERY_S = 0.25
_OBEYED = re.compile(r"\\(?:[bfr]|u00(?:[01]\w|7f|[89]\w))|(\\.)", re.IGNORECASE)
"""Matches a JSON-escaped terminal control character. Group 1 matches any other escape."""
SAY_AGAIN_S = 5.0
"""A command that is not in the log after this time is signed again, since the epoch may have changed."""


class Asking:
    """An operator's connection to an engine, over its local socket or remotely with a personal key."""

    def __init__(self, paths: RunPaths | Afar) -> None:
        """Load the operator key of the local instance, or use the personal key for a remote engine.

        Raises:
            Malformed: The genesis cannot be read.
            KeyFileError: The operator key cannot be used.
        """
        self._where = paths
        self._clock = SystemClock()
        self.operator = (
            paths.operator()
            if isinstance(paths, Afar)
            else Operator.load(paths.operator_key, paths.genesis)
        )

    @property
    def now_ms(self) -> int:
        """The current Unix time in milliseconds, for signed messages."""
        return self._clock.unix_ms()

    def wished(self) -> tuple[Digest, AuthorId, int]:
        """Return the fields that every request starts with: cluster ID, operator name and time."""
        return self.operator.cluster, self.operator.name, self.now_ms

    def sign(self, make: Callable[[CommandId], Operation]) -> Command:
        """Return the signed command for what ``make`` returns.

        A command's id is the millisecond in which it was signed. Commands that run at once on the
        engine's host share one key, so each holds a lock until its millisecond has passed.
        """
        if isinstance(self._where, Afar):
            return self.operator.order(make, self.now_ms)
        import fcntl  # Not available on Windows, where no engine runs.

        with self._where.operator_key.open("rb") as key:
            fcntl.flock(key, fcntl.LOCK_EX)
            command = self.operator.order(make, self.now_ms)
            time.sleep(0.002)
        return command

    async def ask(self, wish: Wish) -> str:
        """Sign and send the request, and return the engine's reply.

        Raises:
            CommandError: The engine rejects the request, has stopped, or does not respond.
        """
        signed = signed_wish(wish, self.operator.signer)
        if isinstance(self._where, Afar):
            return await _asked_afar(self._where, signed)
        try:
            answer = read_answer(await knock(self._where.swarm_socket, signed))
        except (OSError, TimeoutError):
            root = self._where.swarm_socket.parent
            raise CommandError(f"the engine of {root} does not answer; is it up?") from None
        if answer.refused:
            raise CommandError(answer.words)
        return answer.words


async def _asked_afar(afar: Afar, signed: bytes) -> str:
    """Send a signed request to a remote engine and return the reply without control characters."""
    name = secrets.token_hex(8)
    reply = await afar.say(lambda: Command(name, signed, about=WISH))
    if not reply.accepted:
        raise CommandError(reply.reason)
    return _OBEYED.sub(lambda found: found[1] or " ", reply.reason)


def run_errand(errand: Callable[[], Coroutine[None, None, object]]) -> None:
    """Run a coroutine that sends requests to an engine, and convert its errors for the CLI.

    Raises:
        CommandError: The request failed. The message gives the reason and the fix.
    """
    try:
        asyncio.run(errand())
    except (Malformed, KeyFileError, NotFound) as error:
        raise CommandError(str(error)) from None
