"""Signing of operator commands, and matching of the engine's replies to those commands.

The console and the window have their own dialogs, but both create their commands here.
"""

from collections.abc import Callable
from typing import NamedTuple

from controlroom.shared.recording_player import StreamSource
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.wire import CommandReply, SignedCommand

MAX_UNANSWERED = 64

PlanCommandBuilder = Callable[[Operator, DisplayedPlan, int], SignedCommand]
CommandBuilder = Callable[[Operator, int], SignedCommand]


class ReplySummary(NamedTuple):
    """The engine's reply as a message for the user, and whether the command was accepted."""

    words: str
    good: bool


class _PendingCommand(NamedTuple):
    what: str
    """Description of the command, for messages."""
    logged: bool
    """True if the command goes into the consensus log, False for a deployment or a drill."""


class OperatorCommandSigner:
    """Signs the commands for one engine with the operator's key, and describes the replies."""

    def __init__(self, source: StreamSource, unix_ms: Callable[[], int]) -> None:
        """Create a signer for commands to the given engine, with a clock for their timestamps."""
        self._stream_source = source
        self._unix_ms = unix_ms
        self._operator: tuple[int, Operator] | None = None
        """The cached operator and the engine epoch in which it was loaded.

        It is reloaded when the epoch changes, because a new engine may belong to a different cluster.
        """
        self._unanswered: dict[str, _PendingCommand] = {}

    def sign(self, what: str, build_command: CommandBuilder, epoch: int) -> SignedCommand:
        """Create a signed operator command with the given builder function, and return it.

        The command's short description is kept for the message about the engine's reply. The
        operator's key is reloaded if the engine has restarted since the last command.

        Raises:
            NotFound: No operator key is available.
            ValueError: The command is invalid.
        """
        if self._operator is None or self._operator[0] != epoch:
            self._operator = (epoch, self._stream_source.operator())
        command = build_command(self._operator[1], self._unix_ms())
        if len(self._unanswered) >= MAX_UNANSWERED:
            self._unanswered.clear()
        self._unanswered[command.id] = _PendingCommand(what, not command.about)
        return command

    def summarize_reply(self, reply: CommandReply) -> ReplySummary:
        """Return a message that describes ``reply``, and whether the command was accepted."""
        what, logged = self._unanswered.pop(reply.id, _PendingCommand("command", logged=True))
        if not reply.accepted:
            return ReplySummary(f"{what} not accepted: {reply.reason}", good=False)
        return ReplySummary(f"{what} sent{' to the ledger' if logged else ''}", good=True)
