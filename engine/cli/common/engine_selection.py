"""Selects the engine that a command talks to: one on this machine, or a remote one."""

import argparse
import asyncio
import secrets
import shutil
import sys
from collections.abc import Sequence
from datetime import datetime, timedelta
from pathlib import Path

from engine.cli import CommandError
from engine.consensus.cluster.operator_requests import ReadOnlyCommandRequest, sign_operator_request
from engine.core.clock import SystemClock
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.stream.link import EngineUnavailable
from engine.stream.remote import RemoteEngine, find_remote_engine
from engine.stream.remote_queries import remote_arguments, remote_query_error
from engine.stream.wire import ABOUT_QUERY, SignedCommand

REMOTE_READ_TIMEOUT_S = 110.0
"""Timeout for a remote read-only command. It is slightly longer than the engine's own limit."""


def add_engine_arguments(parser: argparse.ArgumentParser) -> None:
    """Add ``--data-dir`` and ``--connect``, which select a local or a remote engine."""
    which = parser.add_mutually_exclusive_group()
    which.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select the Incident Commander instance by its data directory (default: the "
            "newest running instance)"
        ),
    )
    add_connect(which)


def add_connect(parser: argparse._ActionsContainer) -> None:
    """Add the ``--connect`` option."""
    parser.add_argument(
        "--connect",
        default="",
        metavar="ENGINE",
        help=(
            "connect to Incident Commander on another machine, by saved name or address "
            "(default: the local instance, else the remote one that most recently accepted "
            "your key)"
        ),
    )


def run_remotely(args: argparse.Namespace) -> int | None:
    """Run a read-only command on the remote engine that ``args`` selects, and return the exit code.

    Return None without running anything if ``args`` selects no remote engine.

    Raises:
        CommandError: The engine does not respond, or the command cannot run remotely.
    """
    is_here = args.data_dir is not None or getattr(args, "ledger", None) is not None
    remote = _remote_engine(args.connect or "", is_here=is_here)
    if remote is None:
        return None
    if not args.connect:
        print(f"no local instance is running; using {remote.known.url}", file=sys.stderr)
    columns = shutil.get_terminal_size().columns if sys.stdout.isatty() else 0
    sys.stdout.write(remote_output(remote, remote_arguments(args.arguments), columns))
    return 0


def remote_output(remote: RemoteEngine, words: Sequence[str], columns: int = 0) -> str:
    """Run a command line on a remote engine's host and return the command's output.

    Raises:
        CommandError: The engine does not respond, or the command cannot run remotely.
    """
    if why := remote_query_error(words):
        raise CommandError(why, exit_code=2)
    person, cluster = remote.known.person, remote.known.cluster
    east = datetime.now().astimezone().utcoffset() or timedelta()
    minutes = round(east.total_seconds() / 60)
    request = ReadOnlyCommandRequest(
        cluster, person, SystemClock().unix_ms(), tuple(words), minutes, columns
    )
    command = SignedCommand(
        secrets.token_hex(8), sign_operator_request(request, remote.signer), about=ABOUT_QUERY
    )
    try:
        reply = asyncio.run(remote.send_command(lambda: command, REMOTE_READ_TIMEOUT_S))
    except EngineUnavailable as error:
        raise CommandError(str(error)) from None
    if not reply.accepted:
        raise CommandError(reply.reason)
    return reply.reason


def select_engine(args: argparse.Namespace) -> DataPaths | RemoteEngine:
    """Return the local instance or the remote engine that the arguments select.

    Raises:
        CommandError: There is no such engine, or the key for it cannot be used.
    """
    remote = _remote_engine(args.connect, is_here=args.data_dir is not None)
    if remote is not None:
        return remote
    from engine.cli.common.component import (
        find_instance,  # Importable only where an engine can run.
    )

    try:
        return find_instance(args.data_dir)
    except CommandError as error:
        raise CommandError(
            f"{error}. To use a remote engine, get an invitation on its host: {COMMAND} "
            "access invite NAME"
        ) from None


def _remote_engine(connect: str, *, is_here: bool) -> RemoteEngine | None:
    try:
        remote = find_remote_engine(connect, is_here=is_here)
    except EngineUnavailable as error:
        raise CommandError(str(error), exit_code=2) from None
    if remote is None and connect:
        raise CommandError(
            f"{connect}: you have no key for this engine. Get an invitation on its host: "
            f"{COMMAND} access invite NAME",
            exit_code=2,
        )
    return remote
