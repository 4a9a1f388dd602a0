"""``lab soak``: run a soak test on your own fleet and tabulate the swarm's responses."""

import argparse
import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from engine.cli import CommandError
from engine.cli.common.component import add_optional_data_dir, find_instance
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from lab.harness.results import machine, write_json
from lab.harness.table import format_table

if TYPE_CHECKING:
    from engine.config.loader import EngineSettings
    from engine.observe.fleet.manifest import Manifest
    from lab.soak.observed_instance import ObservedInstance
    from lab.soak.progress import SoakProgressFile, SoakScenarioResult
    from lab.soak.scenarios import BuiltinSoakScenario, CustomSoakScenario, SoakTestConfig


READY_TIMEOUT_S = 60.0
"""Time to wait for a newly started swarm to become ready."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "file",
        type=Path,
        metavar="FILE",
        help="read the soak test's scenarios from this TOML file (see docs/how-to/drills.md)",
    )
    parser.add_argument(
        "--only",
        nargs="+",
        action="extend",
        default=[],
        metavar="SCENARIO",
        help="run only these scenarios of the soak test, even if they have already run "
        "(default: all)",
    )
    parser.add_argument(
        "--list", action="store_true", help="list the soak test's scenarios, one per line, and exit"
    )
    parser.add_argument(
        "--cost",
        action="store_true",
        help="instead of running the soak test, measure the overhead of monitoring by pausing "
        "the agents at intervals",
    )
    parser.add_argument("--yes", action="store_true", help="start without asking for confirmation")
    parser.add_argument(
        "--restart",
        action="store_true",
        help="start from the beginning (default: resume an interrupted soak test)",
    )
    parser.add_argument(
        "--json", type=Path, metavar="FILE", help="write all results to FILE as JSON"
    )
    add_optional_data_dir(parser)


def run(args: argparse.Namespace) -> int:
    """Run the soak test. Return 0 only if the swarm handled every scenario correctly.

    Raises:
        CommandError: The file is invalid, or no instance monitors the fleet.
    """
    from engine.config.loader import settings_of
    from lab.harness.runner import interruptible
    from lab.soak.observed_instance import ObservedInstance
    from lab.soak.progress import SoakProgressFile, progress_file_path

    paths = find_instance(args.data_dir)
    try:
        settings = settings_of(paths)
        if settings is None:
            raise CommandError(
                f"{paths.root} does not monitor a fleet of your own. Select an instance that "
                "does with --data-dir DIR"
            )
        watched = ObservedInstance(paths)
        watched.poll()
        day, scenarios = _load_scenarios(args, watched.fleet, settings)
        if args.list:
            _list(scenarios)
            return 0
        if args.cost:
            return asyncio.run(interruptible(_measure(args, watched, settings)))
        kept = SoakProgressFile(progress_file_path(args.file, paths.root))
        return asyncio.run(interruptible(_play(args, watched, settings, day, scenarios, kept)))
    except Malformed as error:
        raise CommandError(str(error)) from None


def _load_scenarios(
    args: argparse.Namespace, fleet: Manifest, settings: EngineSettings
) -> tuple[SoakTestConfig, list[CustomSoakScenario | BuiltinSoakScenario]]:
    """Load the soak test file and return it with the scenarios that ``--only`` selects."""
    from engine.core.io.toml_files import toml_text
    from lab.soak.scenarios import read_soak_config, soak_scenarios

    try:
        day = read_soak_config(toml_text(args.file))
        scenarios = soak_scenarios(day, fleet, settings)
    except OSError as error:
        raise CommandError(f"{args.file}: {error.strerror}", exit_code=2) from None
    except Malformed as error:
        raise CommandError(
            f"{args.file}: {str(error).removeprefix(f'{args.file}: ')}", exit_code=2
        ) from None
    names = [it.name for it in scenarios]
    unknown = [it for it in args.only if it not in names]
    if unknown:
        known = ", ".join(names)
        raise CommandError(
            f"--only: unknown scenario {unknown[0]!r}; choose from {known}", exit_code=2
        )
    return day, [it for it in scenarios if not args.only or it.name in args.only]


async def _measure(
    args: argparse.Namespace, watched: ObservedInstance, settings: EngineSettings
) -> int:
    """Measure and print the overhead that monitoring causes in the services.

    Raises:
        CommandError: The swarm is not ready, or the user declined.
    """
    from engine.remediation.resources.bindings import on_this_machine
    from lab.soak.monitoring_overhead import MINUTES, measure

    _print_line(
        f"for {MINUTES} min, the swarm of {watched.paths.root} will be paused every other 30 s"
    )
    _confirm(args)
    following = asyncio.create_task(watched.screen.run())
    try:
        await _until_ready(watched)
    finally:
        following.cancel()
    strain = await measure(watched.paths, on_this_machine(settings.resources))
    _print_line(strain.in_words)
    _write(args.json, {"strain": strain})
    return 0


def _list(scenarios: Sequence[CustomSoakScenario | BuiltinSoakScenario]) -> None:
    rows = []
    for scenario in scenarios:
        kind = "quiet" if scenario.quiet else "work" if scenario.planned else "fault"
        ends = (
            f" ({', '.join(scenario.remedies)} on {' or '.join(scenario.blamed)})"
            if scenario.blame
            else ""
        )
        rows.append((scenario.name, kind, f"{scenario.about}{ends}"))
    print(*format_table(rows), sep="\n")


async def _play(
    args: argparse.Namespace,
    watched: ObservedInstance,
    settings: EngineSettings,
    day: SoakTestConfig,
    scenarios: list[CustomSoakScenario | BuiltinSoakScenario],
    kept: SoakProgressFile,
) -> int:
    from lab.soak.runner import SoakRunner
    from lab.soak.table import describe_outcome

    if args.restart:
        kept.forget()
    results = {} if args.only else {it.name: kept.known(it) for it in scenarios}
    played = {name: it for name, it in results.items() if it is not None}
    left = [it for it in scenarios if it.name not in played]
    _announce_and_confirm(args, watched.paths, day, left, len(played))
    following = asyncio.create_task(watched.screen.run())
    player = SoakRunner(day, args.file.resolve().parent, watched, settings, kept, _print_line)
    try:
        await player.undo_active_fault()
        await _until_ready(watched)
        for scenario in left:
            _print_line(f"▸ {scenario.name}: {scenario.about}".removesuffix(": "))
            played[scenario.name] = await player.play(scenario)
            if not args.only:
                kept.add(scenario, played[scenario.name])
            _print_line(f"  {describe_outcome(played[scenario.name].judged)}")
    finally:
        following.cancel()
        in_order = [played[it.name] for it in scenarios if it.name in played]
        _report_results(args.json, in_order)
        if len(in_order) < len(scenarios):
            goes_on = "" if args.only else "; run the same command to continue"
            _print_line(f"{len(scenarios) - len(in_order)} not run{goes_on}")
    if not args.only:
        kept.forget()
    return 0 if all(it.judged.right for it in in_order) else 1


def _print_line(line: str) -> None:
    print(line, flush=True)


def _announce_and_confirm(
    args: argparse.Namespace,
    paths: DataPaths,
    day: SoakTestConfig,
    left: Sequence[CustomSoakScenario | BuiltinSoakScenario],
    played: int,
) -> None:
    """Describe the scenarios and the affected fleet, and ask the user to confirm.

    Raises:
        CommandError: The user declined.
    """
    from engine.core.quantities import pluralize

    faults = [it for it in left if not (it.quiet or it.planned)]
    minutes = (sum(it.lasts_s for it in faults) + 2 * day.after_s * len(left)) / 60
    so_far = f" ({played} already ran before the interruption)" if played else ""
    _print_line(
        f"{pluralize(len(left), 'scenario')}{so_far}, about {max(1, round(minutes))} min. "
        f"This injects {pluralize(len(faults), 'real fault')} into the fleet of "
        f"{paths.root}. Ctrl-C undoes the current scenario and stops."
    )
    _confirm(args)


def _confirm(args: argparse.Namespace) -> None:
    from engine.cli.common.prompts import TerminalPrompter

    if not args.yes and not TerminalPrompter(take_defaults=False).agreed(
        "Start the soak test?", default=True
    ):
        raise CommandError("nothing was done")


async def _until_ready(watched: ObservedInstance) -> None:
    """Wait until the swarm is ready and has no open incident.

    Raises:
        CommandError: The wait timed out.
    """
    if not await watched.until(lambda: watched.is_ready and not watched.open, READY_TIMEOUT_S):
        names = ", ".join(it.key for it in watched.open)
        why = f"{names} is open: fix or resolve it first" if names else "the swarm is not ready"
        raise CommandError(f"{why}; see {COMMAND} console --data-dir {watched.paths.root}")


def _report_results(file: Path | None, results: Sequence[SoakScenarioResult]) -> None:
    """Print the results table, and write the ``--json`` file if requested."""
    from lab.soak.table import MonitoringCost, summary_lines, table_lines

    if not results:
        return
    judged, cost = [it.judged for it in results], sum((it.cost for it in results), MonitoringCost())
    print("", *table_lines(judged), "", *summary_lines(judged, cost), sep="\n", flush=True)
    _write(file, {"scenes": judged, "cost": cost})


def _write(file: Path | None, results: dict[str, object]) -> None:
    """Write the soak test's results and a description of the machine to ``file`` as JSON.

    Do nothing if ``file`` is None.
    """
    if file is not None:
        write_json(file, {"machine": machine(), **results})
