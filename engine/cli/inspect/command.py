"""The ``inspect`` command: runs all direct checks once and prints what is wrong or at risk."""

import argparse
import json
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from engine.cli import CommandError
from engine.cli.common.aws_options import add_aws_arguments, aws_scope
from engine.config.loader import EngineSettings
from engine.core.aws.secret_store import AWS_SECRETS

if TYPE_CHECKING:
    from engine.server.inspection import Inspection


COULD_NOT_RUN = 3
"""The exit code for an unknown result. Codes 1 and 2 would claim a warning or a critical problem."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "target",
        nargs="?",
        default="",
        metavar="SITE|SERVICE|URL",
        help="test each hop of this site, URL, service or dependency (default: of all that are down)",
    )
    parser.add_argument("--json", action="store_true", help="print the findings as one JSON object")
    parser.add_argument(
        "--verbose",
        action="store_true",
        help="also print informational findings that need no action, such as the busiest processes",
    )
    parser.add_argument(
        "--ignore",
        action="append",
        default=[],
        metavar="CHECK[:OBJECT]",
        help="leave out the findings of this check, such as host.clock; you can repeat this option",
    )
    parser.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help="apply the [checks] section of this settings file, and use the monitoring accounts and "
        "learned pages of its instance (default: use no settings)",
    )
    parser.add_argument(
        "--supervisord",
        action="append",
        default=[],
        type=Path,
        metavar="FILE",
        help="also inspect the programs of the supervisord that has this configuration file",
    )
    recording = parser.add_mutually_exclusive_group()
    recording.add_argument(
        "--record",
        type=Path,
        metavar="FILE",
        help="also save what the inspection reads, with secrets masked, for a bug report",
    )
    recording.add_argument(
        "--replay",
        type=Path,
        metavar="FILE",
        help="inspect the machine in this recording instead of this machine",
    )
    add_aws_arguments(parser, "inspect")


def find_credentials_dir(config: Path | None) -> Path | None:
    """Return the directory with the monitoring accounts that ``connect`` stored, or None.

    With a settings file, only that file's instance counts. Without one, the running instances are
    tried first, and then the instance of the default settings file.
    """
    return _instance_directory(config, "credentials")


def find_learned_dir(config: Path | None) -> Path | None:
    """Return the directory in which an instance stores each site's usual page, or None."""
    from engine.observe.checks.synthetic.collectors import STATE_DIRECTORY

    return _instance_directory(config, STATE_DIRECTORY)


def _instance_directory(config: Path | None, name: str) -> Path | None:
    from engine.cli.common.instance_config import data_dir_for
    from engine.core.paths import DataPaths
    from engine.stream.local_instances import live_instances

    running = [it.paths for it in live_instances()]
    if config is not None:
        running = [it for it in running if _names(it.settings_origin, config)]
    default = DataPaths(data_dir_for(config or Path("incident-commander.toml")))
    directories = (it.actuator / name for it in (*running, default))
    return next((it for it in directories if os.access(it, os.R_OK | os.X_OK)), None)


def _names(path_file: Path, config: Path) -> bool:
    """Check whether the one-line file ``path_file`` holds the path of ``config``."""
    try:
        return path_file.read_text(errors="replace").strip() == str(config.resolve())
    except OSError:
        return False


def run(args: argparse.Namespace) -> int:
    """Print the findings. Return 0 if all is well, 1 for a warning, 2 if critical and 3 if unknown."""
    from msgspec import to_builtins

    from engine.core.codec import Malformed
    from engine.core.redaction import printable
    from engine.observe.changes.machine.recent import describe_host_changes
    from engine.observe.checks.printing import (
        InspectionStatus,
        overall_status,
        report_data,
        report_lines,
    )
    from engine.observe.host.local import HOST
    from engine.outputs.summary.inspection import cause_lines, causes_data

    try:
        found, notice = _inspection(args)
    except Malformed as error:
        raise CommandError(printable(str(error)), exit_code=COULD_NOT_RUN) from None
    names = [it.name for it in found.services]
    status, now_ms = overall_status(found.report), found.report.at_ms
    if args.json:
        tests = [
            {"test": it.name.lower(), "possible_effect": it.effect.name.lower(), "count": count}
            for it, count in list(HOST.counts.items())
        ]
        added = to_builtins(
            {"walks": found.walks, "host_changes": found.changes, "active_tests": tests}
        )
        added["causes"] = causes_data(found.causes)
        print(json.dumps(report_data(found.report, names) | added, indent=2))
    else:
        *findings, summary = report_lines(found.report, verbose=args.verbose)
        listed = (f"{it} (stopped)" if it in found.stopped else it for it in names)
        services = f"Services: {', '.join(listed) or 'none found'}."
        chains = cause_lines(found.causes, found.walks)
        wants_changes = bool(found.walks) or status is InspectionStatus.CRITICAL or args.verbose
        changes = (
            (*describe_host_changes(found.changes, now_ms), "")
            if wants_changes and found.is_of_machine
            else ()
        )
        print(printable("\n".join((*chains, *changes, *findings, services, summary))))
    if notice:
        sys.stdout.flush()
        print(f"\n{notice}", file=sys.stderr)
    return int(status)


def _show_progress(text: str) -> None:
    if sys.stderr.isatty():
        print(text, file=sys.stderr, flush=True)


def _inspection(args: argparse.Namespace) -> tuple[Inspection, str]:
    """Inspect this machine or a recorded one. Also return what the user must know about a recording."""
    import asyncio

    from msgspec.structs import replace

    from engine.cli.inspect.fleet_walk import find_fleet_walker
    from engine.config.loader import read_settings
    from engine.core.codec import Malformed
    from engine.observe.checks.settings import ChecksConfig
    from engine.server.inspection import inspect_machine

    target, record, replay = (getattr(args, it, None) for it in ("target", "record", "replay"))
    scope = aws_scope(args, COULD_NOT_RUN, "replay", "supervisord")
    if replay:
        from engine.cli.inspect.recording import replayed

        if args.config or args.ignore or args.supervisord:
            raise Malformed(
                "--replay uses the recorded settings. Remove --config, --ignore and --supervisord."
            )
        return replayed(replay, target or "")
    try:
        settings = read_settings(args.config)[0] if args.config else EngineSettings()
        AWS_SECRETS.add(settings.secret_references("checks"))
        config = settings.checks
        config = replace(config, ignore=ChecksConfig(ignore=(*config.ignore, *args.ignore)).ignore)
    except ValueError as error:
        raise Malformed(str(error)) from None
    if scope is not None and not record:
        from engine.server.account_inspection import inspect_account

        return inspect_account(scope, config, target or "", _show_progress), ""
    if sys.stderr.isatty() and scope is None:
        print("Inspecting this machine. Nothing is changed.\n", file=sys.stderr, flush=True)
    supervisord = tuple(str(it.absolute()) for it in args.supervisord)
    accounts, learned = find_credentials_dir(args.config), find_learned_dir(args.config)
    if record:
        from engine.cli.inspect.recording import recorded
        from engine.server.recorded_inspection import InspectionRequest

        request = InspectionRequest(
            config, supervisord, str(accounts or ""), target or "", str(learned or ""), scope
        )
        return recorded(request, record)
    walker = find_fleet_walker()
    return asyncio.run(
        inspect_machine(config, supervisord, accounts, target or "", walker, learned)
    ), ""
