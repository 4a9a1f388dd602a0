"""``lab record``: saves a period of live telemetry, so that ``lab evaluate`` can replay it."""

import argparse
from datetime import datetime
from pathlib import Path

from engine.cli import CommandError
from engine.cli.maintenance.start import parse_duration_argument
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import TELEMETRY_BUFFER_FILE_NAME, DataPaths
from engine.observe.fleet.manifest import read_manifest
from engine.observe.telemetry.buffer import buffer_time_range
from engine.observe.telemetry.recorder import export_recording
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "directory",
        type=Path,
        metavar="DIR",
        help="save the recorded metrics, logs and traces in this new directory",
    )
    where = parser.add_mutually_exclusive_group()
    where.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select the Incident Commander instance by its data directory (default: the "
            "newest running instance)"
        ),
    )
    where.add_argument(
        "--ledger",
        type=Path,
        metavar="LEDGER",
        help=(
            "export the telemetry of a past drill: give the ledger file in that drill's "
            "directory (default: export from a running instance)"
        ),
    )
    parser.add_argument(
        "--last",
        type=parse_duration_argument,
        metavar="DURATION",
        help=(
            "save only the most recent telemetry, such as the last 90s, 10m or 2h (default: "
            "everything)"
        ),
    )
    parser.add_argument(
        "--from",
        dest="since",
        type=parse_timestamp,
        metavar="TIME",
        help="start the recording at this ISO 8601 or Unix time (default: the oldest data)",
    )
    parser.add_argument(
        "--to",
        type=parse_timestamp,
        metavar="TIME",
        help="end the recording at this ISO 8601 or Unix time (default: the newest data)",
    )
    parser.add_argument(
        "--id", default="", help="set the recording's ID (default: the directory's name)"
    )
    parser.add_argument(
        "--licence",
        default="",
        help="state the licence under which others may use the recording (default: none)",
    )


def parse_timestamp(text: str) -> float:
    """Parse a Unix or ISO 8601 time into Unix seconds. A time without a zone is local time.

    Raises:
        ArgumentTypeError: ``text`` is not a time.
    """
    try:
        return float(text)
    except ValueError:
        pass
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a time. Examples: 2026-01-31T12:00:00Z, 1769860800"
        ) from None


def run(args: argparse.Namespace) -> int:
    """Save the selected period of telemetry as a recording, and print a summary of its contents."""
    if args.last is not None and (args.since is not None or args.to is not None):
        raise CommandError("--last cannot be combined with --from or --to", exit_code=2)
    try:
        telemetry_buffer, manifest_file = _sources(args)
        manifest = read_manifest(manifest_file)
        first, last = buffer_time_range(telemetry_buffer)
        since = last - args.last if args.last is not None else args.since
        found = export_recording(
            telemetry_buffer,
            manifest,
            first if since is None else since,
            last if args.to is None else args.to,
            args.directory,
            identity=args.id,
            licence=args.licence,
        )
    except (Malformed, EngineUnavailable) as error:
        raise CommandError(str(error)) from None
    print(f"{found.directory}: {found.points} samples, {found.logs} log lines, {found.spans} spans")
    if found.unknown:
        print(f"skipped {found.unknown} records from services that are not in the fleet")
    print(f"to replay it, run: {COMMAND} lab evaluate {found.directory} --out results.jsonl")
    return 0


def _sources(args: argparse.Namespace) -> tuple[Path, Path]:
    """Return the paths of the telemetry buffer and the fleet manifest to record from."""
    if args.ledger is not None:
        directory: Path = args.ledger.parent
        return directory / TELEMETRY_BUFFER_FILE_NAME, directory / DataPaths(
            directory
        ).manifest.name
    paths = EngineLocator(root=args.data_dir).paths()
    return paths.telemetry_buffer, paths.manifest
