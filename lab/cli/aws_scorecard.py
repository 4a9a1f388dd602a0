"""``lab aws``: scores the product on a sample AWS account in the emulator."""

import argparse
import asyncio
import os
import tempfile
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from pathlib import Path
from typing import TYPE_CHECKING

from engine.cli import CommandError
from lab.harness.environments import EmptyNamespaces
from lab.harness.results import (
    ResultStore,
)
from lab.harness.runner import Runner
from lab.harness.table import format_table

if TYPE_CHECKING:
    from lab.aws_account.player import Score


ROUND_TIMEOUT_S = 1_800


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "scenarios", nargs="*", metavar="SCENARIO", help="play only these scenarios (default: all)"
    )
    parser.add_argument(
        "--account",
        choices=("shop", "travel"),
        default="shop",
        help="play in this sample account (default: shop)",
    )
    parser.add_argument(
        "--sandbox",
        action="store_true",
        help="keep the account shop running, to try `connect --aws` and `deploy` in it",
    )
    parser.add_argument("--list", action="store_true", help="list the scenarios and exit")
    parser.add_argument(
        "--database-account",
        action="store_true",
        help="add a monitoring account for the database to the settings that `connect` writes",
    )
    parser.add_argument(
        "--output",
        type=Path,
        metavar="DIR",
        help="keep the logs below this directory (default: a temporary one)",
    )


def run(args: argparse.Namespace) -> int:
    """Print each scenario's score. Return 1 after harm, a denied call, a wrong confirmed cause or a false alarm."""
    from lab.cli.aws_demo import ensure_emulator

    if args.database_account and args.account != "shop":
        raise CommandError("--database-account needs --account shop", exit_code=2)
    ensure_emulator(install=True)
    if args.sandbox:
        from lab.cli.aws_sandbox import run_sandbox

        return run_sandbox()
    from lab.aws_account.player import ACCOUNTS

    account, scenarios = ACCOUNTS[args.account]
    if args.list:
        listed = ((name, it.inject.__doc__ or "") for name, it in scenarios.items())
        print(*format_table(listed), sep="\n")
        return 0
    if unknown := set(args.scenarios) - scenarios.keys():
        raise CommandError(f"there is no scenario {min(unknown)!r}. --list shows them", exit_code=2)
    if os.geteuid() != 0:
        raise CommandError("the account runs in its own network namespace, which needs root")
    chosen = [scenarios[it] for it in dict.fromkeys(args.scenarios or scenarios)]
    faults = (
        [it.name for it in chosen if it.cause and it.workload is each] for each in account.services
    )
    rounds = [*zip_longest(*faults, fillvalue=""), tuple(it.name for it in chosen if not it.cause)]
    scores = [it for names in rounds if names for it in _play([*filter(None, names)], args)]
    scored = [it for it in scores if it.is_fault]
    print(
        f"Of {len(scored)} faults, {sum(it.is_explained for it in scored)} were explained live and "
        f"{sum(it.is_explained_by_inspect for it in scored)} by inspect, and "
        f"{sum(it.is_fixed for it in scored)} were fixed."
    )
    return int(any(it.errors for it in scores) or len(scores) < len(chosen))


def _play(names: Sequence[str], args: argparse.Namespace) -> Iterator[Score]:
    from lab.aws_account.player import Score

    if args.output:
        args.output.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=f"{names[0]}-", dir=args.output)).resolve()
    directory.chmod(0o711)  # PostgreSQL runs as another user.
    print(f"Playing {', '.join(names)} (5 to 12 min)", flush=True)
    runner = Runner(EmptyNamespaces(args.account, directory), "lab.aws_account.player", list[Score])
    options = ["--database-account"] if args.database_account else []
    playing = runner.run_once(args.account, *names, *options)
    try:
        result = asyncio.run(asyncio.wait_for(playing, ROUND_TIMEOUT_S))
    except (CommandError, TimeoutError) as error:
        print(f"  not scored: {str(error) or 'the time is up'}", flush=True)
        return
    ResultStore(directory, list[Score]).save("scores", result)
    for it in result.recording:
        results = {
            "no incident" if it.noticed_s is None else f"noticed after {it.noticed_s} s": True,
            f"{it.incidents} incidents": it.incidents > 1,
            "explained": it.is_explained,
            "explained by inspect": it.is_explained_by_inspect,
            "fixed": it.is_fixed,
        }
        line = ", ".join(text for text, is_true in results.items() if is_true)
        print(f"  {it.scenario}: {line}", *it.errors, sep="\n    ", flush=True)
        yield it
