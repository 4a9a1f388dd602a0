"""``lab drill``: inject real faults into the demo fleet and measure the response, headless."""

import argparse
import asyncio
import sys
from pathlib import Path

from chaos.cli.agent_faults import AGENT_FAULTS, byzantine_agent_of, swarm_size_for
from chaos.cli.experiment_selection import print_experiments, supported_experiments
from chaos.cli.hidden_arguments import add_descriptor_option, hide_arguments
from chaos.drill import environment
from chaos.drill.agent_kill import KILL_SHARE, KILL_SHARE_SWARM_SIZE
from chaos.drill.environment import EnvironmentFailure
from chaos.drill.experiments import (
    ExperimentPlan,
    UnknownExperiment,
    plan_experiment,
)
from chaos.drill.kill_matrix import cells_for, run_cells
from chaos.drill.kill_phases import KillPhase
from chaos.drill.measurement import DrillReport, RunRecord
from chaos.drill.report import run_line, summary_table
from chaos.drill.run import (
    RECOVERY_CAP_S,
    Drill,
    DrillFailed,
    Responder,
)
from chaos.drill.save_recording import save_drill_recording
from engine.cli import CommandError
from engine.cli.common.component import swarm_size
from engine.cli.common.extras import ensure
from engine.cli.doctor.command import DEMO_PACKAGES
from engine.consensus.cluster.policy import DRILL_RULES
from engine.core.codec import Malformed
from engine.core.process.instance_lock import acquire_instance_lock
from lab.harness.results import machine, write_json
from lab.harness.runner import interruptible

RESPONDERS = ("swarm", "rulebook", "runbook", "restart", "off")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "experiments",
        nargs="*",
        metavar="EXPERIMENT",
        help="run these fault-injection experiments: names from --list, or your own YAML files",
    )
    parser.add_argument(
        "--all", action="store_true", help="run every built-in fault-injection experiment once"
    )
    parser.add_argument(
        "--list",
        action="store_true",
        help="list the built-in fault-injection experiments, one per line",
    )
    parser.add_argument(
        "--kill-matrix",
        action="store_true",
        help="test crash safety: kill each Incident Commander process at each step of handling "
        "an incident, and check that nothing unsafe happens",
    )
    parser.add_argument(
        "--poison",
        action="store_true",
        help="test whether 200 malicious texts in logs, changes and runbooks can mislead the "
        "agents; takes a minute and starts no services",
    )
    parser.add_argument(
        "--llm",
        type=Path,
        metavar="FILE",
        help="also send the malicious texts of --poison to the LLM that the [llm] section of "
        "FILE configures",
    )
    parser.add_argument(
        "--sample",
        action="store_true",
        help="shorten the --kill-matrix crash tests to a random sample that covers each "
        "process and each step of an incident once",
    )
    parser.add_argument(
        "--victim",
        metavar="NAME",
        help="kill only this process in the --kill-matrix crash tests, once at each step of an "
        "incident",
    )
    parser.add_argument(
        "--policy",
        action="append",
        choices=RESPONDERS,
        help="choose the repair strategy: the swarm of agents, a rulebook of if-then rules, "
        "a scripted runbook, plain restarts or none; can be repeated (default: swarm; "
        "with --report, all except rulebook)",
    )
    parser.add_argument(
        "--agent-fault",
        dest="against_swarm",
        choices=AGENT_FAULTS,
        metavar="KIND",
        help=f"also inject this fault into the agents: {', '.join(AGENT_FAULTS)} (default: none)",
    )
    parser.add_argument(
        "--agents",
        type=swarm_size,
        metavar="N",
        help=f"run N agents, a multiple of 5 (default: 5, or {KILL_SHARE_SWARM_SIZE} if you "
        f"inject the agent fault {KILL_SHARE})",
    )
    parser.add_argument(
        "--seed",
        type=int,
        default=1,
        help="seed the drill's random choices with this number, to make them repeatable "
        "(default: 1)",
    )
    parser.add_argument(
        "--repeat",
        type=int,
        default=1,
        help="run each drill this many times, each time with different random choices (default: 1)",
    )
    parser.add_argument(
        "--cap",
        type=float,
        default=RECOVERY_CAP_S,
        help="fail a drill if the services have not recovered after this many seconds; for a "
        "fault that builds up slowly, the time starts when users are first affected "
        f"(default: {RECOVERY_CAP_S:.0f})",
    )
    parser.add_argument(
        "--report",
        type=Path,
        metavar="DIR",
        help="write an HTML and a Markdown report to this directory that compares the repair "
        "strategies; an interrupted comparison resumes",
    )
    parser.add_argument(
        "--parallel",
        type=int,
        default=1,
        metavar="N",
        help="run N drills in parallel, each on up to one CPU core; needs --report (default: 1)",
    )
    parser.add_argument(
        "--json", type=Path, metavar="FILE", help="write all results to FILE as JSON"
    )
    parser.add_argument(
        "--record",
        type=Path,
        metavar="DIR",
        help="save the metrics, logs and traces of each drill in this directory, so that the "
        "command 'lab evaluate' can replay them",
    )
    add_descriptor_option(parser)


def run(args: argparse.Namespace) -> int:
    """Run the requested drills. Return 0 only if every run passed."""
    try:
        if args.list:
            return print_experiments()
        if args.poison:
            from lab.cli.poison import run_poison

            return run_poison(args.seed, args.llm)
        return _run(args)
    except (UnknownExperiment, EnvironmentFailure, Malformed) as error:
        raise CommandError(str(error)) from None


def _run(args: argparse.Namespace) -> int:
    for name in ("json", "record", "report"):
        if getattr(args, name) is not None:
            setattr(args, name, str(getattr(args, name).resolve()))
    args = hide_arguments(args)
    names = supported_experiments(args.experiments, every=args.all)
    if args.report is not None and args.kill_matrix:
        raise CommandError(
            "--report cannot be combined with --kill-matrix; use --json instead", exit_code=2
        )
    if not names and not args.kill_matrix:
        raise CommandError(
            "name an experiment, or use --all, --list, --poison or --kill-matrix", exit_code=2
        )
    ensure(("shop",), DEMO_PACKAGES, install=True)
    if args.kill_matrix:
        return asyncio.run(interruptible(_kill_matrix(args)))
    plans = [plan_experiment(name, args.seed + i) for i in range(args.repeat) for name in names]
    work = _run_all(args, plans) if args.report is None else _compare(args, plans)
    return asyncio.run(interruptible(work))


async def _run_all(args: argparse.Namespace, plans: list[ExperimentPlan]) -> int:
    from engine.core.quantities import format_time_span
    from lab.comparison.schedule import PlannedRun, expected_s

    print(
        f"automation: {DRILL_RULES.in_words()} (a drill runs fixes of every risk level "
        "automatically)"
    )
    records: list[RunRecord] = []
    policies: list[Responder] = args.policy or ["swarm"]
    tasks = [PlannedRun(plan, policy) for policy in policies for plan in plans]
    if len(tasks) > 1:
        takes = format_time_span(round(1_000 * expected_s(tasks, args.cap, {})))
        print(
            f"{len(tasks)} runs, about {takes}; Ctrl-C stops them and removes the injected fault",
            flush=True,
        )
    for task in tasks:
        record = await _run_one(args, task.plan, task.policy)
        records.append(record)
        print(run_line(record), flush=True)
        if args.json is not None:
            write_report(records, Path(args.json))
    print()
    print(summary_table(records, args.cap))
    failed = [record for record in records if record.failure]
    if failed:
        print(f"{len(failed)} of {len(records)} runs did not pass", file=sys.stderr)
    return 1 if failed else 0


async def _compare(args: argparse.Namespace, plans: list[ExperimentPlan]) -> int:
    """Run every experiment with every repair strategy and write a comparison report.

    Return 0 if all runs passed.
    """
    from lab.comparison.page import write_pages
    from lab.comparison.run_store import ComparisonRunStore, ComparisonSettings
    from lab.comparison.schedule import POLICIES, tasks_of
    from lab.comparison.series import ComparisonRunner

    if not plans or not 0 < args.cap < float("inf"):
        raise CommandError("--repeat and --cap must be greater than 0", exit_code=2)
    if args.parallel < 1:
        raise CommandError("--parallel must be 1 or more", exit_code=2)
    size = swarm_size_for(args.agents, args.against_swarm)
    setting = ComparisonSettings(args.cap, size, args.against_swarm)
    kept = ComparisonRunStore(Path(args.report), setting)
    await acquire_instance_lock(kept.directory, "comparison")
    tasks = tasks_of(plans, args.policy or POLICIES)
    run_keys = [task.cell for task in tasks]
    series = ComparisonRunner(
        kept,
        tasks,
        args.cap,
        lambda task: _run_one(args, task.plan, task.policy),
        lambda line: print(line, flush=True),
        args.parallel,
    )

    def save_report() -> Path:
        return write_pages(kept, run_keys, setting, machine())

    try:
        await series.run(save_report)
    except asyncio.CancelledError:
        left = len(series.left)
        print(
            "\n"
            f"interrupted with {left} runs left; run the same command to continue. Report so "
            f"far: {save_report()}"
        )
        raise
    page = save_report()
    records = [run.record for cell in run_keys if (run := kept.get(cell)) is not None]
    if args.json is not None:
        write_report(records, Path(args.json))
    print(f"\ncomparison report: {page}")
    return 1 if series.left or any(record.failure for record in records) else 0


async def _run_one(args: argparse.Namespace, plan: ExperimentPlan, policy: Responder) -> RunRecord:
    """Run one drill in a fresh environment, so that no state from the previous run remains."""
    paths = environment.prepare_data_dir(environment.manifest_path("shop"), DRILL_RULES)
    harm = (args.against_swarm or plan.against_swarm) if policy == "swarm" else None
    size = swarm_size_for(args.agents, harm)
    byzantine_agent = byzantine_agent_of(harm, size)
    async with environment.running_environment(
        paths, with_swarm=policy == "swarm", byzantine_agent=byzantine_agent, size=size
    ) as running:
        drill = Drill(running, plan, policy, harm, args.cap)
        try:
            record = await drill.run()
            if args.record is not None and policy == "swarm":
                print(
                    f"recorded {save_drill_recording(plan, drill.injected_s, paths, args.record)}"
                )
            return record
        except DrillFailed as error:
            return drill.not_carried_out(str(error))
        finally:
            await drill.close()


async def _kill_matrix(args: argparse.Namespace) -> int:
    cells = cells_for(args.seed, sampled=args.sample)
    if args.victim is not None:
        cells = [cell for cell in cells if cell.victim == args.victim]
        if not cells:
            raise CommandError(f"the kill matrix has no process {args.victim!r}", exit_code=2)
    moments = ", ".join(f"{moment.value} {moment.name.lower()}" for moment in KillPhase)
    print(f"kill matrix: {len(cells)} cells, seed {args.seed}; steps: {moments}", flush=True)
    records = await run_cells(cells, lambda line: print(line, flush=True))
    if args.json is not None:
        report = {"machine": machine(), "seed": args.seed, "cells": records}
        write_json(Path(args.json), report)
    failed = [record for record in records if record.failure]
    missed = sum(not record.killed for record in records)
    gone = [record.fault_gone_s for record in records if record.fault_gone_s is not None]
    slowest = f"; the runner's fault was removed after at most {max(gone):.2f} s" if gone else ""
    print(
        f"{len(records) - len(failed)} of {len(records)} cells passed, in {missed} the "
        f"process was already down{slowest}"
    )
    return 1 if failed else 0


def write_report(records: list[RunRecord], path: Path) -> None:
    """Write all runs so far to ``path`` atomically, so that an interrupted series loses nothing."""
    write_json(path, DrillReport(machine(), tuple(records)))
