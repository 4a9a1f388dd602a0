"""``operator enrol``: become the first operator of a deployment that was bootstrapped without one."""

import asyncio
import secrets
import time

from engine.cli import CommandError
from engine.cli.operator_client import Asking
from engine.cli.submit import is_postponed, standing_of
from engine.consensus.cluster.epoch_config import claimed_from_afar
from engine.consensus.cluster.first_operator import ABOUT, FirstOperatorClaim
from engine.core.codec import encode
from engine.core.paths import RunPaths
from engine.stream.remote import Afar, NotAdmitted
from engine.stream.wire import Command

__all__ = ["enrol_first"]

WITHIN_S = 300.0
RETRY_S = 2.0


async def enrol_first(where: RunPaths | Afar) -> None:
    """Register this user's key as the first operator, and wait until it takes effect.

    Raises:
        CommandError: The engine is not configured with this key, already has operators, or has no quorum.
    """
    if not isinstance(where, Afar):
        raise CommandError(
            "you are the operator of this instance already; to add one: main.py operator invite NAME",
            exit_code=2,
        )
    name, deadline = where.known.person, time.monotonic() + WITHIN_S
    while (others := await _other_operators(where)) is None:
        refused = await _claim(where)
        if refused and not is_postponed(refused) and await _other_operators(where) is None:
            raise CommandError(f"the engine does not enrol you: {refused}")
        if time.monotonic() >= deadline:
            raise CommandError(
                "the agents have not applied the change; repeat this once they have a quorum"
            )
        await asyncio.sleep(RETRY_S)
    print(f"you are the operator {name}; the others are: {', '.join(others) or 'none'}", flush=True)
    if "operator" in others:
        print(
            "to revoke the key that the engine made for itself: main.py operator dismiss operator"
        )


async def _other_operators(afar: Afar) -> list[str] | None:
    """Return the other operators' names, or None if this user is not an operator yet."""
    try:
        standing = await standing_of(Asking(afar))
    except NotAdmitted:
        raise CommandError(
            f"the engine does not know your key as {afar.known.person}. If it has no operators, add your key "
            "to accounts.toml and run main.py deploy apply first; else ask one of them for an invitation "
            "(docs/aws.md)"
        ) from None
    except CommandError:
        return None  # The key may connect in order to enrol, and may not read anything yet.
    return sorted(it for it in standing.people if it != afar.known.person)


async def _claim(afar: Afar) -> str:
    """Send the proof that this user holds the key; return the refusal, if any."""
    known = afar.known

    def command() -> Command:
        claim = claimed_from_afar(known.person, known.cluster, afar.epoch or 0, afar.signer)
        request = encode(FirstOperatorClaim(known.person, claim))
        return Command(secrets.token_hex(8), request, about=ABOUT)

    reply = await afar.say(command)
    return "" if reply.accepted else reply.reason.removeprefix("refused: ")
