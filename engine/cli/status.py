"""``status``: print the map with its health, the open incidents and what is not monitored."""

import argparse
import asyncio
import json
import os
import sys

import msgspec

from engine.cli import CommandError
from engine.cli.engine_selection import add_engine_arguments, select_engine
from engine.cli.engine_state import read_state
from engine.cli.program import PACKAGE
from engine.cli.unit_paths import SYSTEM
from engine.core.installation import COMMAND
from engine.incidents.views.status_report import fleet_status, status_lines, status_object
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.state import ScreenState

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print the status as one JSON object")
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Print the status, and return it as the exit code."""
    try:
        state, error = _read(args), ""
    except CommandError as failure:
        state, error = ScreenState(), str(failure)
    if args.json:
        print(json.dumps(msgspec.to_builtins(status_object(state, error)), indent=2))
    elif error:
        print(f"UNKNOWN: {error}", file=sys.stderr)
    else:
        print("\n".join(status_lines(state)))
    return fleet_status(state).value


def _read(args: argparse.Namespace) -> ScreenState:
    try:
        where = select_engine(args)
    except CommandError as error:
        if args.connect or not any(SYSTEM.glob(f"{PACKAGE}*-actuator.service")):
            raise
        raise CommandError(
            f"Incident Commander was installed by root. Run: sudo {COMMAND} status"
            if os.geteuid()
            else f"the engine is installed, but not running. Run: systemctl status --all '{PACKAGE}*'"
        ) from error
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
