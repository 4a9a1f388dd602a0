"""``lab bench``: run a benchmark and compare its results with their targets."""

import argparse
import asyncio
import os
import signal
from collections.abc import Callable
from functools import partial
from pathlib import Path

from chaos.drill.environment import EnvironmentFailure
from engine.cli import CommandError
from engine.cli.common.extras import ensure
from engine.cli.doctor.command import DEMO_PACKAGES
from engine.core.codec import Malformed
from engine.observe.fleet.manifest import MAX_SERVICES
from lab.bench import consensus, stream, under_attack
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure, table
from lab.bench.idle_cost import IdleCostSample, figures, sample
from lab.harness.results import (
    machine,
    write_json,
)
from lab.harness.runner import interruptible

MAX_COUNT = 15_000
"""Each UI client needs a file descriptor, and many systems allow 20,000 per process."""
STARTS = 3
MIN_SERVICES = 2
"""At least two services are needed for a call between them."""
SUBJECTS = (
    "loop",
    "consensus",
    "stream",
    "detectors",
    "backtest",
    "fleet",
    "access-logs",
    "year",
    "runbook-search",
    "plan-assessment",
    "five",
    "poison",
    "routing",
    "window",
    "deploy",
)
PEERS = "peers"
"""The comparison with Netdata and Monit. ``--list`` leaves it out, because it needs both programs."""
MAP = "map"
"""The time to map a host. ``--list`` leaves it out, because it needs nginx."""
NODES = "nodes"
"""The cost of 5 and 50 nodes. ``--list`` leaves it out, because it needs nginx and namespaces."""
WIRE = "wire"
"""The cost of counting requests on the wire. ``--list`` leaves it out, because it needs root and wrk."""
ABLATION = "ablation"
"""The ablation study. It has no target, takes long, and is for developers who change the rules."""
DURATIONS = {
    "loop": "two minutes",
    "peers": "six minutes",
    "consensus": "three minutes",
    "stream": "five minutes",
    "detectors": "one minute",
    "backtest": "half a minute",
    "fleet": "three minutes",
    "access-logs": "one minute",
    "map": "ten seconds",
    "nodes": "five minutes",
    "wire": "three minutes",
    "year": "one minute",
    "runbook-search": "one minute",
    "plan-assessment": "two minutes",
    "five": "three minutes",
    "poison": "half a minute",
    "routing": "one minute",
    "window": "three minutes",
    "deploy": "three minutes",
}
"""Approximate duration of each benchmark on two cores."""
METHOD_NOTES = {
    "loop": "CPU time and memory of every process, as reported by the kernel.",
    "peers": "All processes of each tool, side by side in the same run.",
    "consensus": (
        "CPU time; interleaved rounds, medians. In process: no disk, no network. Over NATS: "
        "five replicas in one process, every vote log synced with fdatasync."
    ),
    "stream": "CPU time of the server; medians of interleaved rounds.",
    "detectors": "CPU time on one core; medians of the rounds.",
    "backtest": (
        "CPU time for eight hours of telemetry, extrapolated to a month on two cores; no "
        "server is queried."
    ),
    "fleet": "Resource use of all swarm processes as reported by the kernel, per second of telemetry.",
    "access-logs": "CPU time on one core for synthetic logs; medians of the rounds.",
    "map": "CPU time of a first map, with one process for each site; interleaved rounds, medians.",
    "nodes": "CPU time and memory of the processes on the engine's host, as reported by the kernel.",
    "wire": "CPU time of the collector and its parser; interleaved runs of wrk; medians.",
    "year": "Wall-clock time; startups with and without a snapshot alternate; medians.",
    "runbook-search": "CPU time on one core; synthetic texts with the word frequencies of a natural language.",
    "plan-assessment": (
        "In virtual time: seeded plans that are plausible but wrong, the right plans, and "
        "plans from other sources."
    ),
    "five": "In virtual time: every strategy gets the same seeded faults and the same actions.",
    "poison": (
        "In virtual time: 200 seeded texts with a false cause and a harmful command, in "
        "every input that outsiders can write."
    ),
    "routing": (
        "An estimate: a script calls six tools on each bundled incident, three bytes count as "
        "one token, and the list prices apply without a prompt cache."
    ),
    "window": "CPU time of the main thread, against the frame budget at 60 Hz. No GPU was measured.",
    "deploy": "Wall-clock time, each on a fresh emulator.",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "subject",
        nargs="?",
        choices=(*SUBJECTS, PEERS, MAP, NODES, WIRE, ABLATION),
        help="run the benchmark with this name; --list shows the names",
    )
    parser.add_argument("--list", action="store_true", help="list the benchmarks, one per line")
    parser.add_argument(
        "--repeat",
        type=_count,
        help=f"repeat each measurement this many times (default: {STARTS}, or {stream.ROUNDS} "
        "for the stream benchmark)",
    )
    parser.add_argument(
        "--idle",
        type=float,
        default=30.0,
        help="measure the CPU and memory use of the idle agents for this many seconds "
        "(default: 30)",
    )
    parser.add_argument(
        "--peers",
        type=Path,
        default=Path("/"),
        metavar="DIR",
        help="look in this directory for the extracted Debian packages of Netdata and Monit, "
        "the monitoring tools that the peers benchmark compares with (default: /)",
    )
    parser.add_argument(
        "--with-fleet",
        dest="fleet",
        choices=("apps", "compose"),
        help="run the peers benchmark on this reference fleet, healthy and during an outage; it "
        "needs root (default: use idle HTTP services)",
    )
    parser.add_argument(
        "--clients",
        type=_count,
        default=1000,
        help="connect this many UI clients in the stream benchmark (default: 1000)",
    )
    parser.add_argument(
        "--services",
        type=_services,
        help="make the fleet benchmark measure only the CPU and memory needed to monitor this "
        f"many services, at most {MAX_SERVICES}",
    )
    parser.add_argument(
        "--task",
        type=Path,
        metavar="DIR",
        help="read the test data of the runbook-search benchmark from this path: a directory "
        "with clones of public runbook and alert repositories, or Ceph's alerts file",
    )
    parser.add_argument(
        "--json",
        type=Path,
        metavar="FILE",
        help="also write the results to FILE as JSON; an interrupted ablation benchmark "
        "resumes from this file (default for ablation: worth.jsonl)",
    )
    ablation_group = parser.add_argument_group(
        "ablation (turns off each detection and diagnosis rule to see which results get worse)"
    )
    ablation_group.add_argument(
        "--recordings",
        type=Path,
        metavar="DIR",
        help="add the recorded incidents in this directory to the test cases of the ablation "
        "benchmark",
    )
    ablation_group.add_argument(
        "--only",
        metavar="NAME",
        help="make the ablation benchmark turn off only the detection and diagnosis heuristics "
        "whose name contains NAME (default: all heuristics)",
    )
    ablation_group.add_argument(
        "--fine",
        action="store_true",
        help="run the ablation benchmark in more detail, testing single conditions as well "
        "as whole rules; takes about four times as long",
    )
    ablation_group.add_argument(
        "--quick",
        action="store_true",
        help="shorten the ablation benchmark: stop testing a rule as soon as one test case "
        "needs it",
    )


def _count(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) <= MAX_COUNT:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {MAX_COUNT}")
    return int(text)


def _services(text: str) -> int:
    if not text.isdecimal() or not MIN_SERVICES <= int(text) <= MAX_SERVICES:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a number from {MIN_SERVICES} to {MAX_SERVICES}"
        )
    return int(text)


def run(args: argparse.Namespace) -> int:
    """Run the benchmark. Return 0 if all targets are met and 1 otherwise."""
    if args.list:
        print("\n".join(SUBJECTS))
        return 0
    if args.subject is None:
        names = (*SUBJECTS, PEERS)
        raise CommandError(f"choose a benchmark: {', '.join(names)}", exit_code=2)
    if args.json is not None and not args.json.parent.is_dir():
        raise CommandError(f"{args.json}: the directory does not exist", exit_code=2)
    if args.subject == ABLATION:
        from lab.cli import ablation

        return ablation.run(args)
    sitting = BenchSession(lambda line: print(line, flush=True))
    sitting(
        f"This takes {DURATIONS[args.subject]} on an idle machine, and at most ten "
        "minutes. Ctrl-C stops it and prints the results so far."
    )
    sitting(f"Load average {os.getloadavg()[0]:.1f} at the start. {METHOD_NOTES[args.subject]}\n")
    broken = ""
    try:
        with sitting.alive():
            sitting.parts(*_parts(args, sitting))
    except (EnvironmentFailure, CommandError, Malformed, ValueError) as error:
        broken = str(error)
    return _report_results(args, sitting, broken)


def _runbook_search_quality(task: Path, on_progress: Callable[[str], None]) -> list[Figure]:
    """Measure how often a search finds the right runbook."""
    from lab.bench import runbook_questions, runbook_recall

    return (
        runbook_questions.bench(task, on_progress) if task.is_file() else runbook_recall.bench(task)
    )


def _parts(args: argparse.Namespace, sitting: BenchSession) -> list[Callable[[], list[Figure]]]:
    """Return the functions that make up the selected benchmark, importing only what they need."""
    match args.subject:
        case "loop" | "peers" as subject:
            return [partial({"loop": _loop, "peers": _peers}[subject], args, sitting)]
        case "consensus":
            return [
                lambda: consensus.measure(on_progress=sitting),
                lambda: under_attack.bench(sitting),
            ]
        case "stream":
            return [lambda: stream.bench(args.repeat or stream.ROUNDS, args.clients, sitting)]
        case "detectors" | "backtest" as subject:
            from lab.bench import backtest, detectors

            bench = {"detectors": detectors.bench, "backtest": backtest.bench}[subject]
            return [lambda: bench(args.repeat or STARTS, sitting)]
        case "fleet":
            return _fleets(args.services, sitting)
        case "access-logs" | "wire" | "year" as subject:
            from lab.bench import access_logs, wire, year

            benches = {"access-logs": access_logs.bench, "wire": wire.bench, "year": year.bench}
            return [lambda: benches[subject](args.repeat or STARTS, sitting)]
        case "map" | "nodes" as subject:
            from lab.bench import node_cost, site_map

            scaling = {
                "map": lambda: site_map.bench(args.repeat or 3 * STARTS),
                "nodes": lambda: node_cost.bench(args.idle),
            }
            return [scaling[subject]]
        case "runbook-search":
            from lab.bench import runbook_search

            found = (
                [lambda: _runbook_search_quality(args.task, sitting)]
                if args.task is not None
                else []
            )
            return [*found, lambda: runbook_search.bench(args.repeat or STARTS, sitting)]
        case "plan-assessment" | "five" as subject:
            from lab.bench import (
                external_plan_assessment,
                guarded_plan_assessment,
                plan_assessment,
                responder_comparison,
            )

            parts = {
                "plan-assessment": (
                    plan_assessment.bench,
                    external_plan_assessment.bench,
                    guarded_plan_assessment.bench,
                ),
                "five": (responder_comparison.bench,),
            }
            return [partial(it, sitting) for it in parts[subject]]
        case "poison" | "routing" as subject:
            from lab.bench import poison, routing_cost

            return [partial(poison.bench, sitting) if subject == "poison" else routing_cost.bench]
        case "deploy":
            # main.py injects this function, because ``chaos`` and ``infra`` must not import each
            # other.
            return [lambda: args.measure_deploy(sitting)]
        case _:
            return [lambda: _window(sitting)]


def _window(sitting: BenchSession) -> list[Figure]:
    try:
        from lab.bench import window
    except ModuleNotFoundError as error:
        raise CommandError(
            f"{error.name} is not installed. Run make window, then try again."
        ) from None
    return window.bench(sitting)


def _fleets(services: int | None, sitting: BenchSession) -> list[Callable[[], list[Figure]]]:
    from lab.bench import busy_fleet, console_cost, many_fleets

    if services is not None:
        return [lambda: busy_fleet.bench(sitting, services)]
    return [
        lambda: busy_fleet.bench(sitting),
        lambda: many_fleets.bench(sitting),
        lambda: console_cost.bench(sitting),
    ]


def _peers(args: argparse.Namespace, sitting: BenchSession) -> list[Figure]:
    from lab.bench import fleet_cost, peer_cost

    if args.fleet:
        found = fleet_cost.bench(args.fleet, args.peers, args.idle, sitting)
    else:
        found = peer_cost.bench(args.peers, args.idle)
    sitting(f"Load average {os.getloadavg()[0]:.1f} at the end.")
    return found


def _loop(args: argparse.Namespace, sitting: BenchSession) -> list[Figure]:
    ensure(("shop",), DEMO_PACKAGES, install=True)
    repeat = args.repeat or STARTS

    def one_start(number: int) -> IdleCostSample:
        taken: list[IdleCostSample] = []

        async def measured() -> int:
            taken.append(await sample(args.idle))
            return 0

        if asyncio.run(interruptible(measured())):
            raise KeyboardInterrupt  # All child processes have already stopped.
        shares = ", ".join(f"{name} {share}" for name, share in taken[0].cpu_by_process.items())
        sitting(f"[{number + 1}/{repeat}] start {taken[0].start_s} s; CPU % {shares}")
        return taken[0]

    return figures(sitting.rounds(repeat, one_start), sitting)


def _report_results(args: argparse.Namespace, sitting: BenchSession, broken: str) -> int:
    """Print and save the results so far, even after a failure, and return the exit code."""
    found = sitting.found
    if found:
        print(f"\n{table(found)}")
    if found and args.json is not None:
        write_json(args.json, {"machine": machine(), "figures": found})
    if broken:
        raise CommandError(broken)
    if sitting.interrupted:
        print("\nInterrupted: the remaining results were not measured.", flush=True)
        return 128 + signal.SIGINT
    if sitting.left_out:
        raise CommandError(f"this machine is too slow: {sitting.left_out} parts were not measured")
    return 0 if all(row.holds for row in found) else 1
