"""``access token``: manages expiring, limited access tokens for UI clients.

A token is only ever written to a file that its owner alone can read. It never appears in a command
line, which all local users can see, or in a URL, which may be logged.
"""

import argparse
import time
from datetime import UTC, datetime
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.net.access import AccessScope, Grant
from engine.stream.issued_tokens import IssuedTokens
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator

MAX_HOURS = 24 * 366
DEFAULT_HOURS = 12.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select the Incident Commander instance by its data directory (default: the "
            "newest running instance)"
        ),
    )
    actions = parser.add_subparsers(dest="action", metavar="issue|list|revoke", required=True)
    issue = actions.add_parser(
        "issue", help="create a signed access token and write it to a file with mode 0600"
    )
    issue.add_argument(
        "name",
        help="name the person or device that will use the token, with letters, digits, - and _",
    )
    issue.add_argument(
        "--scope",
        choices=[scope.name.lower() for scope in AccessScope if scope],
        default=AccessScope.VIEWER.name.lower(),
        help=(
            "set what the token allows: a viewer can only read; an operator can also send "
            "commands signed with their own key (default: viewer)"
        ),
    )
    issue.add_argument(
        "--hours",
        type=_hours,
        default=DEFAULT_HOURS,
        help="let the token expire after this many hours (default: 12)",
    )
    issue.add_argument(
        "--out",
        type=Path,
        metavar="FILE",
        help="write the token to FILE (default: a file in the data directory)",
    )
    actions.add_parser("list", help="list the issued tokens with their scope and expiry time")
    revoke = actions.add_parser("revoke", help="revoke a token and close its connections")
    revoke.add_argument("name", help="revoke the access token with this name")


def _hours(text: str) -> float:
    try:
        hours = float(text)
    except ValueError:
        hours = 0.0
    if not 0 < hours <= MAX_HOURS:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a number of hours between 0 and {MAX_HOURS}"
        )
    return hours


def run(args: argparse.Namespace) -> int:
    """Issue, list or revoke tokens."""
    try:
        paths = EngineLocator(root=args.data_dir).paths()
    except EngineUnavailable as error:
        raise CommandError(str(error)) from None
    issued = IssuedTokens(paths.stream_token, paths.issued_tokens, paths.revoked_tokens)
    now_ms = time.time_ns() // 1_000_000
    try:
        match args.action:
            case "issue":
                _issue(issued, args, now_ms)
            case "revoke":
                issued.revoke(args.name, now_ms)
                print(f"{args.name}: revoked")
            case _:
                _list(issued, now_ms)
    except Malformed as error:
        raise CommandError(str(error)) from None
    return 0


def _issue(issued: IssuedTokens, args: argparse.Namespace, now_ms: int) -> None:
    scope = AccessScope[args.scope.upper()]
    grant = Grant(scope, args.name, now_ms + int(args.hours * 3_600_000))
    file = issued.issue(grant, args.out)
    print(f"{args.name}: {args.scope} until {_date(grant.expires_ms)}; the token is in {file}")


def _list(issued: IssuedTokens, now_ms: int) -> None:
    grants = issued.all()
    if not grants:
        print("no tokens have been issued for this instance")
    for grant in grants:
        state = "✖ expired" if 0 < grant.expires_ms <= now_ms else "✓ valid  "
        print(f"{state}  {grant.name:<24} {grant.scope.name.lower():<9} {_date(grant.expires_ms)}")


def _date(ms: int) -> str:
    return datetime.fromtimestamp(ms / 1000, UTC).strftime("%Y-%m-%d %H:%M UTC")
