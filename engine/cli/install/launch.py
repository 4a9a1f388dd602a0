"""Starts the engine for a settings file, and the console too if there is a terminal."""

import argparse
import asyncio
import os
import signal
import sys
import tempfile
import time
from collections.abc import Awaitable
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.common.apply_settings import apply_fleet_if_changed, run_set_command
from engine.cli.common.instance_config import data_dir_for, read_active_config
from engine.cli.serve import engine as engine_command
from engine.config.loader import read_settings
from engine.consensus.cluster.bootstrap import wait_for_file
from engine.consensus.cluster.policy import automation_for, write_rules
from engine.core.installation import COMMAND
from engine.core.io.shared_files import open_descriptor, read_file
from engine.core.paths import DataPaths
from engine.core.process.foreground import foreground_process
from engine.core.process.instance_lock import is_locked
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.supervisor import end
from engine.core.process.terminal import TerminalHangupGuard
from engine.core.types import Policy
from engine.server.agent.agent_replacement import MAIN
from engine.stream import local_instances

LEAVE_RUNNING = 3
"""The console's exit code when the user closes it but wants the engine to keep running."""
PROGRESS_INTERVAL_S = 20.0
"""Interval between messages about a slow start. A start has no time limit while the engine runs."""


def launch_engine(config: Path, args: argparse.Namespace, *, again: bool = False) -> int:
    """Start monitoring with the given settings file, and run until the user quits.

    ``args`` includes the factory functions that ``main.py`` injects. The caller also states whether
    the settings file already had the automation mode given with ``--mode`` (``again``).

    Raises:
        CommandError: The engine does not start.
    """
    paths = DataPaths(data_dir_for(config))
    already = is_locked(paths.engine) or any(
        Path(instance.root) == paths.root.resolve() for instance in local_instances.live_instances()
    )
    if not all(it.isatty() for it in (sys.stdin, sys.stdout, sys.stderr)):
        if already:
            apply_fleet_if_changed(config, paths)
            _apply_mode(config, paths, args.mode, again=again)
            print(
                f"an engine is already running. Open the console with: {COMMAND} console "
                f"--data-dir {paths.root}",
                flush=True,
            )
            return 0
        return _run_engine_inline(config, args)
    return asyncio.run(_run_with_console(config, paths, args, already=already, again=again))


def _run_engine_inline(config: Path, args: argparse.Namespace) -> int:
    """Run ``serve engine --config FILE`` in this process, so that the caller can stop it."""
    parser = argparse.ArgumentParser()
    engine_command.add_arguments(parser)
    known = {"make_deployer": args.make_deployer, "make_drills": args.make_drills}
    return engine_command.run(
        parser.parse_args(["--config", str(config)], argparse.Namespace(**known))
    )


async def _run_with_console(
    config: Path, paths: DataPaths, args: argparse.Namespace, *, already: bool, again: bool
) -> int:
    """Run the console in the foreground and the engine in the background.

    The engine stops when the user quits. It keeps running if the terminal is closed.
    """
    stop, terminal = asyncio.Event(), TerminalHangupGuard()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    engine = None if already else await _start_engine(config, paths, stop)
    try:
        await asyncio.to_thread(apply_fleet_if_changed, config, paths)
        await asyncio.to_thread(_apply_mode, config, paths, args.mode, again=again)
        print(f"for a link to the web interface, run: {COMMAND} web", flush=True)
        words = ["--data-dir", str(paths.root), *(() if already else ("--ask-to-stop",))]
        async with foreground_process(sys.executable, str(MAIN), "console", *words) as console:
            ended = engine.wait() if engine is not None else stop.wait()
            await _wait_for_first(console.wait(), ended, stop.wait(), terminal.closed.wait())
            is_left = console.returncode is not None or terminal.is_closed or stop.is_set()
            died = engine is not None and not is_left
        if died:
            raise CommandError(
                f"{_how_it_ended(engine, paths)}. Your services are not being monitored. "
                f"To restart, run: {COMMAND} connect {config}"
            )
        goes_on = console.returncode == LEAVE_RUNNING or terminal.is_closed
        if engine is not None and goes_on and not stop.is_set():
            print(
                "monitoring continues, even if you close this terminal. Reopen the "
                f"console with {COMMAND} console, or get a link for a browser with {COMMAND} web. "
                f"To stop monitoring, press Ctrl-C here or run: kill {os.getpid()}",
                flush=True,
            )
            await _wait_for_first(engine.wait(), stop.wait())
    finally:
        await end(engine)
    if already:
        print(f"monitoring continues. To uninstall: {COMMAND} admin uninstall {config}")
        return 0
    install = "deploy apply small --config" if getattr(args, "aws", False) else "connect --install"
    print(
        f"monitoring has stopped. To restart: {COMMAND} serve engine --config {config}; "
        f"to install as a service: {COMMAND} {install} {config}"
    )
    return 0


def _apply_mode(config: Path, paths: DataPaths, mode: str | None, *, again: bool) -> None:
    """Apply the ``--mode`` option (observe, ask or auto) to the running instance, and print the policy.

    If the settings file already had this mode, restrictions that an operator has added since are kept.
    """
    now = read_active_config(paths)
    if mode is None or now is None:
        return
    wanted = automation_for(Policy(mode), now.rules.automation if again and now.ordered else None)
    if wanted != now.rules.automation:
        with tempfile.TemporaryDirectory(prefix="ic-policy-") as directory:
            # Keep the rest of the current policy.
            policy = Path(directory) / "policy.toml"
            write_rules(msgspec.structs.replace(now.rules, automation=wanted).ordered, policy)
            run_set_command("policy", policy, paths)
        return
    print(f"active policy: {now.rules.in_words()}", flush=True)
    if wanted != automation_for(Policy(mode)):
        print(
            f"an operator applied this policy later, so it stays active. To apply {config} "
            f"instead: {COMMAND} policy set {config}"
        )


def starting_line(config: Path) -> str:
    """Return the message that is shown while the engine for ``config`` starts."""
    agents = read_settings(config)[0].agents
    return f"starting {'five' if agents == 5 else agents} agents"


def still_starting_line(waited_s: float) -> str:
    """Return the progress message for an engine that has been starting for ``waited_s``."""
    return (
        f"still starting after {waited_s:.0f} s (load average {os.getloadavg()[0]:.0f} on "
        f"{os.cpu_count()} cores). Ctrl-C stops waiting"
    )


async def _start_engine(
    config: Path, paths: DataPaths, stop: asyncio.Event
) -> asyncio.subprocess.Process:
    print(starting_line(config), flush=True)
    paths.make()
    paths.stream_address.unlink(missing_ok=True)
    with os.fdopen(
        open_descriptor(_log(paths), os.O_WRONLY | os.O_CREAT | os.O_APPEND), "ab"
    ) as output:
        engine = await asyncio.create_subprocess_exec(
            *(sys.executable, str(MAIN), "serve", "engine", "--config", str(config)),
            stdin=asyncio.subprocess.PIPE,
            stdout=output,
            stderr=output,
            start_new_session=True,
            preexec_fn=die_with_parent_hook(os.getpid(), signal.SIGTERM),
        )
    up = asyncio.ensure_future(_until_up(paths))
    await _wait_for_first(up, engine.wait(), stop.wait())
    if paths.stream_address.exists():
        return engine
    await end(engine)
    if stop.is_set():
        raise KeyboardInterrupt
    raise CommandError(f"the engine did not start: {_last_log_line(paths)}")


def _log(paths: DataPaths) -> Path:
    return paths.engine / "engine.err"


def _how_it_ended(engine: asyncio.subprocess.Process | None, paths: DataPaths) -> str:
    code = engine.returncode if engine is not None else 0
    if code is not None and code < 0:
        return f"the engine was killed (signal {-code})"
    return (
        f"the engine exited: {_last_log_line(paths)}"
        if code
        else "the engine was stopped from outside this terminal"
    )


def _last_log_line(paths: DataPaths) -> str:
    lines = read_file(_log(paths)).decode(errors="replace").strip().splitlines()
    return f"{format_log_line(lines[-1]) if lines else 'its log is empty'}; see {_log(paths)}"


def format_log_line(line: str) -> str:
    """Convert a JSON log line to readable text. Other lines are returned unchanged."""
    try:
        record = msgspec.json.decode(line, type=dict[str, object])
    except msgspec.DecodeError, RecursionError:
        return line
    why = record.get("why") or record.get("error")
    return f"{str(record.get('event', 'something')).replace('_', ' ')}{f': {why}' if why else ''}"


async def _until_up(paths: DataPaths) -> None:
    began_s = time.monotonic()
    while True:
        with suppress(TimeoutError):
            async with asyncio.timeout(PROGRESS_INTERVAL_S):
                return await wait_for_file(paths.stream_address)
        print(still_starting_line(time.monotonic() - began_s), flush=True)


async def _wait_for_first(*waited: Awaitable[object]) -> None:
    """Wait until one of the awaitables finishes, and cancel the others."""
    tasks = {asyncio.ensure_future(it) for it in waited}
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
