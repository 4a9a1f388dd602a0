"""``incident export-recording``: write a redacted recording from which an incident can be replayed."""

import argparse
import time
from pathlib import Path

from engine import VERSION
from engine.cli import CommandError
from engine.cli.incident.history import default_data_dir, find_incident_key
from engine.core.codec import Malformed
from engine.core.installation import COMMAND

LEAD_MS = 90_000
"""How long before an incident its replay begins, so that the replay includes the detection."""
TAIL_MS = 5_000
DEFAULT_MINUTES, MAX_MINUTES = 10, 30


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    add = parser.add_argument
    add(
        "incident",
        nargs="?",
        metavar="ID",
        help="select the incident by ID or number, such as shop/payments#7 or 7 (default: the newest)",
    )
    add(
        "--out",
        type=Path,
        metavar="FILE",
        help="write the recording to FILE (default: incident-NUMBER.json.xz)",
    )
    add(
        "--minutes",
        type=int,
        default=DEFAULT_MINUTES,
        metavar="N",
        help=f"include at most the first N minutes of the incident (default: {DEFAULT_MINUTES})",
    )
    add(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help="select a running or stopped Incident Commander instance by its data directory "
        "(default: the newest running instance, else the newest stopped one)",
    )


def run(args: argparse.Namespace) -> int:
    """Export the recording of one incident.

    Raises:
        CommandError: The incident is unknown, its telemetry is not stored, or a file cannot be used.
    """
    from engine.agents.recording.file import SUFFIX, write_recording
    from engine.agents.recording.redaction import has_same_plans, redacted
    from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at
    from engine.reports.incidents.recording_export import RecordingSource

    if not 1 <= args.minutes <= MAX_MINUTES:
        raise CommandError(f"--minutes is {args.minutes}. Use 1 to {MAX_MINUTES}.", exit_code=2)
    directory = args.data_dir or default_data_dir()
    try:
        history = IncidentHistory(ledger_at(directory))
        try:
            rows = history.all(lambda _: None)
        finally:
            history.close()
        key = find_incident_key(rows, args.incident)
        row = next(it for it in rows if it.key == key)
        end_ms = row.closed_ms + TAIL_MS if row.closed_ms else time.time_ns() // 1_000_000
        recording = RecordingSource(directory, VERSION).recording(
            row.opened_ms - LEAD_MS, min(end_ms, row.opened_ms + args.minutes * 60_000)
        )
        if not recording.inputs or recording.inputs[-1].at_ms < row.opened_ms:
            raise CommandError(
                f"no agent on this machine has stored the telemetry of {key}. It is missing if the "
                "incident is only seconds old, is older than the agents' journals, or happened "
                'while the disk was nearly full or [recording] had keep = "none"'
            )
        path = args.out or Path(f"incident-{row.number}{SUFFIX}")
        if args.out is None and path.exists():
            raise CommandError(f"{path} exists. Remove it, or name a file with --out.", exit_code=2)
        shared = redacted(recording)
        write_recording(path, shared)
    except Malformed as error:
        raise CommandError(str(error)) from None
    except PermissionError as error:
        raise CommandError(f"{error.filename}: permission denied. Use sudo.") from None
    except OSError as error:
        raise CommandError(f"{error.filename or args.out}: {error.strerror}") from None
    agents = len({it.agent for it in recording.inputs})
    print(
        f"Wrote {path} ({path.stat().st_size / 1_000:,.0f} kB): {key}, as {agents} of "
        f"{recording.genesis.n} agents saw it.\n"
        "Recognizable secrets, public IP addresses, notes, diffs and the free text of logs were removed.\n"
        "It still has the names of your services, hosts, files and operators.\n"
        f"Read it before you share it:  xz -dc {path} | python3 -m json.tool | less\n"
        f"Replay it:                    {COMMAND} lab replay {path}"
    )
    if not has_same_plans(recording, shared):
        print("Text was also removed from a plan, so a replay may not show that the plan ran.")
    return 0
