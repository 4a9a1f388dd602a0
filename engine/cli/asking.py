"""How an operator's command asks a running engine: his signed wishes, one after the other, at its socket."""

import asyncio
import re
import secrets
import time
from collections.abc import Callable, Coroutine

from engine.actuator.answer import read_answer
from engine.actuator.freeze_socket import knock
from engine.cli import CommandError
from engine.clock import SystemClock
from engine.cluster.operator_requests import Wish, signed_wish
from engine.codec import Malformed
from engine.paths import RunPaths
from engine.signing import KeyFileError
from engine.stream.afar import Afar
from engine.stream.commands import Operator
from engine.stream.link import NotFound
from engine.stream.wire import WISH, Command
from engine.vocabulary import AuthorId, CommandId, Digest, Operation

__all__ = ["LOOK_EVERY_S", "SAY_AGAIN_S", "Asking", "run_errand"]

LOOK_EVERY_S = 0.25
_OBEYED = re.compile(r"\\(?:[bfr]|u00(?:[01]\w|7f|[89]\w))|(\\.)", re.IGNORECASE)
"""In JSON, a letter that a terminal would obey; or, as a group, any other escaped one."""
SAY_AGAIN_S = 5.0
"""An order that is not in the log by then is signed anew: an epoch may have begun meanwhile."""


class Asking:
    """An operator before an engine's socket: of a run on this machine, or with his own key from afar."""

    def __init__(self, paths: RunPaths | Afar) -> None:
        """Take the operator's key of the run at the paths, or the person's who is afar.

        Raises:
            Malformed: the genesis cannot be read.
            KeyFileError: the operator's key cannot be used.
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
        """Unix milliseconds, for what is signed."""
        return self._clock.unix_ms()

    def wished(self) -> tuple[Digest, AuthorId, int]:
        """What every wish begins with."""
        return self.operator.cluster, self.operator.name, self.now_ms

    def sign(self, make: Callable[[CommandId], Operation]) -> Command:
        """Return the signed command for what ``make`` returns.

        A command's id is the millisecond in which it was signed. Commands that run at once on the
        engine's host share one key, so each holds a lock until its millisecond has passed.
        """
        if isinstance(self._where, Afar):
            return self.operator.order(make, self.now_ms)
        import fcntl  # Windows has none, and no engine either.

        with self._where.operator_key.open("rb") as key:
            fcntl.flock(key, fcntl.LOCK_EX)
            command = self.operator.order(make, self.now_ms)
            time.sleep(0.002)
        return command

    async def ask(self, wish: Wish) -> str:
        """What the engine answers.

        Raises:
            CommandError: it refuses, ended, or does not answer.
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
    """What an engine on another machine answers to a signed wish; its names and reasons will be printed."""
    name = secrets.token_hex(8)
    reply = await afar.say(lambda: Command(name, signed, about=WISH))
    if not reply.accepted:
        raise CommandError(reply.reason)
    return _OBEYED.sub(lambda found: found[1] or " ", reply.reason)


def run_errand(errand: Callable[[], Coroutine[None, None, object]]) -> None:
    """Do what asks the engine of a run.

    Raises:
        CommandError: it cannot be done; the message says why, and what to do.
    """
    try:
        asyncio.run(errand())
    except (Malformed, KeyFileError, NotFound) as error:
        raise CommandError(str(error)) from None
