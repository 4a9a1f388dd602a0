"""``lab simulate --model-check`` and ``--twins``: bounded exhaustive searches of consensus."""

import argparse
import sys
import time

from engine.cli import CommandError
from lab.simulator.model_checker import BYZANTINE_REPLICAS, ModelChecker, ModelCheckResult
from lab.simulator.twins import N, Twins, TwinsResult

MAX_STATES = 1_000_000
"""Default state limit, which needs a few gigabytes. The search reports any unexplored states."""
MAX_ROUNDS = 6
_SHOWN_EVERY = 500


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments for exhaustive search to ``parser``."""
    parser.add_argument(
        "--model-check", action="store_true",
        help="instead of simulating at random, check the consensus protocol under every "
        "possible message order, for one decision among four replicas of which one is "
        "malicious",
    )  # fmt: skip
    parser.add_argument(
        "--states",
        type=int,
        metavar="N",
        help=f"stop each --model-check search after N protocol states (default: {MAX_STATES})",
    )
    parser.add_argument(
        "--views",
        type=int,
        choices=(1, 2),
        help="let --model-check explore this many views, which are the terms of successive "
        "consensus leaders (default: 2)",
    )
    parser.add_argument(
        "--twins", action="store_true",
        help="instead of simulating at random, test the consensus protocol with a faulty "
        "replica: run two copies of one of four replicas, with the same key, under every "
        "sequence of network partitions",
    )  # fmt: skip
    parser.add_argument(
        "--rounds",
        type=int,
        metavar="N",
        help="split the network N times in a row in each test that --twins runs (default: 3)",
    )


def run(args: argparse.Namespace) -> int:
    """Run the model check or the Twins test of the consensus protocol.

    Return 1 if an invariant was violated.

    Raises:
        CommandError: The options are incompatible.
    """
    if args.seeds or args.agents or args.minutes or args.trace or args.only is not None:
        raise CommandError(
            "--model-check and --twins are exhaustive: remove --seeds, --agents, --minutes, "
            "--trace and --only",
            exit_code=2,
        )
    if args.model_check and args.twins:
        raise CommandError("use either --model-check or --twins, not both", exit_code=2)
    return _model_check(args) if args.model_check else _twins(args)


def _model_check(args: argparse.Namespace) -> int:
    if args.rounds is not None:
        raise CommandError("--rounds works only with --twins", exit_code=2)
    max_states, views = MAX_STATES if args.states is None else args.states, args.views or 2
    if max_states < 1:
        raise CommandError("--states must be 1 or more", exit_code=2)
    print(f"4 replicas, 1 Byzantine, 1 log position, 2 submissions, views: {views}")
    print(" faulty  cluster states  replica states  transitions  left   CPU s  decided in")
    violated = False
    for byzantine_replica in BYZANTINE_REPLICAS:
        began = time.process_time()
        found = ModelChecker(byzantine_replica, views=views).run(max_states, _progress)
        _print_model_check_result(found, time.process_time() - began)
        violated |= bool(found.violation)
    return int(violated)


def _twins(args: argparse.Namespace) -> int:
    if args.states is not None or args.views is not None:
        raise CommandError("--states and --views work only with --model-check", exit_code=2)
    rounds = 3 if args.rounds is None else args.rounds
    if not 1 <= rounds <= MAX_ROUNDS:
        raise CommandError(f"--rounds must be from 1 to {MAX_ROUNDS}", exit_code=2)
    print(f"4 replicas, one of them duplicated, 2 submissions, rounds: {rounds}")
    print("twin  scenarios  rounds played  states  deciding   CPU s")
    violated = False
    for twin in range(N):
        began = time.process_time()
        tried = Twins(twin).run(rounds, _progress_of_round)
        _print_twins_result(tried, time.process_time() - began)
        violated |= bool(tried.violation)
    return int(violated)


def _print_twins_result(tried: TwinsResult, seconds: float) -> None:
    print(
        f"{tried.twin:4}  {tried.scenarios:9}  {tried.played:13}  {tried.states:6}  "
        f"{tried.deciding:8}  {seconds:6.1f}"
    )
    if tried.violation:
        print(f"VIOLATION: {tried.violation}, with these network partitions")
        print("\n".join(f"  round {at}: {it}" for at, it in enumerate(tried.path, 1)))


def _progress_of_round(number: int, states: int) -> None:
    if sys.stderr.isatty():
        print(f"\rround {number}: {states} states ", end="", file=sys.stderr)


def _print_model_check_result(found: ModelCheckResult, seconds: float) -> None:
    outcomes = ", ".join(f"{word}: {count}" for word, count in sorted(found.outcomes.items()))
    print(
        f"{found.byzantine_replica:7}  {found.clusters:14}  {found.replicas:14}  {found.transitions:11}  "
        f"{found.left:4}  {seconds:6.1f}  {outcomes}"
    )
    if found.left and not found.violation:
        print(f"  NOT exhaustive: {found.left} states were not explored; raise --states")
    if found.violation:
        print(f"VIOLATION: {found.violation}, after")
        print("\n".join(f"  {line}" for line in found.path))


def _progress(seen: int, left: int) -> None:
    if seen % _SHOWN_EVERY == 0 and sys.stderr.isatty():
        print(f"\r{seen} states, {left} to try ", end="", file=sys.stderr)
