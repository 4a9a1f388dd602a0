"""``incident``: lists and shows past incidents, and exports them as postmortems."""

import argparse
import csv
import io
import os
import shutil
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from heapq import merge
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec
import platformdirs

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_connect, run_remotely
from engine.cli.common.service_argument import entry_for, service_argument
from engine.cli.incident.report import since_ms
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import replace_file
from engine.core.redacted_fields import redact_fields
from engine.core.types import FaultKind
from engine.stream import local_instances
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.incident_status import duration_label
from engine.stream.labels import status_label
from engine.stream.past_incidents import PastIncident, PastIncidentFilter
from engine.stream.remote_queries import CLIENT_COLUMNS_ENV

if TYPE_CHECKING:
    from engine.reports.incidents.postmortem.history import IncidentHistory
    from engine.reports.incidents.postmortem.model import Postmortem


STDOUT = "-"
MAX_TEMPLATE_BYTES = 1 << 20
"""Maximum size of a postmortem template. It allows for an embedded image."""
MIN_WIDTH, WIDEST = 60, 140
"""Minimum and maximum width of an incident's text on a terminal."""
_NOISE = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent has observed."""
MAX_NAMED = 5
_COLUMNS = ("incident", "started", "duration", "severity", "status", "title", "fix")
_CSV = ("key", "title", "status", "opened", "closed", "service", "kind", "repair", "severity")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="list|show|export", required=True)
    listing = actions.add_parser("list", help="list open and past incidents, newest first")
    listing.add_argument(
        "words",
        nargs="*",
        metavar="WORD",
        help="list only incidents that match all of these search terms",
    )
    listing.add_argument(
        "--service",
        type=service_argument,
        metavar="NAME",
        default="",
        help="list only incidents that involve this service",
    )
    listing.add_argument(
        "--kind",
        choices=[str(kind) for kind in FaultKind],
        default="",
        help="list only incidents with this type of suspected fault",
    )
    listing.add_argument(
        "--since",
        type=since_ms,
        default=0,
        metavar="TIME",
        help="list only incidents since this time, such as 2026-05-01, 2026-05-01T03:00 or 36h (default: all)",
    )
    listing.add_argument(
        "--all",
        action="store_true",
        help="also list unconfirmed incidents, which only one of the agents detected",
    )
    listing.add_argument(
        "--json",
        metavar="FILE",
        help="write the incident list to FILE as JSON; use '-' for standard output",
    )
    listing.add_argument(
        "--csv",
        metavar="FILE",
        help="write the incident list to FILE as CSV; use '-' for standard output",
    )
    add_ledger_arguments(listing, elsewhere=True)

    show = actions.add_parser("show", help="show the summary and timeline of one incident")
    add_incident_arguments(show)
    show.add_argument(
        "--evidence",
        action="store_true",
        help="print the evidence saved during the incident (check results, process lists and "
        "stack traces) instead of the summary and timeline",
    )
    show.add_argument("--json", action="store_true", help="print the incident's data as JSON")

    export = actions.add_parser("export", help="write the postmortem of one incident")
    add_incident_arguments(export)
    export.add_argument(
        "--format",
        choices=("md", "html", "json"),
        default="md",
        help="choose the output format (default: md, which is Markdown)",
    )
    export.add_argument(
        "--out",
        type=Path,
        metavar="FILE",
        help="write the postmortem to FILE (default: standard output)",
    )
    export.add_argument(
        "--template",
        type=Path,
        metavar="FILE",
        help=(
            "format the postmortem with this template file, in which $name placeholders are "
            "filled in"
        ),
    )
    export.add_argument(
        "--certificates",
        type=Path,
        metavar="DIR",
        help=(
            "also write the agents' signed decisions (certificates) for the incident to "
            "this directory; 'admin verify' checks them"
        ),
    )


def add_incident_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments that select one incident and the time zone in which it is shown."""
    parser.add_argument(
        "incident",
        nargs="?",
        metavar="ID",
        help="select the incident by ID or number, such as shop/payments#7 or 7 (default: the newest)",
    )
    parser.add_argument(
        "--utc", action="store_true", help="show times in UTC (default: your time zone)"
    )
    add_ledger_arguments(parser, elsewhere=True)


def add_ledger_arguments(parser: argparse.ArgumentParser, *, elsewhere: bool = False) -> None:
    """Add ``--data-dir`` and ``--ledger``, which select the ledger to read.

    If ``elsewhere`` is true, also add ``--connect``, which selects a remote engine.
    """
    source_group = parser.add_mutually_exclusive_group()
    source_group.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select a running or stopped Incident Commander instance by its data directory "
            "(default: the newest running instance, else the newest stopped one)"
        ),
    )
    source_group.add_argument(
        "--ledger",
        type=Path,
        metavar="LEDGER",
        help=(
            "read incidents from this ledger file (the signed audit log) instead of a data "
            "directory"
        ),
    )
    if elsewhere:
        add_connect(source_group)


def run(args: argparse.Namespace) -> int:
    """List, show or export incidents.

    Raises:
        CommandError: There is no such ledger or incident, or a file is invalid.
    """
    if (code := run_remotely(args)) is not None:
        return code
    from engine.cli.incident.host_outages import describe_outage, outage_rows
    from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at

    ledger = args.ledger or ledger_at(args.data_dir or default_data_dir())
    outages = outage_rows(ledger)
    if args.action == "show" and (named := [it for it in outages if it.key == args.incident]):
        print(_as_json(named[0]) if args.json else f"{describe_outage(named[0])}\n", end="")
        return 0
    try:
        past = IncidentHistory(ledger, for_people=True)
        try:
            rows = past.all(_progress)
            _progress("")
            if args.action == "list":
                args.service = args.service and entry_for(past.fleet, args.service)

                rows = list(merge(rows, outages[::-1], key=lambda it: -it.opened_ms))
                _list(rows, args, "log ends" if past.is_copy else "open")
            else:
                _show_or_export(past, find_incident_key(rows, args.incident), args)
        finally:
            past.close()
    except Malformed as error:
        raise CommandError(str(error)) from None
    return 0


def terminal_width(piped: int) -> int:
    """Return the width of the user's terminal in columns, or the default ``piped`` if there is none.

    When the command runs on behalf of a remote user, this is the width of that user's terminal.
    """
    if sys.stdout.isatty():
        return shutil.get_terminal_size().columns
    requested_columns = os.environ.get(CLIENT_COLUMNS_ENV, "")
    return int(requested_columns) if requested_columns.isdecimal() else piped


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()


def default_data_dir() -> Path:
    """Return the data directory of the newest running instance, or else the one with the newest ledger.

    Raises:
        CommandError: No data directory was found.
    """
    live = local_instances.live_instances()
    if live:
        return live[0].paths.private
    state = platformdirs.user_state_path("incident-commander")
    ledgers = [*state.glob("*/engine/ledger.sqlite"), *state.glob("drills/*/ledger.sqlite")]
    if not ledgers:
        raise CommandError(
            "no instance was found for this user. Use sudo if root started it, select one with "
            f"--data-dir, or start the demo: {COMMAND} demo"
        )
    newest = max(ledgers, key=lambda path: path.stat().st_mtime)
    directory = newest.parent.parent if newest.parent.name == "engine" else newest.parent
    print(f"no instance is running; using the newest stopped one: {directory}", file=sys.stderr)
    return directory


def find_incident_key(rows: Sequence[PastIncident], wanted: str | None) -> str:
    """Return the full ID of the incident that the user selected by ID or number in ``wanted``.

    If ``wanted`` is None, select the newest incident that more than one agent has observed.

    Raises:
        CommandError: No incident matches, or several do.
    """
    if wanted is None:
        real_incidents = [row for row in rows if row.status not in _NOISE]
        if not real_incidents:
            raise CommandError("there are no incidents yet")
        return real_incidents[0].key
    found = [row.key for row in rows if wanted in (row.key, row.number, f"#{row.number}")]
    if len(found) == 1:
        return found[0]
    known = ", ".join(row.key for row in rows[:5]) or "none"
    raise CommandError(
        f"incident {wanted!r} was not found. The newest incidents are: {known}", exit_code=2
    )


# --- Listing --------------------------------------------------------------------------------------


def _list(rows: Sequence[PastIncident], args: argparse.Namespace, lasting: str) -> None:
    wanted = PastIncidentFilter(tuple(args.words), args.service, args.kind, args.since)
    found = [row for row in rows if wanted.fits(row) and (args.all or row.status not in _NOISE)]
    if args.json is not None:
        _write(args.json, _as_json(found))
    if args.csv is not None:
        _write(args.csv, _as_csv(found))
    if args.json is None and args.csv is None:
        print(
            "\n".join(_as_table(found, lasting))
            if found
            else f"none of the {len(rows)} incidents matches"
        )
    if undated := [f"#{row.number}" for row in found if not row.times_observed]:
        from engine.consensus.state_machine.entry_times import RECEIPT_NOTE

        which = ", ".join(undated) if len(undated) <= MAX_NAMED else f"{len(undated)} incidents"
        print(f"{which}: {RECEIPT_NOTE}", file=sys.stderr)


def _as_table(rows: Sequence[PastIncident], lasting: str) -> list[str]:
    from engine.reports.incidents.postmortem.escaping import plain

    cells: list[tuple[str, ...]] = [_COLUMNS]
    for row in rows:
        took = duration_label(row) if row.closed_ms else lasting
        began = f"{datetime.fromtimestamp(row.opened_ms / 1_000).astimezone():%Y-%m-%d %H:%M:%S}"
        severity = SEVERITY_NAMES.get(row.severity, "-")
        cells.append(
            (row.key, began, took, severity, status_label(row.shown_status), row.title, row.done)
        )
    sizes = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return [
        "  ".join(f"{plain(it):<{size}}" for it, size in zip(row, sizes, strict=True)).rstrip()
        for row in cells
    ]


def _as_json(value: object) -> str:
    return msgspec.json.format(msgspec.json.encode(redact_fields(value))).decode() + "\n"


def _as_csv(rows: Sequence[PastIncident]) -> str:
    from engine.reports.incidents.postmortem.escaping import escape_cell

    file = io.StringIO()
    writer = csv.writer(file)
    writer.writerow(_CSV)
    for row in map(redact_fields, rows):
        times = [_iso(at_ms) if at_ms else "" for at_ms in (row.opened_ms, row.closed_ms)]
        texts = (row.key, row.title, row.status, *times, row.service, row.kind, row.repair)
        writer.writerow([*map(escape_cell, texts), row.severity or ""])
    return file.getvalue()


def _iso(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1_000, UTC).isoformat(timespec="seconds")


def _write(target: str, text: str) -> None:
    if target == STDOUT:
        sys.stdout.write(text)
    else:
        replace_file(Path(target), text)


# --- Single incident ------------------------------------------------------------------------------


def _show_or_export(past: IncidentHistory, key: str, args: argparse.Namespace) -> None:
    from engine.reports.incidents.postmortem.as_text import WIDTH
    from engine.reports.incidents.postmortem.history import zone_at
    from engine.reports.incidents.postmortem.log_examples import with_log_examples
    from engine.reports.incidents.postmortem.snapshot_blocks import snapshots_as_text
    from engine.reports.incidents.postmortem.snapshots import with_snapshots
    from engine.reports.incidents.postmortem.stored_opinions import with_opinion
    from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem

    postmortem = with_snapshots(with_log_examples(past.postmortem(key), past.ledger), past.ledger)
    postmortem = with_opinion(postmortem, past.ledger)
    zone = UTC if args.utc else zone_at(postmortem.began_ms)
    if args.action == "show" and args.evidence and not args.json:
        print(snapshots_as_text(postmortem.snapshots, zone))
        return
    if args.action == "show" and args.json:
        print(_as_json(postmortem), end="")
        return
    if args.action == "show":
        width = terminal_width(WIDTH)
        print(
            render_postmortem(
                postmortem, DocumentFormat.TEXT, zone, width=min(max(width, MIN_WIDTH), WIDEST)
            ),
            end="",
        )
        return
    if args.certificates is not None:
        _write_certificates(postmortem, past.ledger, args.certificates)
    if args.format == "json":
        if args.template is not None:
            raise CommandError(
                "--template works with Markdown and HTML, not with JSON", exit_code=2
            )
        text = _as_json(postmortem)
    else:
        own = _template(args.template)
        try:
            text = render_postmortem(postmortem, DocumentFormat(args.format), zone, own)
        except Malformed as error:
            where = "" if args.template is None else f"{args.template}: "
            raise CommandError(f"{where}{error}", exit_code=2) from None
    _write(STDOUT if args.out is None else str(args.out), text)


def _template(path: Path | None) -> str | None:
    if path is None:
        return None
    try:
        return read_bounded_text(path, MAX_TEMPLATE_BYTES, "use a smaller template")
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None


def _write_certificates(postmortem: Postmortem, ledger: Path, directory: Path) -> None:
    """Write the certificates (the agents' signed decisions) of the postmortem ``postmortem`` to ``directory``.

    The cluster configurations that are needed to verify them are written too.
    """
    from engine.consensus.ledger.epoch_file import EPOCHS_FILE_NAME
    from engine.reports.incidents.postmortem.sections import certificate_file

    directory.mkdir(parents=True, exist_ok=True)
    files = {
        f"certificate-{it.digest[:12]}.json": certificate_file(it.certificate)
        for it in postmortem.certificates
    }
    if any(it.certificate.body.epoch for it in postmortem.certificates):
        beside = (
            ledger.absolute().parent / EPOCHS_FILE_NAME,
            ledger.absolute().parent.parent / EPOCHS_FILE_NAME,
        )
        files |= {path.name: path.read_text() for path in beside if path.is_file()}
    for name, content in files.items():
        replace_file(directory / name, content)
        print(f"wrote {directory / name}", file=sys.stderr)
    if not files:
        print(
            "the incident has no certificates, because the agents agreed on no action",
            file=sys.stderr,
        )
