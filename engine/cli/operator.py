"""``main.py operator``: manages operators, who view and approve from their own machines.

An admin registers a one-time key, and the invitee replaces it with a private key that only the
invitee holds. From then on that operator signs their own commands. The engine and the agents learn
the public key from the log.
"""

import argparse
import secrets
import shlex
from collections.abc import Iterator
from datetime import datetime

from engine.cli import CommandError
from engine.cli.accept_invitation import accept, forget
from engine.cli.engine_selection import add_which_engine, engine_named
from engine.cli.extras import install_elsewhere
from engine.cli.first_operator import enrol_first
from engine.cli.operator_client import Asking, run_errand
from engine.cli.program import PACKAGE
from engine.cli.remote_address import way_in
from engine.cli.revocation import UNRECORDED, local_time, revoke_operator
from engine.cli.submit import have_ordered, standing_of, until_next_epoch
from engine.consensus.cluster.epoch_config import claimed_from_afar
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, CommandId, Dismissed, Duty, Invited, Operation
from engine.stream.invitation import Invitation
from engine.stream.remote import Afar
from engine.stream.saved_engines import NO_NAME, is_name

__all__ = ["add_arguments", "run"]

HOLDS_MS = 3_600_000
"""An unused invitation expires after this time."""
WITHIN_S = 90.0
MAY = {
    Duty.ANSWER: "look, acknowledge and note",
    Duty.RESPOND: "look, approve, refuse, undo, take over, pause, freeze and thaw",
    Duty.GOVERN: "do everything: approve, undo, freeze, trust, change the policy, invite and dismiss",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(
        dest="action", metavar="invite|accept|enrol|list|dismiss|forget", required=True
    )
    invite = actions.add_parser("invite", help="print the one line by which somebody gets a key")
    invite.add_argument("name", help="by which the log knows him: ana")
    invite.add_argument(
        "--duty",
        type=Duty,
        choices=list(Duty),
        default=Duty.RESPOND,
        help="answer: acknowledge and note; respond (default): approve, undo and freeze too; govern: all, including invitations",
    )
    invite.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help="let other machines in there, from now on; the engine makes its own certificate",
    )
    invite.add_argument(
        "--at",
        metavar="ADDRESS",
        help="how he reaches the engine, where that is another address than it listens at; a tunnel: "
        "ws://127.0.0.1:8700",
    )
    add_which_engine(invite)
    accept = actions.add_parser(
        "accept", help="on your own machine: make your key, and have it count"
    )
    accept.add_argument(
        "invitation",
        nargs="+",
        metavar="INVITATION",
        help="as operator invite has printed it, also if a mail program has wrapped it",
    )
    accept.add_argument("--as", dest="engine", metavar="NAME", help="what to call the engine here")
    add_which_engine(
        actions.add_parser("enrol", help="become the first operator of a deployment that has none")
    )
    add_which_engine(
        actions.add_parser("list", help="who may order what, who is invited, and whom you command")
    )
    dismiss = actions.add_parser(
        "dismiss",
        help="revoke an operator's key with their open invitations and join tokens, or an invitation",
    )
    dismiss.add_argument("name")
    add_which_engine(dismiss)
    forget = actions.add_parser(
        "forget", help="remove your own key for an engine from this machine"
    )
    forget.add_argument("engine", metavar="NAME")


def run(args: argparse.Namespace) -> int:
    """Run the selected subcommand.

    Raises:
        CommandError: The subcommand failed. The message gives the reason and the fix.
    """
    match args.action:
        case "accept":
            run_errand(lambda: accept(" ".join(args.invitation), args.engine))
        case "forget":
            forget(args.engine)
        case "enrol":
            where = engine_named(args)
            run_errand(lambda: enrol_first(where))
        case "list":
            where = engine_named(args)
            run_errand(lambda: _list(where))
        case "dismiss":
            where = engine_named(args)
            run_errand(lambda: revoke_operator(Asking(where), AuthorId(args.name)))
        case _:
            if not is_name(args.name):
                raise CommandError(f"{args.name!r} is no name: {NO_NAME}", exit_code=2)
            where = engine_named(args)
            run_errand(lambda: _invite(where, args))
    return 0


def _say(line: str) -> None:
    print(line, flush=True)


# --- Inviting and listing -------------------------------------------------------------------------


async def _invite(where: RunPaths | Afar, args: argparse.Namespace) -> None:
    name, duty = AuthorId(args.name), args.duty
    asking, once = Asking(where), _OneTime()
    standing = await standing_of(asking)
    if standing.fold < Invited.SINCE or not standing.people:  # Older log or engine.
        raise CommandError(
            "this run is of an older release, to which nobody can be invited; first: main.py upgrade"
        )
    if name in standing.people:
        raise CommandError(
            f"{name} has a key here and may {MAY[standing.people[name]]}; to give him another one, first: "
            f"main.py operator dismiss {name}"
        )
    at, fingerprint = await way_in(
        where, args.listen, args.at, name, f"main.py operator invite {name}"
    )
    if name in standing.invited:
        await have_ordered(asking, lambda command: Dismissed(command, name), WITHIN_S)
    until_ms = asking.now_ms + HOLDS_MS

    def invited(command: CommandId) -> Operation:
        claim = claimed_from_afar(name, asking.operator.cluster, asking.operator.epoch, once.signer)
        return Invited(command, name, once.signer.public_key, claim, duty, until_ms)

    ordered = await have_ordered(asking, invited, WITHIN_S)
    await until_next_epoch(asking, ordered, _say, WITHIN_S)
    invitation = Invitation(
        name, at, asking.operator.cluster, standing.fleet.name, once.seed, until_ms, fingerprint
    )
    _say(f"To be run on {name}'s machine, until {_clock(until_ms)}:")
    _say(f"\n  {PACKAGE} operator accept {shlex.quote(invitation.word)}\n")
    _say(f"If {PACKAGE} is not installed there: {install_elsewhere()}")
    _say(f"From then on {name} may {MAY[duty]}.")
    _say(f"It works once, for whoever has it first: send it where only {name} reads it.")


class _OneTime:
    """A one-time key. It leaves this process only inside the invitation."""

    def __init__(self) -> None:
        self.seed = secrets.token_bytes(32)
        self.signer = Ed25519Signer.from_seed(self.seed)


async def _list(where: RunPaths | Afar) -> None:
    asking = Asking(where)
    _say("\n".join(in_words(await standing_of(asking), asking.operator.name)))
    if isinstance(where, Afar):
        _say(f"from here you command {where.known.url}")


def in_words(standing: LawStanding, me: AuthorId) -> Iterator[str]:
    """Yield one line for each operator, open invitation and join token."""
    for name, duty in sorted(standing.people.items()):
        by = f"; invited by {standing.issuers[name]}" if name in standing.issuers else ""
        yield f"{name:<16} {duty:<8} {MAY[duty]}{by}{' (you)' if name == me else ''}"
    for name, until_ms in sorted(standing.invited.items()):
        yield f"{name:<16} invited until {_clock(until_ms)} by {standing.issuers.get(name, UNRECORDED)}"
    for name, token in sorted(standing.join_tokens.items()):
        yield f"{name:<16} join token for nodes, until {local_time(token.until_ms)}, by {standing.issuers[name]}"


def _clock(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1_000).astimezone().strftime("%H:%M %Z")
