"""``lab simulate``: test consensus under seeded faults and attacks, using all cores."""

import argparse
import math
import os
import re
import sys
import time
from collections.abc import Iterator
from functools import partial
from itertools import count, islice
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.parallel import parallel_map
from engine.consensus.cluster.quorum import MAX_AGENTS, max_replicas_for, swarm_size_error
from engine.core.installation import COMMAND
from engine.reports.incidents.message_trace import MessageTrace
from lab.cli import model_check
from lab.simulator.coverage import SimulationCoverage
from lab.simulator.fault_simulation import RECOVERY_TICKS, SETTINGS, FaultSimulation
from lab.simulator.scenario import Scenario
from lab.simulator.seed_runner import SeedResult, play, size_of
from lab.simulator.shrink import shrink
from lab.simulator.trace import Tracer

SEEDS = range(200)
CHUNK = 10
"""Seeds per worker task. About a second of work, so progress is visible and stopping is quick."""
MIN_AGENTS = 4
MAX_SIMULATED_AGENTS = min(MAX_AGENTS, max_replicas_for(SETTINGS.checkpoint_period))
"""Maximum number of replicas in a simulation.

Simulations checkpoint rarely, so that much is in flight when a fault occurs. This lowers the limit.
"""
MAX_FAILURES = 5
"""Number of failing seeds after which the run stops."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "--seeds",
        type=seed_range,
        metavar="A..B",
        help="run the consensus simulations numbered from A up to, but not including, B; each "
        "number seeds the random faults of one simulation (default: 0..200)",
    )
    parser.add_argument(
        "--agents",
        type=int,
        metavar="N",
        help="simulate N consensus replicas (default: 4 to 7, varying from one simulation to "
        "the next)",
    )
    parser.add_argument(
        "--minutes",
        type=float,
        metavar="M",
        help="keep running new random simulations for M minutes, instead of stopping after the "
        "range in --seeds",
    )
    parser.add_argument(
        "--trace",
        type=Path,
        metavar="FILE",
        help="write every message of a single simulation to FILE, for replay in the console "
        "or the window",
    )
    parser.add_argument(
        "--only",
        type=item_numbers,
        metavar="I,J",
        help="inject only the faults with these numbers, to narrow down a failure when --seeds "
        "selects a single simulation (default: all)",
    )
    model_check.add_arguments(parser)


def seed_range(text: str) -> range:
    """Parse ``A..B`` as a range of seeds.

    Raises:
        argparse.ArgumentTypeError: The text is not a valid range.
    """
    found = re.fullmatch(r"(\d{1,12})\.\.(\d{1,12})", text)
    if not found or int(found[1]) >= int(found[2]):
        raise argparse.ArgumentTypeError(f"{text!r} is not a range of seeds, such as 0..200")
    return range(int(found[1]), int(found[2]))


def item_numbers(text: str) -> frozenset[int]:
    """Parse ``I,J`` as a set of numbers. ``none`` gives the empty set.

    Raises:
        argparse.ArgumentTypeError: The text is not a list of numbers.
    """
    if text == "none":
        return frozenset()
    if not re.fullmatch(r"\d{1,4}(,\d{1,4})*", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of numbers, such as 2,3,7")
    return frozenset(map(int, text.split(",")))


def run(args: argparse.Namespace) -> int:
    """Run the simulation. Return 1 if an invariant was violated or coverage is too low.

    Raises:
        CommandError: The options are incompatible.
    """
    if args.model_check or args.twins:
        return model_check.run(args)
    if (args.states, args.views, args.rounds) != (None, None, None):
        raise CommandError(
            "--states, --views and --rounds work only with --model-check or --twins", exit_code=2
        )
    if args.agents is not None and args.agents < MIN_AGENTS:
        raise CommandError(
            f"--agents must be {MIN_AGENTS} or more: three replicas cannot tolerate a "
            "Byzantine one",
            exit_code=2,
        )
    objection = swarm_size_error(args.agents or 0, MAX_SIMULATED_AGENTS)
    if objection:
        raise CommandError(f"--agents: {objection}", exit_code=2)
    seeds = args.seeds or SEEDS
    if args.trace or args.only is not None:
        if len(seeds) != 1:
            raise CommandError("--trace and --only need a single seed: --seeds N..N+1", exit_code=2)
        return _simulate_one_seed(seeds[0], args)
    return _simulate_seeds(seeds, args)


# --- one seed ------------------------------------------------------------------------------------


def _simulate_one_seed(seed: int, args: argparse.Namespace) -> int:
    n = size_of(seed, args.agents)
    tracer = Tracer(keep=True)
    played = play(seed, n, args.only, tracer)
    if args.trace:
        if args.trace.exists():
            raise CommandError(f"{args.trace} already exists; choose a new file", exit_code=2)
        trace = MessageTrace(args.trace)
        trace.add(tracer.events or [])
        trace.close()
        print(f"{len(tracer.events or [])} messages in {args.trace}")
    _print_scenario(FaultSimulation(n, (n - 1) // 3, seed).scenario, args.only)
    print(f"trace {played.digest}")
    print(f"covered: {', '.join(played.marks) or 'nothing'}")
    print(f"VIOLATION: {played.violation}" if played.violation else "no violation")
    return int(bool(played.violation))


def _print_scenario(scenario: Scenario, only: frozenset[int] | None) -> None:
    print(f"seed {scenario.seed}, n = {scenario.n}, f = {scenario.f}, faults and submissions:")
    for index, item in enumerate(scenario.items):
        if only is None or index in only:
            print(f"  {index:3} {item.in_words()}")


# --- many seeds ----------------------------------------------------------------------------------


def _simulate_seeds(seeds: range, args: argparse.Namespace) -> int:
    started = time.monotonic()
    coverage, failures, slowest = SimulationCoverage(), [], 0
    for played in _play_all(seeds, args.agents, args.minutes):
        coverage.add(played.marks)
        slowest = max(slowest, played.calm_ticks)
        if played.violation:
            failures.append(played)
            _print_failure(played)
        _progress(coverage.seeds, len(failures), started, len(seeds) if not args.minutes else 0)
        if len(failures) >= MAX_FAILURES:
            break
    seconds = time.monotonic() - started
    print(
        f"{coverage.seeds} seeds, {len(failures)} violations, in {seconds:.1f} s "
        f"({coverage.seeds / seconds:.1f} seeds/s on {os.cpu_count()} cores)"
    )
    print(f"slowest recovery after the faults: {slowest} ticks of {RECOVERY_TICKS} allowed")
    print("share of seeds with each event")
    print("\n".join(coverage.lines()))
    for played in failures[:1]:
        _shrink(played)
    return int(bool(failures) or bool(coverage.below()))


def _play_all(seeds: range, agents: int | None, minutes: float | None) -> Iterator[SeedResult]:
    """Simulate the seeds in parallel and yield each result as it arrives."""
    for chunk in parallel_map(partial(_play_chunk, agents), _chunks(seeds, minutes)):
        yield from chunk


def _chunks(seeds: range, minutes: float | None) -> Iterator[tuple[int, ...]]:
    """Yield the simulation seeds in batches, one batch per worker task.

    If ``minutes`` is given, keep counting up from the first seed until that time has passed.
    """
    ends = time.monotonic() + 60 * minutes if minutes else math.inf
    left = count(seeds.start) if minutes else iter(seeds)
    while chunk := tuple(islice(left, CHUNK)):
        yield chunk
        if time.monotonic() >= ends:
            return


def _play_chunk(agents: int | None, seeds: tuple[int, ...]) -> list[SeedResult]:
    return [play(seed, size_of(seed, agents)) for seed in seeds]


def _progress(done: int, failed: int, started: float, total: int) -> None:
    if not sys.stderr.isatty() or done % CHUNK:
        return
    rate = done / (time.monotonic() - started)
    of = f" of {total}" if total else ""
    print(f"\r{done}{of} seeds, {failed} violations, {rate:.1f}/s ", end="", file=sys.stderr)


# --- a failing seed ------------------------------------------------------------------------------


def _command(played: SeedResult, only: frozenset[int] | None = None) -> str:
    chosen = ",".join(map(str, sorted(only))) or "none" if only is not None else ""
    rest = f" --only {chosen}" if chosen else ""
    seeds = f"{played.seed}..{played.seed + 1}"
    return (
        f"{COMMAND} lab simulate --seeds {seeds} --agents {played.n}{rest} --trace "
        f"{played.seed}.trace"
    )


def _print_failure(played: SeedResult) -> None:
    print(f"seed {played.seed}, n = {played.n}: {played.violation}")
    print(f"  repeat: {_command(played)}", flush=True)


def _shrink(played: SeedResult) -> None:
    scenario = FaultSimulation(played.n, (played.n - 1) // 3, played.seed).scenario
    kind = played.violation.partition(":")[0]

    def fails(kept: frozenset[int]) -> bool:
        return play(played.seed, played.n, kept).violation.startswith(kind)

    print(f"shrinking seed {played.seed} from {len(scenario.items)} faults and submissions")
    kept = shrink(len(scenario.items), fails)
    again = play(played.seed, played.n, kept)
    print(f"with {len(kept)} of them: {again.violation}")
    _print_scenario(scenario, kept)
    print(f"  repeat: {_command(played, kept)}")
