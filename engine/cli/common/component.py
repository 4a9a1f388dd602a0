"""Shared options and error handling for commands that run one server process, such as an agent.

Read-only commands import this module too, also on platforms where no component can be loaded.
"""

import argparse
import asyncio
import os
import re
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path

from engine.cli import CommandError
from engine.consensus.cluster.bootstrap import agent_roster
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import KeyFileError
from engine.stream import local_instances

BUS = "IC_BUS"
"""The environment variable that lists external bus servers, like ``--bus``."""
_SERVER = re.compile(r"nats://[A-Za-z0-9.-]{1,253}:[0-9]{1,5}")

Runner = Callable[[Coroutine[None, None, None]], None]


def add_required_data_dir(parser: argparse.ArgumentParser) -> None:
    """Add a required ``--data-dir`` option."""
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        metavar="DIR",
        help="select the Incident Commander instance by its data directory (required)",
    )


def add_optional_data_dir(parser: argparse.ArgumentParser) -> None:
    """Add an optional ``--data-dir`` option, which defaults to the newest running instance."""
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select the Incident Commander instance by its data directory (default: the "
            "newest running instance)"
        ),
    )


def add_private_dir(parser: argparse.ArgumentParser, whose: str) -> None:
    """Add the ``--private-dir`` option."""
    parser.add_argument(
        "--private-dir",
        type=Path,
        metavar="DIR",
        help=(
            f"keep the keys and other private files of {whose} in this directory; use it if "
            "other machines share the data directory"
        ),
    )


def add_distributed_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options for a process whose data directory is shared with other machines."""
    add_private_dir(parser, "this process")
    parser.add_argument(
        "--bus",
        type=bus_servers,
        default=os.environ.get(BUS, ""),
        metavar="URL,...",
        help=(
            f"connect to these external NATS message bus servers (default: ${BUS}, else the "
            "built-in server)"
        ),
    )


def bus_servers(text: str) -> tuple[str, ...]:
    """Parse a comma-separated list of bus server URLs, which may be empty.

    Raises:
        ArgumentTypeError: A URL is invalid. Passwords are not allowed, because URLs end up in logs.
    """
    servers = tuple(server.strip() for server in text.split(",") if server.strip())
    for server in servers:
        if not _SERVER.fullmatch(server):
            raise argparse.ArgumentTypeError(
                f"{server.rpartition('@')[2]!r} is not a bus server URL. Use the form "
                "nats://host:4222"
            )
    return servers


def address(text: str) -> tuple[str, int]:
    """Parse ``HOST:PORT``.

    Raises:
        ArgumentTypeError: ``text`` is not a valid address.
    """
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or int(port) >= 1 << 16:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not an address. Use HOST:PORT, such as 127.0.0.1:8080"
        )
    return host.strip("[]"), int(port)


def swarm_size(text: str) -> int:
    """Parse a number of agents.

    Raises:
        ArgumentTypeError: The number is not a supported swarm size.
    """
    try:
        return len(agent_roster(int(text)))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def paths_of(args: argparse.Namespace) -> DataPaths:
    """Return the data directory paths for the parsed arguments.

    Raises:
        CommandError: The directory does not exist.
    """
    root: Path = args.data_dir
    if not root.is_dir():
        raise CommandError(
            f"{root}: no such directory. `{COMMAND} demo` creates a data directory", exit_code=2
        )
    return DataPaths(root, private_dir_of(args))


def private_dir_of(args: argparse.Namespace) -> Path | None:
    """Return the ``--private-dir`` directory, for files that other machines must not read, or None.

    The option is given only together with ``--bus``, which selects an external message bus.

    Raises:
        CommandError: Only one of ``--bus`` and ``--private-dir`` was given.
    """
    private: Path | None = args.private_dir
    if bool(args.bus) != (private is not None):
        raise CommandError(
            f"--bus (or ${BUS}) and --private-dir must be used together; give both or neither",
            exit_code=2,
        )
    if private is not None and not private.is_dir():
        raise CommandError(f"{private}: no such directory. Create it with mode 0700", exit_code=2)
    return private


def find_instance(data_dir: Path | None) -> DataPaths:
    """Return the paths of the given data directory, by default that of the newest running instance.

    Raises:
        CommandError: No instance is running.
    """
    if data_dir is not None:
        return DataPaths(data_dir.resolve())
    live = local_instances.live_instances()
    if not live:
        raise CommandError(
            "no running instance found. Select one with --data-dir, or start "
            f"{local_instances.START_HINT}"
        )
    return live[0].paths


def prioritize(paths: DataPaths, *, is_expendable: bool = True) -> None:
    """Set this process's priorities, unless it belongs to the demo, whose drills would inherit it."""
    from engine.core.process.priority import raise_priority

    if paths.settings.exists():
        raise_priority(is_expendable=is_expendable)


def run_component(
    part: Coroutine[None, None, None],
    run: Runner = asyncio.run,
    outlast: Callable[[], Awaitable[None]] | None = None,
) -> int:
    """Run a server process's main coroutine until standard input closes or it is asked to stop.

    Args:
        part: The main coroutine, for example of an agent or the actuator.
        run: The function that creates the event loop and runs the coroutine.
        outlast: If given, the process outlives its parent until this coroutine returns.

    Raises:
        CommandError: A file in the data directory is invalid. The message names it and the fix.
    """
    from engine.consensus.ledger.sqlite import LedgerDamaged
    from engine.consensus.vote_log import VotesDamaged

    # These errors are about damaged files, so one line is more useful than a traceback.
    plain = (Malformed, KeyFileError, LedgerDamaged, VotesDamaged)
    try:
        run(_run_until_stopped(part, outlast))
    except plain as error:
        raise CommandError(str(error)) from None
    except BaseExceptionGroup as group:
        known, unknown = group.split(plain)
        if known is None or unknown is not None:
            raise
        raise CommandError(str(_first_leaf_error(known))) from None
    return 0


async def _run_until_stopped(
    part: Coroutine[None, None, None], outlast: Callable[[], Awaitable[None]] | None
) -> None:
    """Run a coroutine until the process is asked to stop, then cancel it and wait for its cleanup."""
    from engine.core.process.daemon_thread import start_thread_pool
    from engine.core.process.parent_watch import shutdown_event
    from engine.core.process.stall_watchdog import exit_if_stalled, feed_watchdog

    start_thread_pool()
    orphaned = asyncio.Event() if outlast is not None else None
    stop = shutdown_event(orphaned)

    async def go_on_alone() -> None:
        if orphaned is not None and outlast is not None:
            await orphaned.wait()
            await outlast()
            stop.set()

    alone = asyncio.ensure_future(go_on_alone())
    watchdog = asyncio.gather(exit_if_stalled(spares_start=True), feed_watchdog())
    work = asyncio.ensure_future(part)
    stop_task = asyncio.ensure_future(stop.wait())
    await asyncio.wait({work, stop_task}, return_when=asyncio.FIRST_COMPLETED)
    stop_task.cancel()
    alone.cancel()
    work.cancel()
    try:
        await work
    except asyncio.CancelledError:
        if not stop.is_set():
            raise
    finally:
        watchdog.cancel()
        await asyncio.gather(watchdog, return_exceptions=True)


def _first_leaf_error(group: BaseExceptionGroup[Exception]) -> Exception:
    """Return the first exception in ``group``, unwrapping nested groups."""
    error = group.exceptions[0]
    return _first_leaf_error(error) if isinstance(error, BaseExceptionGroup) else error
