"""``status``: print the map with its health, the open incidents and what is not monitored."""

import argparse
import asyncio
import json
import os
import re
import sys

import msgspec

from engine.cli import CommandError
from engine.cli.command_table import COMMANDS
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.engine_state import read_state
from engine.cli.common.node_selection import select_engine_or_node
from engine.cli.common.unit_paths import SYSTEM
from engine.core.installation import COMMAND, PACKAGE
from engine.core.paths import DataPaths
from engine.core.redaction import printable
from engine.reports.incidents.views.status_report import fleet_status, status_lines, status_object
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.state import ScreenState


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print the status as one JSON object")
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Print the status, and return it as the exit code."""
    try:
        where = _select(args)
        if isinstance(where, RemoteEngine) and where.is_node:
            return _print_on_node(where, as_json=args.json)
        state, error = _read(where, args), ""
    except CommandError as failure:
        state, error = ScreenState(), str(failure)
    if args.json:
        print(json.dumps(msgspec.to_builtins(status_object(state, error)), indent=2))
    elif error:
        print(_with_sudo(f"UNKNOWN: {error}"), file=sys.stderr)
    else:
        print(_with_sudo("\n".join(status_lines(state))))
    return fleet_status(state).value


def _with_sudo(text: str) -> str:
    """Under sudo, put ``sudo`` before the commands in ``text``, which would otherwise use the user's instances."""
    if os.geteuid() or not os.environ.get("SUDO_USER"):
        return text
    # The engine writes most of these texts, and does not know who reads them.
    names = "|".join(sorted({re.escape(it.name.split()[0]) for it in COMMANDS}))
    command = rf"(?<![\w/.-])(?<!sudo )(?={re.escape(COMMAND)} (?:{names})\b)"
    return re.sub(command, "sudo ", text)


def _print_on_node(link: RemoteEngine, *, as_json: bool) -> int:
    from engine.cli.status.on_node import node_status
    from engine.server.nodes.engine_link import EngineLink

    assert isinstance(link, EngineLink)
    found = node_status(link)
    if as_json:
        print(json.dumps(msgspec.to_builtins(found.data), indent=2))
    else:
        print(_with_sudo(printable("\n".join(found.lines))))
    return found.exit_code


def _select(args: argparse.Namespace) -> DataPaths | RemoteEngine:
    try:
        return select_engine_or_node(args)
    except CommandError as error:
        if args.connect or not any(SYSTEM.glob(f"{PACKAGE}*-actuator.service")):
            raise
        raise CommandError(
            f"Incident Commander was installed by root. Run: sudo {COMMAND} status"
            if os.geteuid()
            else f"the engine is installed, but not running. Run: systemctl status --all '{PACKAGE}*'"
        ) from error


def _read(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> ScreenState:
    engine: EngineLocator | RemoteEngine
    if isinstance(where, RemoteEngine):
        engine, name, advice = where, f"at {where.known.url}", "On its host, run"
        if not args.connect:
            print(f"no local instance is running; using {where.known.url}", file=sys.stderr)
    else:
        engine, name, advice = (
            EngineLocator(where.root, apart=where.apart),
            f"in {where.root}",
            "Run",
        )
    state, why = asyncio.run(read_state(engine))
    if state is None:
        raise CommandError(
            f"the engine {name} is not running or cannot be reached ({why or 'no response'}). "
            f"{advice}: {COMMAND} doctor"
        )
    return state
