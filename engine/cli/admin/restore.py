"""``admin restore``: creates a new data directory from a backup."""

import argparse
import shlex
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from engine.cli import CommandError
from engine.cli.admin.transfer import TransferProgress
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import is_locked
from engine.core.quantities import pluralize
from engine.reports.incidents.postmortem.escaping import plain
from engine.server.data_dir.restore import RestoreResult, restore


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "file",
        type=Path,
        metavar="FILE",
        help="restore from this backup file, which 'admin backup' wrote",
    )
    parser.add_argument(
        "directory", type=Path, metavar="DIR", help="restore into this new data directory"
    )
    parser.add_argument(
        "--force",
        action="store_true",
        help=(
            "restore even if the ledger (the signed audit log) in the backup has a gap or "
            "other damage"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Restore the backup and print the next steps."""
    try:
        with TransferProgress("restored") as progress:
            found = restore(
                args.file, args.directory, time.time_ns() // 1_000_000, progress, force=args.force
            )
    except Malformed as error:
        raise CommandError(str(error)) from None
    for line in _summary_lines(found, args.directory):
        print(plain(line))
    return 0


def _summary_lines(found: RestoreResult, data_dir: Path) -> Iterator[str]:
    heading = found.heading
    made = datetime.fromtimestamp(heading.made_ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    open_ = f"{pluralize(found.open_incidents, 'incident')} open"
    yield f"{data_dir}: restored {heading.name} as of {made}: {found.entries} entries, {open_}"
    if found.ledger_damage:
        yield (
            f"INCOMPLETE: in the engine's ledger, {found.ledger_damage}. At startup the "
            "engine fetches missing entries from the agents, and pages if it cannot; "
            f"{COMMAND} doctor shows the result"
        )
    yield (
        "changes made after the backup are lost, including freezes, policies, new agent keys "
        "and token revocations"
    )
    if found.lost_actions:
        yield (
            f"{found.lost_actions} actions may have run after the backup; the agents check "
            "the current state before they act"
        )
    if found.frozen:
        yield (
            "automation is frozen, as it was at the time of the backup. To unfreeze: "
            f"{COMMAND} unfreeze --data-dir {shlex.quote(str(data_dir))}"
        )
    named = shlex.quote(str(data_dir))
    old = DataPaths(Path(heading.run))
    if is_locked(old.actuator):
        yield (
            f"STILL RUNNING: {heading.run}. Stop it first, or two instances will act on the "
            "same services"
        )
    if not DataPaths(data_dir).settings.exists():
        yield "this is a backup of a demo, which cannot be restarted. You can replay it:"
        yield f"next: {COMMAND} console --replay {shlex.quote(str(DataPaths(data_dir).engine_ledger))}"
        return
    size = "" if heading.agents == 5 else f" --agents {heading.agents}"
    yield f"next: {COMMAND} serve engine --data-dir {named}{size}"
