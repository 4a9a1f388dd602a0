"""``node token``: creates, lists and revokes the reusable tokens with which nodes join."""

import argparse
import secrets
import shlex
from collections.abc import Iterator
from functools import partial

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.remote_address import resolve_remote_address
from engine.cli.common.revocation import local_time
from engine.cli.common.submit import (
    fetch_config_status,
    require_current_format,
    require_role,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.cli.maintenance.start import parse_duration_argument
from engine.cli.node.add import describe_mode
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.installation import COMMAND, PACKAGE
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import (
    AuthorId,
    CommandId,
    JoinTokenCreated,
    KeyRevoked,
    OperatorRole,
    Policy,
)
from engine.server.nodes.enrolment import awaited_nodes
from engine.server.nodes.join_token_text import token_text
from engine.stream.invitation import OperatorInvitation
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import NAME_RULE, is_name

TIMEOUT_S = 90.0
MIN_LIFETIME_S, MAX_LIFETIME_S = 60, 90 * 86_400


def add_token_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``node token``."""
    actions = parser.add_subparsers(
        dest="token_action", metavar="create|list|revoke", required=True
    )
    create = actions.add_parser(
        "create",
        help="create and print a token with which any number of machines can join as nodes",
    )
    create.add_argument("name", nargs="?", help="name the join token (default: a random name)")
    create.add_argument(
        "--expires",
        type=parse_duration_argument,
        default="24h",
        metavar="TIME",
        help="let the join token expire after this time, at most 90d (default: 24h)",
    )
    create.add_argument(
        "--mode",
        type=Policy,
        choices=list(Policy),
        default=Policy.OBSERVE,
        help=(
            "limit fixes on the nodes that join with this token: 'observe' only reports "
            "them, 'ask' waits for approval, and 'auto' runs them (default: observe)"
        ),
    )
    create.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help=(
            "make the engine (the central server) accept connections from other machines at "
            "this address from now on"
        ),
    )
    create.add_argument(
        "--address",
        metavar="ADDRESS",
        help=(
            "set the address at which the new nodes reach the engine, for example behind NAT "
            "(default: the engine's listen address)"
        ),
    )
    create.add_argument("--quiet", action="store_true", help="print only the token")
    add_engine_arguments(create)
    add_engine_arguments(
        actions.add_parser(
            "list", help="list the valid join tokens and the unused one-time join commands"
        )
    )
    revoke = actions.add_parser(
        "revoke", help="revoke a join token; nodes that already joined with it are not removed"
    )
    revoke.add_argument("name", help="revoke the join token with this name")
    add_engine_arguments(revoke)


def run_token(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    """Create, list or revoke join tokens.

    Raises:
        CommandError: An argument is invalid, or the change was not committed.
    """
    match args.token_action:
        case "create":
            run_engine_request(lambda: create_token(where, args))
        case "list":
            run_engine_request(lambda: list_tokens(where))
        case _:
            run_engine_request(lambda: revoke_token(OperatorClient(where), AuthorId(args.name)))


def _print_line(line: str) -> None:
    print(line, flush=True)


async def create_token(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    """Register a new join token and print it. Only its public key is stored."""
    name = AuthorId(f"token-{secrets.token_hex(3)}" if args.name is None else args.name)
    if not is_name(name):
        raise CommandError(f"{name!r} is not a valid name: {NAME_RULE}", exit_code=2)
    if not MIN_LIFETIME_S <= args.expires <= MAX_LIFETIME_S:
        raise CommandError(f"--expires: {args.expires} s is not between 1m and 90d", exit_code=2)
    client = OperatorClient(where)
    status = await fetch_config_status(client)
    require_current_format(status)
    require_role(status, client.operator.name, OperatorRole.GOVERN)
    if name in status.join_tokens:
        raise CommandError(
            f"the token {name} already exists and cannot be shown again. Choose another "
            f"name, or first run: {COMMAND} node token revoke {name}",
            exit_code=2,
        )
    command = f"{COMMAND} node token create {name}"
    at, fingerprint = await resolve_remote_address(
        where, args.listen, args.address, "a node", command
    )
    seed, until_ms = secrets.token_bytes(32), client.now_ms + 1_000 * args.expires
    key, cluster = Ed25519Signer.from_seed(seed), client.operator.cluster

    def created(command: CommandId) -> JoinTokenCreated:
        claim = sign_key_claim(name, cluster, client.operator.epoch, key)
        return JoinTokenCreated(
            command, name, key.public_key, claim, args.mode, until_ms, status.bootstrap_fleet
        )

    ordered = await submit_and_wait(client, created, TIMEOUT_S)
    await wait_for_next_epoch(
        client, ordered, (lambda _: None) if args.quiet else _print_line, TIMEOUT_S
    )
    word = token_text(
        OperatorInvitation(name, at, cluster, status.fleet.name, seed, until_ms, fingerprint)
    )
    if args.quiet:
        _print_line(word)
        return
    _print_line(f"Run this command on each new node before {local_time(until_ms)}:")
    _print_line(f"\n  {PACKAGE} node join {shlex.quote(word)} --install\n")
    _print_line(f"For the services on these nodes, {describe_mode(args.mode, status.fleet)}.")
    _print_line("Keep the token secret: anyone who has it can add nodes. It is not shown again.")
    _print_line(f"To revoke it: {COMMAND} node token revoke {name}")


async def list_tokens(where: DataPaths | RemoteEngine) -> None:
    """Print the unrevoked join tokens. On the engine's host, also print unused one-time invitations."""
    client = OperatorClient(where)
    lines = list(_token_lines(await fetch_config_status(client), client.now_ms))
    if isinstance(where, DataPaths):
        lines += [
            (
                f"{name:<16} one-time join command, valid until {local_time(it.until_ms)}, by "
                f"{it.issuer or 'an operator'}"
            )
            for name, it in awaited_nodes(where, client.now_ms).items()
        ]
    _print_line(
        "\n".join(lines) or f"no open tokens. To create one, run: {COMMAND} node token create"
    )


def _token_lines(status: ClusterConfigStatus, now_ms: int) -> Iterator[str]:
    for name, token in sorted(status.join_tokens.items()):
        state = "valid until" if now_ms < token.until_ms else "expired at"
        yield (
            f"{name:<16} {state} {local_time(token.until_ms)}, mode {token.mode}, by "
            f"{status.issuers[name]}; nodes: {_nodes_of(status, name) or 'none'}"
        )


def _nodes_of(status: ClusterConfigStatus, token: AuthorId) -> str:
    return ", ".join(sorted(it for it in status.posts if status.issuers.get(it) == token))


async def revoke_token(client: OperatorClient, name: AuthorId) -> None:
    """Revoke the token ``name``, and list the nodes that joined with it."""
    status = await fetch_config_status(client)
    if name not in status.join_tokens:
        known = ", ".join(sorted(status.join_tokens)) or "none"
        raise CommandError(f"there is no join token {name!r}; open tokens: {known}", exit_code=2)
    ordered = await submit_and_wait(client, partial(KeyRevoked, name=name), TIMEOUT_S)
    after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    _print_line(f"the token {name} is revoked")
    if nodes := _nodes_of(after, name):
        _print_line(
            f"these nodes joined with the token and keep their access: {nodes}. To remove "
            f"one: {COMMAND} node remove NAME"
        )
