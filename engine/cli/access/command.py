"""``access``: manages operators, who view incidents and approve fixes from their machines.

An admin registers a one-time key, and the invitee replaces it with a private key that only the
invitee holds. From then on that operator signs their own commands. The engine and the agents learn
the public key from the log.
"""

import argparse
import os
import secrets
import shlex
from collections.abc import Iterator
from datetime import datetime

from engine.cli import CommandError
from engine.cli.access.accept_invitation import accept, forget
from engine.cli.access.first_operator import enrol_first
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.extras import remote_install_hint
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.remote_address import resolve_remote_address
from engine.cli.common.revocation import UNRECORDED, local_time, revoke_operator
from engine.cli.common.submit import (
    ROLES,
    fetch_config_status,
    require_current_format,
    role_name,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.installation import COMMAND, PACKAGE
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import (
    AuthorId,
    CommandId,
    KeyRevoked,
    Operation,
    OperatorInvited,
    OperatorRole,
)
from engine.stream.commands import fingerprint
from engine.stream.invitation import TUNNEL_VARIABLE, OperatorInvitation
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import NAME_RULE, is_name

INVITATION_TTL_MS = 3_600_000
"""An unused invitation expires after this time."""
TIMEOUT_S = 90.0
ROLE_DESCRIPTIONS = {
    OperatorRole.ANSWER: "view, acknowledge and add notes",
    OperatorRole.RESPOND: "view, approve, reject, undo, take over, start maintenance, freeze and unfreeze",
    OperatorRole.GOVERN: "do everything: approve, undo, freeze, change modes and the policy, invite and revoke",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(
        dest="action", metavar="invite|accept|enrol|list|revoke|forget", required=True
    )
    invite = actions.add_parser(
        "invite",
        help="print a one-time invitation that gives another person access to Incident Commander",
    )
    invite.add_argument(
        "name",
        help="invite the person with this name, such as ana; their actions are recorded under it",
    )
    invite.add_argument(
        "--role",
        choices=ROLES,
        default="responder",
        help=(
            "set the invited person's role: an observer can acknowledge and add notes; a "
            "responder can also approve, undo and freeze; an admin can do everything, "
            "including inviting (default: responder)"
        ),
    )
    invite.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help=(
            "make the engine (the central server) accept connections from other machines at "
            "this address from now on, with a self-signed certificate"
        ),
    )
    invite.add_argument(
        "--address",
        dest="at",
        metavar="ADDRESS",
        help=(
            "set the address at which the invited person reaches the engine, such as "
            "ws://127.0.0.1:8700 for a tunnel (default: the engine's listen address)"
        ),
    )
    add_engine_arguments(invite)
    accept = actions.add_parser(
        "accept", help="accept an invitation: create your key on this machine and register it"
    )
    accept.add_argument(
        "invitation",
        nargs="+",
        metavar="INVITATION",
        help="paste the invitation that 'access invite' printed; added line breaks are ignored",
    )
    accept.add_argument(
        "--as",
        dest="engine",
        metavar="NAME",
        help="save the connection under this name, for use with --connect",
    )
    add_engine_arguments(
        actions.add_parser(
            "enrol",
            help="become the first operator (a person who may approve fixes) of a deployment that "
            "has no operators yet",
        )
    )
    add_engine_arguments(
        actions.add_parser(
            "list",
            help="list the people who have access and their roles, the open invitations, and the "
            "remote servers that you can access",
        )
    )
    revoke = actions.add_parser(
        "revoke",
        help="revoke an operator or an invitation; this also revokes the operators, API clients, invitations and join tokens that the operator added",
    )
    revoke.add_argument(
        "name",
        help="revoke the device or API client, or the key or open invitation of the person, with this name",
    )
    revoke.add_argument(
        "--keep",
        nargs="+",
        default=(),
        metavar="NAME",
        help="keep the access of these operators and API clients, and of those that they added",
    )
    add_engine_arguments(revoke)
    forget = actions.add_parser(
        "forget", help="delete your key for a remote Incident Commander server from this machine"
    )
    forget.add_argument(
        "engine", metavar="NAME", help="delete the key for the saved connection with this name"
    )


def run(args: argparse.Namespace) -> int:
    """Run the selected subcommand.

    Raises:
        CommandError: The subcommand failed. The message gives the reason and the fix.
    """
    match args.action:
        case "accept":
            run_engine_request(lambda: accept(" ".join(args.invitation), args.engine))
        case "forget":
            forget(args.engine)
        case "enrol":
            where = select_engine(args)
            run_engine_request(lambda: enrol_first(where))
        case "list":
            where = select_engine(args)
            run_engine_request(lambda: _list(where))
        case "revoke":
            where = select_engine(args)
            name, kept = AuthorId(args.name), args.keep
            run_engine_request(lambda: revoke_operator(OperatorClient(where), name, kept))
            if isinstance(where, DataPaths):
                where.client_key(args.name).unlink(missing_ok=True)
        case _:
            if not is_name(args.name):
                raise CommandError(f"{args.name!r} is not a valid name: {NAME_RULE}", exit_code=2)
            where = select_engine(args)
            run_engine_request(lambda: _invite(where, args))
    return 0


def _print_line(line: str) -> None:
    print(line, flush=True)


# --- Inviting and listing -------------------------------------------------------------------------


async def _invite(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    name, role = AuthorId(args.name), ROLES[args.role]
    client, once = OperatorClient(where), _OneTimeKey()
    status = await fetch_config_status(client)
    require_current_format(status)
    if name in status.people:
        raise CommandError(
            f"{name} already has a key and may "
            f"{ROLE_DESCRIPTIONS[status.people[name]]}. To issue a new key, first run: "
            f"{COMMAND} access revoke {name}"
        )
    at, certificate = await resolve_remote_address(
        where, args.listen, args.at, name, f"{COMMAND} access invite {name}"
    )
    if name in status.invited:
        await submit_and_wait(client, lambda command: KeyRevoked(command, name), TIMEOUT_S)
    until_ms = client.now_ms + INVITATION_TTL_MS

    def invited(command: CommandId) -> Operation:
        claim = sign_key_claim(name, client.operator.cluster, client.operator.epoch, once.signer)
        return OperatorInvited(command, name, once.signer.public_key, claim, role, until_ms)

    ordered = await submit_and_wait(client, invited, TIMEOUT_S)
    await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    invitation = OperatorInvitation(
        name, at, client.operator.cluster, status.fleet.name, once.seed, until_ms, certificate
    )
    _print_line(f"Run this command on {name}'s machine before {_clock(until_ms)}:")
    tunnel = os.environ.get(TUNNEL_VARIABLE)
    command = f"deploy screens {tunnel} --accept" if tunnel else "access accept"
    _print_line(f"\n  {PACKAGE} {command} {shlex.quote(invitation.word)}\n")
    _print_line(f"If {PACKAGE} is not installed there: {remote_install_hint()}")
    _print_line(f"After that, {name} may {ROLE_DESCRIPTIONS[role]}.")
    _print_line(f"The invitation works once, for anyone who has it. Send it to {name} privately.")


class _OneTimeKey:
    """A temporary key pair for an operator invitation. Its secret is shared only in the invitation text."""

    def __init__(self) -> None:
        self.seed = secrets.token_bytes(32)
        self.signer = Ed25519Signer.from_seed(self.seed)


async def _list(where: DataPaths | RemoteEngine) -> None:
    client = OperatorClient(where)
    _print_line(
        "\n".join(format_operators(await fetch_config_status(client), client.operator.name))
    )
    if isinstance(where, RemoteEngine):
        _print_line(f"connected to {where.known.url}")


def format_operators(status: ClusterConfigStatus, me: AuthorId) -> Iterator[str]:
    """Yield one line for each operator, device, API client, open invitation and join token."""
    for name, role in sorted(status.people.items()):
        by = f"; invited by {status.issuers[name]}" if name in status.issuers else ""
        yield (
            f"{name:<16} {role_name(role):<9} "
            f"{ROLE_DESCRIPTIONS[role]}{by}{' (you)' if name == me else ''}"
        )
    for name, device in sorted(status.devices.items()):
        yield f"{name:<16} device of {device.operator}, key {fingerprint(device.public_key)}"
    for name, client in sorted(status.clients.items()):
        scopes, key = ", ".join(client.scopes), fingerprint(client.public_key)
        by = f"; authorized by {status.issuers[name]}" if name in status.issuers else ""
        yield f"{name:<16} API client with the scope {scopes}, key {key}{by}"
    for name, until_ms in sorted(status.invited.items()):
        yield f"{name:<16} invited until {_clock(until_ms)} by {status.issuers.get(name, UNRECORDED)}"
    for name, token in sorted(status.join_tokens.items()):
        yield f"{name:<16} join token for nodes, until {local_time(token.until_ms)}, by {status.issuers[name]}"


def _clock(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1_000).astimezone().strftime("%H:%M %Z")
