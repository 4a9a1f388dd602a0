"""``access revoke``: revokes a device, or an operator's key with the devices and invitations it issued."""

from collections.abc import Collection, Iterator
from datetime import datetime
from functools import partial

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import (
    fetch_config_status,
    role_name,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.installation import COMMAND
from engine.core.rejections import Rejection, is_rejection
from engine.core.types import AuthorId, KeyRevoked, OperatorRole

TIMEOUT_S = 90.0
UNRECORDED = "an unrecorded operator (before ledger format 4)"


def local_time(unix_ms: int) -> str:
    """Format a Unix time in milliseconds as a date and time in the user's time zone."""
    return datetime.fromtimestamp(unix_ms / 1_000).astimezone().strftime("%Y-%m-%d %H:%M %Z")


def _print_line(line: str) -> None:
    print(line, flush=True)


async def revoke_operator(
    client: OperatorClient, name: AuthorId, kept: Collection[str] = ()
) -> None:
    """Revoke the key or invitation of the operator ``name``, or that device or API client.

    Then revoke the operators and API clients that ``name`` added, except for ``kept``. From ledger
    format 4 on, the ledger itself voids the operator's open invitations and join tokens. Older
    invitations have no recorded issuer, so revoking an admin voids all of them.

    Raises:
        CommandError: There is no such operator, or the change was not committed.
    """
    before = await fetch_config_status(client)
    if name in before.join_tokens:
        raise CommandError(
            f"{name} is a join token. To revoke it, run: {COMMAND} node token revoke {name}",
            exit_code=2,
        )
    if name in before.devices:
        is_own = before.devices[name].operator == client.operator.name
        revoke = partial(KeyRevoked, name=name)
        ordered = await submit_and_wait(client, revoke, TIMEOUT_S, any_role=is_own)
        await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
        _print_line(f"{name}: the device is revoked, and its sessions are closed")
        return
    if name in before.clients:
        ordered = await submit_and_wait(client, partial(KeyRevoked, name=name), TIMEOUT_S)
        await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
        _print_line(f"{name}: the API client is revoked, and can make no further proposal")
        return
    if name not in {*before.people, *before.invited}:
        if _guests_of({name}, before):  # An earlier revocation was interrupted.
            await _revoke_guests(client, name, before, kept)
            return
        known = ", ".join([*before.people, *before.invited])
        devices = f". Known devices: {', '.join(before.devices)}" if before.devices else ""
        clients = f". Known API clients: {', '.join(before.clients)}" if before.clients else ""
        raise CommandError(
            f"unknown operator {name!r}. Known operators: {known}{devices}{clients}", exit_code=2
        )
    was_admin = before.people.get(name) is OperatorRole.GOVERN
    ordered = await submit_and_wait(client, partial(KeyRevoked, name=name), TIMEOUT_S)
    unattributed: set[AuthorId] = set()
    if was_admin:
        ordered = await _void_unattributed(client, before, unattributed) or ordered
    after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    _print_line(f"{name}: the key is revoked, and its console and window sessions are closed")
    _print_line(
        f"personal links in the name {name} are revoked. For links under another name or a mail "
        f"address, run: {COMMAND} notify link NAME --revoke"
    )
    if name != client.operator.name:  # An admin who gives up the own key hands over to the others.
        after = await _revoke_guests(client, name, after, kept)
    for line in _report(name, client.operator.name, before, after, unattributed):
        _print_line(line)


def _guests_of(issuers: Collection[str], status: ClusterConfigStatus) -> set[AuthorId]:
    return {it for it in (*status.people, *status.clients) if status.issuers.get(it) in issuers}


async def _revoke_guests(
    client: OperatorClient, name: AuthorId, status: ClusterConfigStatus, kept: Collection[str]
) -> ClusterConfigStatus:
    """Revoke everybody whose access goes back to ``name``, and return the status after that.

    A guest can add others until the epoch ends, so each round reads the status again.
    """
    revoked, spared = {name}, {*kept, client.operator.name}
    while guests := sorted(_guests_of(revoked, status) - spared - revoked):
        ordered = status
        for guest in guests:
            ordered = await submit_and_wait(client, partial(KeyRevoked, name=guest), TIMEOUT_S)
            _print_line(f"{guest}: revoked too, because {status.issuers[guest]} added this key")
        revoked.update(guests)
        status = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    return status


async def _void_unattributed(
    client: OperatorClient, status: ClusterConfigStatus, voided: set[AuthorId]
) -> ClusterConfigStatus | None:
    """Revoke each open invitation whose issuer is unknown, and add the invitee's name to the given list.

    Return the cluster's status after the last revocation, or None if nothing was revoked.
    """
    ordered = None
    for name in sorted(status.invited.keys() - status.issuers.keys()):
        try:
            # This also revokes the key of a guest who has accepted in the meantime.
            ordered = await submit_and_wait(client, partial(KeyRevoked, name=name), TIMEOUT_S)
        except CommandError as error:
            # An unknown operator has expired, or is revoked already.
            if not is_rejection(str(error), Rejection.UNKNOWN_OPERATOR):
                raise CommandError(
                    f"the invitation of {name} is still open: {error}. To revoke it: "
                    f"{COMMAND} access revoke {name}"
                ) from None
        voided.add(name)
    return ordered


def _report(
    name: AuthorId,
    me: AuthorId,
    before: ClusterConfigStatus,
    after: ClusterConfigStatus,
    unattributed: set[AuthorId],
) -> Iterator[str]:
    revoked = {name, *(before.people.keys() - after.people.keys())}
    issued = {it for it, issuer in (before.issuers | after.issuers).items() if issuer in revoked}
    if voided := sorted(issued & before.invited.keys() - after.people.keys()):
        yield f"voided invitations: {', '.join(voided)}"
    if devices := sorted(it for it, device in before.devices.items() if device.operator == name):
        yield f"revoked devices: {', '.join(devices)}"
    if tokens := sorted(issued & before.join_tokens.keys()):
        yield f"voided join tokens: {', '.join(tokens)}"
    if unattributed:
        yield (
            "voided invitations whose issuer is not recorded: "
            f"{', '.join(sorted(unattributed))}. Invite again with: {COMMAND} access "
            "invite NAME"
        )
    if guests := sorted(_guests_of({name}, after)):
        yield f"added by {name}, and not revoked: {', '.join(guests)}"
    nodes = sorted(it for it in after.posts if it in issued or after.issuers.get(it) in tokens)
    if nodes:
        yield (
            f"nodes that {name} added keep their access: {', '.join(nodes)}. To remove one: "
            f"{COMMAND} node remove NAME"
        )
    # The ledger forgets a token's issuer when the token ends, but its nodes stay.
    known = {name, *before.people, *before.join_tokens, *after.people, *after.join_tokens}
    orphans = sorted(it for it in after.posts if after.issuers.get(it, name) not in known)
    if before.people.get(name) is OperatorRole.GOVERN and orphans:
        listed = ", ".join(f"{it} (by {after.issuers[it]})" for it in orphans)
        yield (
            "these nodes were added by a token or an operator that no longer exists, so "
            f"check that you know them: {listed}"
        )
    unknown = sorted(after.people.keys() - after.issuers.keys() - {me})
    if before.people.get(name) is OperatorRole.GOVERN and unknown:
        listed = ", ".join(f"{it} ({role_name(after.people[it])})" for it in unknown)
        yield f"no inviter is recorded for these operators, so check that you know them: {listed}"
