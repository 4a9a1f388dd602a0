"""Client side of an operator invitation: creates a key, registers it and saves the connection."""

import asyncio
import shlex
import ssl
import time
from contextlib import suppress

from engine.cli import CommandError
from engine.cli.operator_client import Asking
from engine.cli.submit import standing_of
from engine.consensus.cluster.epoch_config import claimed_from_afar
from engine.consensus.cluster.next_epoch import AGAIN, USED
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.net.certificates import fingerprint_of
from engine.core.signing import Ed25519Signer
from engine.core.types import Accepted, CommandId, Operation
from engine.stream.invitation import Invitation, read_invitation
from engine.stream.link import ANOTHER_ENGINE, NotFound, said_plainly
from engine.stream.remote import Afar, NotAdmitted, afar_named
from engine.stream.saved_engines import Engines, Known, is_name

__all__ = ["accept", "forget"]

WITHIN_S = 90.0
"""Time to wait for a new key to take effect. An epoch ends about 130 to 190 batches after the command."""
LOOK_EVERY_S = 1.0
CONNECT_S = 5.0


class EngineUnreachable(CommandError):
    """No engine responds at the invitation's address."""


class _Over(CommandError):
    """The invitation has expired or can no longer be used."""


async def accept(word: str, called: str | None) -> None:
    """Accept the invitation encoded in ``word`` and register a new key for the invited operator.

    Raises:
        CommandError: The invitation is expired or used, or the engine is the wrong one or unreachable.
        Malformed: ``word`` is not an invitation, or the connection name is already in use.
    """
    invitation, engines = read_invitation(word), Engines()
    try:
        name, already = await _accept(invitation, engines, called), ""
    except _Over:
        name, already = await _accepted_before(invitation, engines), " already"
        if not name:
            raise
    print(
        f"you are {invitation.person} there{already}. From here, for instance: main.py console, main.py "
        f"ask; what you may order: main.py operator list. Where a run is alive here too, add --connect {name}",
        flush=True,
    )


async def _accepted_before(invitation: Invitation, engines: Engines) -> str:
    """Return the name of a saved connection that already works for this invitee, or ""."""
    for name in engines.names():
        with suppress(NotFound, CommandError):
            afar = afar_named(name, engines=engines)
            assert afar is not None
            same = (afar.known.person, afar.known.cluster) == (
                invitation.person,
                invitation.cluster,
            )
            if same and await _counts(afar):
                return name
    return ""


async def _accept(invitation: Invitation, engines: Engines, called: str | None) -> str:
    """Accept the invitation and return the name under which the connection is saved."""
    if SystemClock().unix_ms() >= invitation.until_ms:
        raise _Over(f"this invitation is over: {_another(invitation)}")
    name = called or (invitation.engine if is_name(invitation.engine) else "engine")
    certificate = await asyncio.to_thread(certificate_of, invitation)
    known = Known(invitation.url, invitation.person, invitation.cluster, certificate)
    own = engines.begin(name, known, invitation.word)
    try:
        await _put_in_place(invitation, known, own)
    except CommandError:  # After other errors the key may be registered, so keep it for a retry.
        engines.give_up(name)
        raise
    engines.remember(name, known)
    print(f"your key is ordered in at {invitation.address}, and counts in a moment", flush=True)
    await _until_it_counts(Afar(known, own), name)
    return name


def _another(invitation: Invitation) -> str:
    return f"ask for another one: main.py operator invite {invitation.person}"


def certificate_of(invitation: Invitation, advice: str = "") -> str:
    """Fetch the engine's TLS certificate and check it against the invitation's fingerprint.

    ``advice`` explains how to get a new invitation, if ``operator invite`` is not the way.
    """
    if not invitation.fingerprint:
        return ""
    host, _, port = invitation.address.rpartition(":")
    try:
        pem = ssl.get_server_certificate((host.strip("[]"), int(port)), timeout=CONNECT_S)
    except (OSError, ValueError) as error:
        raise EngineUnreachable(
            f"{invitation.address}: {said_plainly(error)}; is the engine up at that address, and does a "
            "firewall let you pass?"
        ) from None
    if fingerprint_of(pem) != invitation.fingerprint:
        raise CommandError(
            f"{invitation.address}: whoever answers there has another certificate than the engine that "
            f"invited you, so nothing was told to him. Paste the line anew, or {advice or _another(invitation)}"
        )
    return pem


async def _put_in_place(invitation: Invitation, known: Known, own: Ed25519Signer) -> None:
    """Register the key ``own`` with a command signed by the invitation's one-time key."""
    guest = Afar(known, Ed25519Signer.from_seed(invitation.seed))
    operator, clock = guest.operator(), SystemClock()

    def accepted(_: CommandId) -> Operation:
        claim = claimed_from_afar(known.person, known.cluster, operator.epoch, own)
        return Accepted(known.person, own.public_key, claim)

    deadline = time.monotonic() + WITHIN_S
    while True:
        try:
            reply = await guest.say(lambda: operator.order(accepted, clock.unix_ms()))
        except NotAdmitted:
            if await _counts(Afar(known, own)):
                return
            raise _Over(
                f"this invitation was used, withdrawn or damaged, or is over: {_another(invitation)}"
            ) from None
        except NotFound as error:
            if ANOTHER_ENGINE not in str(error):
                raise
            raise CommandError(
                f"this invitation is damaged, or for another engine than that at {invitation.address}: "
                f"paste the line anew, or {_another(invitation)}"
            ) from None
        if reply.accepted:
            return
        # The key was used in this epoch, perhaps by our own last attempt. Retry in the next epoch.
        waits = AGAIN in reply.reason or USED in reply.reason
        if not waits or time.monotonic() > deadline:
            if await _counts(Afar(known, own)):
                return  # The key took effect while this request was in flight.
            raise CommandError(f"the engine does not take your key: {reply.reason}")
        await asyncio.sleep(LOOK_EVERY_S)


async def _counts(afar: Afar) -> bool:
    try:
        await standing_of(Asking(afar))
    except NotAdmitted:
        return False
    return True


async def _until_it_counts(afar: Afar, name: str) -> None:
    deadline = time.monotonic() + WITHIN_S
    while not await _counts(afar):
        if time.monotonic() > deadline:
            raise CommandError(
                f"it does not count yet; try in a minute: main.py operator list --connect {shlex.quote(name)}"
            )
        await asyncio.sleep(LOOK_EVERY_S)


def forget(name: str) -> None:
    """Remove the key for the engine ``name`` from this machine.

    Raises:
        CommandError: No saved connection has this name.
    """
    engines = Engines()
    try:
        known = engines.read(name)
    except Malformed as error:
        if name not in engines.names():
            raise CommandError(str(error), exit_code=2) from None
        known = None
    engines.forget(name)
    who = (
        f"; there it counts until somebody says: main.py operator dismiss {known.person}"
        if known
        else ""
    )
    print(f"{name}: your key is removed from this machine{who}")
