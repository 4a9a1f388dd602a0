"""The client that CLI commands use to send signed operator requests to a running engine."""

import asyncio
import re
import secrets
import time
from collections.abc import Callable, Coroutine

from engine.cli import CommandError
from engine.consensus.cluster.operator_requests import OperatorRequest, sign_operator_request
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import KeyFileError
from engine.core.types import AuthorId, CommandId, Digest, Operation
from engine.remediation.actuator.freeze_socket import send_freeze_command
from engine.remediation.actuator.socket_reply import parse_reply
from engine.stream.commands import Operator
from engine.stream.link import EngineUnavailable
from engine.stream.remote import NotAdmitted, RemoteEngine
from engine.stream.wire import ABOUT_REQUEST, SignedCommand

POLL_INTERVAL_S = 0.25
_CONTROL_ESCAPES = re.compile(r"\\(?:[bfr]|u00(?:[01]\w|7f|[89]\w))|(\\.)", re.IGNORECASE)
"""Matches a JSON-escaped terminal control character. Group 1 matches any other escape."""
_NODE_COUNTER_OFFSET = 500_000 + secrets.randbelow(400_000)
RESUBMIT_AFTER_S = 5.0
"""A command that is not in the log after this time is signed again, since the epoch may have changed."""


class OperatorClient:
    """An operator's connection to an engine, over its local socket or remotely with a personal key."""

    def __init__(self, paths: DataPaths | RemoteEngine) -> None:
        """Load the operator key of the local instance, or use the personal key for a remote engine.

        Raises:
            Malformed: The cluster's initial configuration (genesis) cannot be read.
            KeyFileError: The operator key cannot be used.
        """
        self._where = paths
        self._clock = SystemClock()
        self.operator = (
            paths.operator()
            if isinstance(paths, RemoteEngine)
            else Operator.load(paths.operator_key, paths.genesis)
        )

    @property
    def is_node(self) -> bool:
        """Whether the client signs with a node's key instead of an operator's."""
        return isinstance(self._where, RemoteEngine) and self._where.is_node

    @property
    def now_ms(self) -> int:
        """The current Unix time in milliseconds, for signed messages."""
        return self._clock.unix_ms()

    def request_header(self) -> tuple[Digest, AuthorId, int]:
        """Return the fields that every request starts with: cluster ID, operator name and time."""
        return self.operator.cluster, self.operator.name, self.now_ms

    def sign(self, make: Callable[[CommandId], Operation]) -> SignedCommand:
        """Create a command ID, build an operation for it with the given function, and return it signed.

        A command's ID is the millisecond in which it was signed. CLI commands on the engine's host
        share one key, so each holds a lock until that millisecond has passed, which keeps the IDs
        unique.
        """
        if self.is_node:
            # The node's process numbers its submissions in nanoseconds, and lower numbers are dropped.
            return self.operator.sign_command(make, 1_000_000 * self.now_ms + _NODE_COUNTER_OFFSET)
        if isinstance(self._where, RemoteEngine):
            return self.operator.sign_command(make, self.now_ms)
        import fcntl  # Not available on Windows, where no engine runs.

        with self._where.operator_key.open("rb") as key:
            fcntl.flock(key, fcntl.LOCK_EX)
            command = self.operator.sign_command(make, self.now_ms)
            time.sleep(0.002)
        return command

    async def ask(self, request: OperatorRequest) -> str:
        """Sign and send the request, and return the engine's reply.

        Raises:
            CommandError: The engine rejects the request, has stopped, or does not respond.
        """
        signed = sign_operator_request(request, self.operator.signer)
        if isinstance(self._where, RemoteEngine):
            return await _ask_remote_engine(self._where, signed)
        try:
            answer = parse_reply(await send_freeze_command(self._where.swarm_socket, signed))
        except OSError, TimeoutError:
            root = self._where.private
            raise CommandError(
                f"the engine of {root} does not respond. Check that it is running"
            ) from None
        if answer.refused:
            raise CommandError(answer.words)
        return answer.words


async def _ask_remote_engine(remote: RemoteEngine, signed: bytes) -> str:
    """Send a signed request to a remote engine and return the reply without control characters."""
    name = secrets.token_hex(8)
    try:
        reply = await remote.send_command(lambda: SignedCommand(name, signed, about=ABOUT_REQUEST))
    except EngineUnavailable as error:
        if not remote.is_node or isinstance(error, NotAdmitted):
            raise
        raise EngineUnavailable(
            f"the engine is unreachable ({error}). To see what this node knows, run: {COMMAND} "
            f"status. To stop all fixes without the engine, run: {COMMAND} freeze"
        ) from None
    if not reply.accepted:
        raise CommandError(reply.reason)
    return _CONTROL_ESCAPES.sub(lambda found: found[1] or " ", reply.reason)


def run_engine_request(errand: Callable[[], Coroutine[None, None, object]]) -> None:
    """Run a coroutine that sends requests to an engine, and convert its errors for the CLI.

    Raises:
        CommandError: The request failed. The message gives the reason and the fix.
    """
    try:
        asyncio.run(errand())
    except (Malformed, KeyFileError, EngineUnavailable) as error:
        raise CommandError(str(error)) from None
