"""``access enrol``: makes the user the first operator of a deployment that was set up without one."""

import asyncio
import secrets
import time

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import fetch_config_status, is_postponed
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.first_operator import ABOUT, FirstOperatorClaim
from engine.core.codec import encode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.remediation.actuator.socket_reply import refusal_reason
from engine.stream.remote import NotAdmitted, RemoteEngine
from engine.stream.wire import SignedCommand

TIMEOUT_S = 300.0
RETRY_S = 2.0


async def enrol_first(where: DataPaths | RemoteEngine) -> None:
    """Register this user's key as the first operator, and wait until it takes effect.

    Raises:
        CommandError: The engine is not configured with this key, already has operators, or has no quorum.
    """
    if not isinstance(where, RemoteEngine):
        raise CommandError(
            "you are already the operator of this instance. To add another, run: "
            f"{COMMAND} access invite NAME",
            exit_code=2,
        )
    name, deadline = where.known.person, time.monotonic() + TIMEOUT_S
    while (others := await _other_operators(where)) is None:
        refused = await _claim(where)
        if refused and not is_postponed(refused) and await _other_operators(where) is None:
            raise CommandError(f"the engine rejected your enrolment: {refused}")
        if time.monotonic() >= deadline:
            raise CommandError(
                "the agents have not applied the change; repeat this once they have a quorum"
            )
        await asyncio.sleep(RETRY_S)
    print(
        f"you are now the operator {name}; other operators: {', '.join(others) or 'none'}",
        flush=True,
    )
    if "operator" in others:
        print(
            f"to revoke the key that the engine generated at setup, run: {COMMAND} access "
            "revoke operator"
        )


async def _other_operators(remote: RemoteEngine) -> list[str] | None:
    """Return the other operators' names, or None if this user is not an operator yet."""
    try:
        status = await fetch_config_status(OperatorClient(remote))
    except NotAdmitted:
        raise CommandError(
            f"the engine does not accept your key for {remote.known.person}. If it has no "
            f"operators, add your key to accounts.toml and run {COMMAND} deploy apply "
            "first. Otherwise ask an admin for an invitation (docs/reference/aws.md)"
        ) from None
    except CommandError:
        return None  # The key may connect in order to enrol, and may not read anything yet.
    return sorted(it for it in status.people if it != remote.known.person)


async def _claim(remote: RemoteEngine) -> str:
    """Ask the engine to make this user its first operator, with proof that the user holds the key.

    Return the reason if the engine refuses, otherwise "".
    """
    known = remote.known

    def command() -> SignedCommand:
        claim = sign_key_claim(known.person, known.cluster, remote.epoch or 0, remote.signer)
        request = encode(FirstOperatorClaim(known.person, claim))
        return SignedCommand(secrets.token_hex(8), request, about=ABOUT)

    reply = await remote.send_command(command)
    return "" if reply.accepted else refusal_reason(reply.reason)
