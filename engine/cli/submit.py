"""Submits an operator's change to the log and waits until it takes effect. Used by all commands."""

import asyncio
import time
from collections.abc import Callable

import msgspec

from engine.cli import CommandError
from engine.cli.operator_client import LOOK_EVERY_S, SAY_AGAIN_S, Asking
from engine.consensus.cluster.fleet_edits import Edits, edits_between
from engine.consensus.cluster.fleet_manifest import MAX_FLEET_BYTES, Manifest
from engine.consensus.cluster.next_epoch import AGAIN
from engine.consensus.cluster.operator_requests import LawStanding, LawWanted, OrderGiven
from engine.consensus.state_machine.authority import duty_of
from engine.core.codec import encode
from engine.core.types import Arranged, AuthorId, CommandId, Duty, Edited, Operation

__all__ = [
    "TELL_EVERY_S",
    "Make",
    "fleet_order",
    "have_ordered",
    "is_postponed",
    "require_duty",
    "standing_of",
    "until_next_epoch",
]

TELL_EVERY_S = 2.0
MAX_POSTPONEMENTS = 8
"""Maximum number of times that the timeout restarts because other changes have filled the epoch."""
_POSTPONED = (AGAIN, "wait for the next epoch", "of another cluster or epoch")
"""Substrings of rejection reasons that no longer apply in a later epoch."""
Make = Callable[[CommandId], Operation]
"""A function that builds an operation from its command ID."""


async def standing_of(asking: Asking, command: str = "") -> LawStanding:
    """Fetch the engine's effective configuration, and the outcome of ``command`` if one is given."""
    answer = await asking.ask(LawWanted(*asking.wished(), CommandId(command)))
    return msgspec.json.decode(answer, type=LawStanding)


def fleet_order(standing: LawStanding, wanted: Manifest) -> Make:
    """Return a factory for the operation that changes the fleet in ``standing`` to ``wanted``.

    From ledger format 3 on, the operation holds only the differences, so concurrent changes do not
    overwrite each other.
    """
    if standing.fold < Edited.SINCE:
        return lambda command: Arranged(command, encode(wanted))
    edits = encode(Edits(edits_between(standing.fleet, wanted), standing.founding))
    if len(edits) > MAX_FLEET_BYTES:
        return lambda command: Arranged(command, encode(wanted))  # Nearly the whole fleet changes.
    return lambda command: Edited(command, edits)


def require_duty(standing: LawStanding, operator: AuthorId, takes: Duty | None) -> None:
    """Check that ``operator`` has at least the role ``takes``, before anything is submitted or printed.

    Raises:
        CommandError: The role is too low. The message names both roles.
    """
    duty = standing.people.get(operator, Duty.GOVERN)
    if takes is not None and [*Duty].index(takes) > [*Duty].index(duty):
        raise CommandError(
            f"this takes the duty to {takes}, and yours is to {duty}; who has which: main.py operator list"
        )


def is_postponed(objection: str) -> bool:
    """Check whether a command that was rejected with ``objection`` can succeed in a later epoch."""
    return any(it in objection for it in _POSTPONED)


async def have_ordered(asking: Asking, make: Make, within_s: float) -> LawStanding:
    """Submit an operation, wait until it is in the log, and return the configuration status.

    Raises:
        CommandError: The operator lacks the role, the state machine rejects the operation, or the
            timeout expires.
    """
    # A remote client learns from this response which epoch to sign for.
    require_duty(await standing_of(asking), asking.operator.name, duty_of(make(CommandId(""))))
    deadline, said, commands = time.monotonic() + within_s, -SAY_AGAIN_S, list[str]()
    full_epochs: set[int | None] = set()
    while True:
        for name in tuple(commands):
            standing = await standing_of(asking, name)
            if standing.answered and is_postponed(standing.objection):
                commands.remove(name)  # Sign it again for the epoch that is about to begin.
                full_epochs.add(standing.ordered_in)
                if len(full_epochs) <= MAX_POSTPONEMENTS:
                    deadline = time.monotonic() + within_s
            elif standing.answered and standing.objection:
                raise CommandError(f"the council does not count it: {standing.objection}")
            elif standing.answered:
                return standing
        if time.monotonic() >= deadline:
            raise CommandError("it is not in the log yet; is there a quorum? look: main.py console")
        if time.monotonic() - said >= SAY_AGAIN_S:
            # Sign again each time, because a new epoch may have begun.
            said = time.monotonic()
            command = asking.sign(make)
            try:
                await asking.ask(OrderGiven(*asking.wished(), command.payload))
            except CommandError as error:
                if not commands and AGAIN not in str(error):
                    raise
                # Rejected during an epoch change. An earlier submission may still be accepted.
            commands.append(command.id)
        await asyncio.sleep(LOOK_EVERY_S)


async def until_next_epoch(
    asking: Asking, ordered: LawStanding, tell: Callable[[str], None], within_s: float
) -> LawStanding:
    """Wait until the change in ``ordered`` takes effect, which is when the next epoch begins.

    Raises:
        CommandError: The ledger did not grow for ``within_s`` seconds. The change remains pending.
    """
    # A nearly full epoch may have ended before the change was first seen in the log.
    before = ordered.epoch if ordered.ordered_in is None else ordered.ordered_in
    started = time.monotonic()
    deadline, executed, told = started + within_s, ordered.executed, False
    while (now := await standing_of(asking)).epoch <= before:
        if executed < now.executed <= now.boundary:
            deadline, executed = time.monotonic() + within_s, now.executed
        if time.monotonic() >= deadline:
            raise CommandError(
                f"it is ordered and counts after entry {now.boundary}; the log is at {now.executed}"
            )
        if not told and time.monotonic() - started >= TELL_EVERY_S:
            told = True
            tell("the change is recorded; waiting for the agents to apply it")
        await asyncio.sleep(LOOK_EVERY_S)
    return now
