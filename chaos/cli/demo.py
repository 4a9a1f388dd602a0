"""The ``demo`` command: starts a demo fleet, the swarm that monitors it, and the console."""

import argparse
import asyncio
import os
import shutil
import signal
import sys
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path

from chaos.cli.agent_faults import AGENT_FAULTS, byzantine_agent_of, swarm_size_for
from chaos.cli.experiment_selection import supported_experiments
from chaos.cli.hidden_arguments import add_descriptor_option, hide_arguments
from chaos.cli.narrated_drills import NarratedDrills
from chaos.drill import environment, tour
from chaos.drill.agent_kill import KILL_SHARE, KILL_SHARE_SWARM_SIZE
from chaos.drill.environment import PROJECT, DrillEnvironment, EnvironmentFailure
from chaos.drill.experiments import ExperimentPlan, UnknownExperiment, plan_experiment
from chaos.drill.measurement import RunRecord
from chaos.drill.tour import TOUR
from engine.cli import CommandError
from engine.cli.common.component import swarm_size
from engine.cli.common.extras import ensure
from engine.cli.doctor.command import DEMO_PACKAGES, EXTRAS
from engine.consensus.cluster.policy import DRILL_RULES, DRY_RUN_RULES, Rules
from engine.core.codec import Malformed
from engine.core.installation import COMMAND, INSTALLED
from engine.core.paths import DataPaths
from engine.core.process.foreground import foreground_process
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.supervisor import end
from engine.core.process.terminal import TerminalHangupGuard
from engine.llm.settings import read_llm_config
from engine.outputs.notify.settings import read_notify_config

WINDOW_TIMEOUT_S = 60.0
"""How long a drill waits for the 3D window. It takes 20 s on a loaded machine without a GPU."""
LEAVE_RUNNING = 3
"""Exit code of the console when the user closes it but wants the instance to keep running."""
INTERRUPTED = 130
"""Exit code of a tour that a signal stopped before its end."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's options to ``parser``."""
    parser.add_argument(
        "--fleet",
        default="shop",
        metavar="NAME_OR_TOML",
        help="run the demo on this built-in set of services, or on the services in this TOML "
        "file (default: shop)",
    )
    parser.add_argument(
        "--aws",
        action="store_true",
        help="instead, print how an outage in an emulated AWS account is explained and undone",
    )
    _add_drill_options(parser)
    parser.add_argument(
        "--dry-run",
        action="store_true",
        help="change nothing; show each fix that the agents would run, with its command",
    )
    parser.add_argument(
        "--seed",
        type=int,
        default=1,
        help="seed the random choices of the fault drill with this number, to make them "
        "repeatable (default: 1)",
    )
    parser.add_argument(
        "--agents",
        type=swarm_size,
        metavar="N",
        help=f"run N agents, a multiple of 5 (default: 5, or {KILL_SHARE_SWARM_SIZE} if you "
        f"inject the agent fault {KILL_SHARE})",
    )
    parser.add_argument(
        "--agent-fault",
        dest="against_swarm",
        choices=AGENT_FAULTS,
        metavar="KIND",
        help=f"also inject this fault into the agents during --drill: {', '.join(AGENT_FAULTS)} (default: none)",
    )
    parser.add_argument(
        "--plain",
        action="store_true",
        help="print events as lines of text instead of opening the console",
    )
    parser.add_argument(
        "--notify",
        metavar="FILE",
        help="send notifications as configured in the [notify] section of FILE (default: send none)",
    )
    parser.add_argument(
        "--llm",
        metavar="FILE",
        help="answer questions with the LLM in the [llm] section of FILE (default: no LLM)",
    )
    parser.add_argument(
        "--window",
        action="store_true",
        help="also open the 3D view of the services and agents; add --plain to open it without the terminal console",
    )
    parser.add_argument(
        "--no-install",
        action="store_true",
        help="fail if an optional package is missing (default: install it)",
    )
    add_descriptor_option(parser)


def _add_drill_options(parser: argparse.ArgumentParser) -> None:
    """Add the drill options. An installed copy runs the demo drill by default."""
    default = "demo" if INSTALLED else None
    drills = parser.add_mutually_exclusive_group()
    drills.add_argument(
        "--tour",
        action="store_true",
        help="show a bad release, a database lock, a leak, and a crash with a faulty agent, in about "
        "three minutes; without the console, end with a table of results; exit with 1 if a drill fails",
    )
    drills.add_argument(
        "--drill",
        metavar="NAME",
        default=default,
        help=f"run this drill, a scripted series of real faults in the demo services; the drill named demo shows a crash, a bad release and a database lock (default: {default or 'no drill'})",
    )
    drills.add_argument(
        "--no-drill", dest="drill", action="store_const", const=None, help="inject no faults"
    )


def run(args: argparse.Namespace) -> int:
    """Run the demo until the user closes the console or presses Ctrl-C."""
    if getattr(args, "tour", False) and (
        args.dry_run or args.against_swarm or args.fleet != "shop"
    ):
        raise CommandError(
            "--tour runs fixed drills on the shop. Remove --dry-run, --agent-fault and --fleet, "
            "or use --drill",
            exit_code=2,
        )
    if getattr(args, "aws", False):
        others = (
            getattr(args, "tour", False),
            args.window,
            args.dry_run,
            args.agents,
            args.against_swarm,
            args.notify,
            args.llm,
        )
        if any(others) or args.fleet != "shop" or args.drill not in (None, "demo"):
            raise CommandError("--aws runs a fixed demo. Remove the other options", exit_code=2)
        return int(args.run_aws_demo(install=not args.no_install))
    if args.window and args.concealed is None:
        _require_window_support(install=not args.no_install)
    args = hide_arguments(args)
    ensure(("shop",), DEMO_PACKAGES, install=not args.no_install)
    # Textual draws on stderr, so that must be a terminal too.
    plain = args.plain or not all(it.isatty() for it in (sys.stdin, sys.stdout, sys.stderr))
    try:
        start = _full_tour if getattr(args, "tour", False) else _up
        return asyncio.run(start(args, plain=plain))
    except (EnvironmentFailure, Malformed, UnknownExperiment) as error:
        raise CommandError(str(error)) from None


def _require_window_support(*, install: bool) -> None:
    """Check now that the 3D window can open, instead of failing after half a minute."""
    if not (os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")):
        raise CommandError(
            "--window: no display found (neither DISPLAY nor WAYLAND_DISPLAY is set)",
            exit_code=2,
        )
    ensure(("window",), EXTRAS["window"][1], install=install)


def _validate_config_files(args: argparse.Namespace) -> None:
    """Reject notification and LLM settings files that lack the required section."""
    if args.notify is not None and read_notify_config(Path(args.notify)) is None:
        raise CommandError(
            f"{args.notify}: no [notify] section; see docs/how-to/notifications.md", exit_code=2
        )
    if args.llm is not None and read_llm_config(Path(args.llm)) is None:
        raise CommandError(f"{args.llm}: no [llm] section; see docs/how-to/llm.md", exit_code=2)


async def _up(args: argparse.Namespace, *, plain: bool) -> int:
    if args.against_swarm and not args.drill:
        raise CommandError("--agent-fault needs a drill; name one with --drill", exit_code=2)
    drills = supported_experiments([args.drill] if args.drill else [], every=False)
    experiment = plan_experiment(drills[0], args.seed) if drills else None
    why = "a drill" if experiment else "no terminal" if plain else ""
    rules = _automation_rules(why, dry_run=args.dry_run)
    paths, stop = _prepare(args, rules, plain=plain)
    summary: list[str] = []
    harm = args.against_swarm or (experiment.against_swarm if experiment is not None else None)
    size = swarm_size_for(args.agents, harm)
    byzantine_agent = byzantine_agent_of(harm, size)
    mode = "--plain" if plain else "--ask-to-stop"
    async with (
        environment.running_environment(
            paths, with_swarm=True, byzantine_agent=byzantine_agent, size=size
        ) as running,
        foreground_process(*_ui_client(running, "console", mode)) as console,
    ):
        window = await _open_window(running) if args.window else None
        if window is not None and experiment is not None:
            # A user who opens the window for a drill wants to see the drill from its start.
            await _wait_for_window(window, stop)
        drill = None
        if experiment is not None:
            # An agent fault lasts for one incident, and a dry run fixes none.
            is_tour = args.drill == TOUR and harm is None and not args.dry_run
            plan = None if is_tour else experiment
            drill = asyncio.create_task(_run_drills(running, plan, harm, summary, plain=plain))
        try:
            # Plain output cannot be closed by the user, so closing the window ends the demo.
            in_front = window if window is not None and plain else console
            ended_by = await _wait_for_shutdown(running, in_front, stop)
        finally:
            await end(console)
            if window is not None:
                await end(window)
            if drill is not None:
                await _cancel(drill)
    for line in summary:
        _print_line(line)
    _check_fleet(ended_by)
    return 0


async def _full_tour(args: argparse.Namespace, *, plain: bool) -> int:
    """Run ``demo --tour``. Without the console and the window, it ends after its last incident."""
    _print_line("In this demo, the agents fix faults without asking for your approval.")
    paths, stop = _prepare(args, DRILL_RULES, plain=plain)
    size = swarm_size_for(args.agents, None)
    byzantine = byzantine_agent_of(tour.CONFLICTING_VOTES, size)
    held_back: list[str] = []
    report = _print_line if plain else held_back.append
    async with (
        environment.running_environment(
            paths, with_swarm=True, byzantine_agent=byzantine, size=size
        ) as running,
        AsyncExitStack() as cleanup,
    ):
        # The window or a web page can show the narration even if the console is not open.
        drills = NarratedDrills(running, report, in_console=True)
        screen = None
        if not plain:
            console = foreground_process(*_ui_client(running, "console", "--ask-to-stop"))
            screen = await cleanup.enter_async_context(console)
            cleanup.push_async_callback(end, screen)
        if args.window:
            window = await _open_window(running)
            cleanup.push_async_callback(end, window)
            await _wait_for_window(window, stop)
            screen = screen or window
        touring = asyncio.create_task(drills.run_full_tour())
        cleanup.push_async_callback(_cancel, touring)
        if screen is None:
            touring.add_done_callback(lambda _: stop.set())
        ended_by = await _wait_for_shutdown(running, screen, stop)
    for line in (
        *held_back,
        "",
        *tour.results_table(tour.FULL_TOUR, drills.records, drills.started),
    ):
        _print_line(line)
    _check_fleet(ended_by)
    screen_code = screen.returncode if screen is not None and ended_by == "screen" else None
    return tour_exit_code(drills.records, screen_code)


def tour_exit_code(records: Sequence[RunRecord], screen_code: int | None) -> int:
    """Return the exit code of a tour. ``screen_code`` is that of the UI client whose exit ended it.

    Raises:
        EnvironmentFailure: That client crashed before the tour was complete.
    """
    if any(it.failure for it in records):
        return 1
    if len(records) == len(tour.FULL_TOUR) or screen_code == 0:
        return 0
    if screen_code in (None, INTERRUPTED, -signal.SIGINT):
        return INTERRUPTED
    raise EnvironmentFailure(
        f"the console or the window exited with {screen_code} during the tour; "
        f"to run it without them: {COMMAND} demo --tour --plain"
    )


def _prepare(
    args: argparse.Namespace, rules: Rules, *, plain: bool
) -> tuple[DataPaths, asyncio.Event]:
    """Create the data directory, and return it with an event that a stop signal sets."""
    _validate_config_files(args)
    paths = environment.prepare_data_dir(environment.manifest_path(args.fleet), rules)
    for file, destination in ((args.notify, paths.notify_settings), (args.llm, paths.llm)):
        if file is not None:
            shutil.copyfile(file, destination)
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(number, stop.set)
    _print_line(f"starting fleet {args.fleet} and its swarm in {paths.root}")
    _print_line(f"for a link to the web interface, run in another terminal: {COMMAND} web")
    if not plain:
        _print_line(
            "the demo stops when this terminal closes; to leave it running, press q and then l"
        )
    return paths, stop


async def _cancel(drills: asyncio.Task[None]) -> None:
    """Stop the running drill, which reverts its fault first."""
    drills.cancel()
    with suppress(asyncio.CancelledError):
        await drills


def _check_fleet(ended_by: str) -> None:
    if ended_by == "fleet":
        raise EnvironmentFailure(
            "the demo shop exited unexpectedly; run again with --plain and read its log"
        )


def _automation_rules(why: str, *, dry_run: bool) -> Rules:
    """Return the rules for which fixes need approval, and print them if they are not the default.

    If a reason for turning approvals off is given (``why``), they are turned off and the reason is printed.
    """
    if dry_run:
        _print_line(
            "dry run: the agents change nothing and only report the fixes that they would run"
        )
        return DRY_RUN_RULES
    if why:
        _print_line(f"automation: {DRILL_RULES.in_words()} (auto for all risks: {why})")
        return DRILL_RULES
    return Rules()


async def _wait_for_shutdown(
    running: DrillEnvironment, screen: asyncio.subprocess.Process | None, stop: asyncio.Event
) -> str:
    """Wait until the demo should stop, and return the cause.

    The cause is ``signal``, ``screen`` (the user closed the UI) or ``fleet`` (the demo shop exited).
    """
    signalled = asyncio.create_task(stop.wait(), name="signal")
    fleet = asyncio.create_task(running.fleet_ended(), name="fleet")
    left = asyncio.create_task((screen or asyncio.Event()).wait(), name="screen")
    try:
        done, _ = await asyncio.wait({signalled, fleet, left}, return_when=asyncio.FIRST_COMPLETED)
        if left in done and screen is not None and screen.returncode == LEAVE_RUNNING:
            TerminalHangupGuard()  # The user may close the terminal too.
            _print_line(
                "the demo keeps running, even if you close this terminal. Reopen it with "
                f"{COMMAND} console; stop it with Ctrl-C here or kill {os.getpid()}"
            )
            done, _ = await asyncio.wait({signalled, fleet}, return_when=asyncio.FIRST_COMPLETED)
        return done.pop().get_name()
    finally:
        for task in (signalled, fleet, left):
            task.cancel()


def _ui_client(running: DrillEnvironment, *words: str) -> list[str]:
    return [sys.executable, str(PROJECT / "main.py"), *words, "--data-dir", str(running.paths.root)]


async def _open_window(running: DrillEnvironment) -> asyncio.subprocess.Process:
    """Start the 3D window. Its stdout closes when it displays the swarm or exits."""
    # Its stdin is our terminal and not a pipe, so only a parent-death signal can stop it with us.
    return await asyncio.create_subprocess_exec(
        *_ui_client(running, "window", "--no-install", "--announce"),
        preexec_fn=die_with_parent_hook(os.getpid(), signal.SIGTERM),
        stdout=asyncio.subprocess.PIPE,
    )


async def _wait_for_window(window: asyncio.subprocess.Process, stop: asyncio.Event) -> None:
    """Wait, with a timeout, until the window displays the swarm or exits, or ``stop`` is set."""
    assert window.stdout is not None
    shown = asyncio.ensure_future(window.stdout.readline())
    stopped = asyncio.ensure_future(stop.wait())
    try:
        await asyncio.wait(
            {shown, stopped}, timeout=WINDOW_TIMEOUT_S, return_when=asyncio.FIRST_COMPLETED
        )
    finally:
        for waiting in (shown, stopped):
            waiting.cancel()


async def _run_drills(
    running: DrillEnvironment,
    plan: ExperimentPlan | None,
    agent_fault: str | None,
    summary: list[str],
    *,
    plain: bool,
) -> None:
    """Run a drill, or the tour if there is no plan, while the console is open."""
    report = _print_line if plain else summary.append
    await NarratedDrills(running, report, in_console=not plain).run(plan, agent_fault)
    if plain:
        _print_line("the demo keeps running; press Ctrl-C to stop everything")


def _print_line(line: str) -> None:
    print(line, flush=True)
