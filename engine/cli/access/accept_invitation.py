"""Client side of an operator invitation: creates a key, registers it and saves the connection."""

import asyncio
import shlex
import ssl
import time
from contextlib import suppress

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import fetch_config_status
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.certificates import fingerprint_of
from engine.core.rejections import Rejection, is_rejection
from engine.core.signing import Ed25519Signer
from engine.core.types import CommandId, InvitationAccepted, Operation
from engine.stream.invitation import OperatorInvitation, read_invitation
from engine.stream.link import EngineUnavailable, describe_connection_error
from engine.stream.remote import NotAdmitted, RemoteEngine, WrongEngine, find_remote_engine
from engine.stream.saved_engines import SavedEngine, SavedEngines, is_name

TIMEOUT_S = 90.0
"""Time to wait for a new key to take effect. An epoch ends about 130 to 190 batches after the command."""
POLL_INTERVAL_S = 1.0
CONNECT_S = 5.0


class EngineUnreachable(CommandError):
    """No engine responds at the invitation's address."""


class _InvitationExpired(CommandError):
    """The invitation has expired or can no longer be used."""


async def accept(word: str, called: str | None) -> None:
    """Accept an operator invitation: create a key for the invited user and register it with the engine.

    The invitation is the text that the user pasted. The connection to the engine is saved under the
    given name, or under a default name if that is None.

    Raises:
        CommandError: The invitation is expired or used, or the engine is the wrong one or unreachable.
        Malformed: The text is not an invitation, or the connection name is already in use.
    """
    invitation, engines = read_invitation(word), SavedEngines()
    try:
        name, already = await _accept(invitation, engines, called), ""
    except _InvitationExpired:
        name, already = await _accepted_before(invitation, engines), " already"
        if not name:
            raise
    print(
        f"you are{already} registered as the operator {invitation.person}. You can now "
        f"run {COMMAND} console or {COMMAND} ask on this machine. To see your role, run: "
        f"{COMMAND} access list. If a local instance is running too, add --connect {name}",
        flush=True,
    )


async def _accepted_before(invitation: OperatorInvitation, engines: SavedEngines) -> str:
    """Return the name of a saved engine connection on which the invited user already has access.

    Return "" if there is none.
    """
    for name in engines.names():
        with suppress(EngineUnavailable, CommandError):
            remote = find_remote_engine(name, engines=engines)
            assert remote is not None
            same = (remote.known.person, remote.known.cluster) == (
                invitation.person,
                invitation.cluster,
            )
            if same and await _is_key_active(remote):
                return name
    return ""


async def _accept(invitation: OperatorInvitation, engines: SavedEngines, called: str | None) -> str:
    """Accept the invitation and return the name under which the connection is saved."""
    if SystemClock().unix_ms() >= invitation.until_ms:
        raise _InvitationExpired(f"this invitation has expired; {_reinvite_hint(invitation)}")
    name = called or (invitation.engine if is_name(invitation.engine) else "engine")
    certificate = await asyncio.to_thread(certificate_of, invitation)
    known = SavedEngine(invitation.url, invitation.person, invitation.cluster, certificate)
    own = engines.begin(name, known, invitation.word)
    try:
        await _replace_one_time_key(invitation, known, own)
    except CommandError:  # After other errors the key may be registered, so keep it for a retry.
        engines.give_up(name)
        raise
    engines.remember(name, known)
    print(
        f"your key was submitted to {invitation.address}; waiting for it to take effect", flush=True
    )
    await _wait_until_key_active(RemoteEngine(known, own), name)
    return name


def _reinvite_hint(invitation: OperatorInvitation) -> str:
    return f"ask an admin for a new invitation: {COMMAND} access invite {invitation.person}"


def certificate_of(invitation: OperatorInvitation, advice: str = "") -> str:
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
            f"{invitation.address}: {describe_connection_error(error)}. Check that the "
            "engine is running at that address and that no firewall blocks the port"
        ) from None
    if fingerprint_of(pem) != invitation.fingerprint:
        raise CommandError(
            f"{invitation.address}: the server's certificate does not match the "
            "invitation, so nothing was sent. Paste the line again, or "
            f"{advice or _reinvite_hint(invitation)}"
        )
    return pem


async def _replace_one_time_key(
    invitation: OperatorInvitation, known: SavedEngine, own: Ed25519Signer
) -> None:
    """Register the invited user's personal key with the engine.

    The request is signed with the one-time key from the invitation.
    """
    guest = RemoteEngine(known, Ed25519Signer.from_seed(invitation.seed))
    operator, clock = guest.operator(), SystemClock()

    def accepted(_: CommandId) -> Operation:
        claim = sign_key_claim(known.person, known.cluster, operator.epoch, own)
        return InvitationAccepted(known.person, own.public_key, claim)

    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            reply = await guest.send_command(
                lambda: operator.sign_command(accepted, clock.unix_ms())
            )
        except NotAdmitted:
            if await _is_key_active(RemoteEngine(known, own)):
                return
            raise _InvitationExpired(
                "this invitation was already used, or is revoked, damaged or expired; "
                f"{_reinvite_hint(invitation)}"
            ) from None
        except WrongEngine:
            raise CommandError(
                "this invitation is damaged, or is not for the engine at "
                f"{invitation.address}. Paste the line again, or "
                f"{_reinvite_hint(invitation)}"
            ) from None
        if reply.accepted:
            return
        # The key was used in this epoch, perhaps by our own last attempt. Retry in the next epoch.
        waits = is_rejection(reply.reason, Rejection.SIGN_AGAIN, Rejection.UNUSABLE_INVITATION)
        if not waits or time.monotonic() > deadline:
            if await _is_key_active(RemoteEngine(known, own)):
                return  # The key took effect while this request was in flight.
            raise CommandError(f"the engine rejected your key: {reply.reason}")
        await asyncio.sleep(POLL_INTERVAL_S)


async def _is_key_active(remote: RemoteEngine) -> bool:
    try:
        await fetch_config_status(OperatorClient(remote))
    except NotAdmitted:
        return False
    return True


async def _wait_until_key_active(remote: RemoteEngine, name: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not await _is_key_active(remote):
        if time.monotonic() > deadline:
            raise CommandError(
                f"your key has not taken effect yet. Check again in a minute: {COMMAND} "
                f"access list --connect {shlex.quote(name)}"
            )
        await asyncio.sleep(POLL_INTERVAL_S)


def forget(name: str) -> None:
    """Delete the user's key and saved connection for the remote engine ``name`` from this machine.

    Raises:
        CommandError: No saved connection has this name.
    """
    engines = SavedEngines()
    try:
        known = engines.read(name)
    except Malformed as error:
        if name not in engines.names():
            raise CommandError(str(error), exit_code=2) from None
        known = None
    engines.forget(name)
    who = (
        (
            f". The engine accepts that key until an admin runs: {COMMAND} access revoke "
            f"{known.person}"
        )
        if known
        else ""
    )
    print(f"{name}: your key was deleted from this machine{who}")
