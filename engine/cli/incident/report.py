"""``incident report``: compares the fixes that the agents proposed with what operators did."""

import argparse
import re
import sys
import time
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from engine.cli import CommandError
from engine.cli.common.component import find_instance
from engine.cli.common.engine_selection import add_engine_arguments, run_remotely
from engine.cli.maintenance.start import parse_duration_argument
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.quantities import UNITS_S
from engine.stream.labels import status_label

if TYPE_CHECKING:
    from engine.reports.incidents.views.report import ActualOutcome, IncidentReportRow, PlanAccuracy


DAY_S = UNITS_S["d"]
_SPECIAL = re.compile(r"([\\`*_{}\[\]<>#|~&!])")
"""Matches the characters that are special in Markdown."""
ReportRows = Sequence[tuple["IncidentReportRow", "ActualOutcome"]]


def since_ms(text: str) -> int:
    """Parse ``2026-05-01``, ``2026-05-01T03:00`` or an age such as ``36h`` into Unix milliseconds.

    Raises:
        ArgumentTypeError: ``text`` is neither a date nor a duration.
    """
    try:
        return int(datetime.fromisoformat(text).timestamp() * 1_000)
    except ValueError, OverflowError, OSError:
        pass
    try:
        return int(time.time() - parse_duration_argument(text)) * 1_000
    except argparse.ArgumentTypeError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a time. Examples: 2026-05-01, 2026-05-01T03:00, 36h"
        ) from None


def add_arguments(parser: argparse.ArgumentParser) -> None:
    span = parser.add_mutually_exclusive_group()
    span.add_argument(
        "--day", action="store_true", help="report the incidents of the last 24 hours (default)"
    )
    span.add_argument(
        "--week", action="store_true", help="report the incidents of the last seven days"
    )
    span.add_argument(
        "--since",
        type=since_ms,
        metavar="TIME",
        help="report the incidents since this time, such as 2026-05-01, 2026-05-01T03:00 or 36h",
    )
    parser.add_argument(
        "--format",
        choices=["text", "md"],
        default="text",
        help="print plain text or Markdown (default: text)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Print the report that compares the agents' proposed fixes with what operators did.

    Raises:
        CommandError: There is no instance, or its ledger cannot be read.
    """
    if (code := run_remotely(args)) is not None:
        return code
    paths = find_instance(args.data_dir)
    now_ms = int(time.time() * 1_000)
    start_ms = args.since
    if start_ms is None:
        start_ms = now_ms - 1_000 * DAY_S * (7 if args.week else 1)
    try:
        report_rows = read_report_rows(paths, start_ms, now_ms)
    except Malformed as error:
        raise CommandError(str(error)) from None
    lines = format_markdown if args.format == "md" else format_text
    print("\n".join(lines(report_rows, start_ms)))
    from engine.cli.incident.host_outages import describe_outage, outage_rows

    for row in outage_rows(paths.engine_ledger):
        if (row.closed_ms or now_ms) >= start_ms:
            print(f"\n{(_escaped if args.format == 'md' else _plain)(describe_outage(row))}")
    return 0


def read_report_rows(paths: DataPaths, start_ms: int, now_ms: int) -> ReportRows:
    """Return each incident since ``start_ms``, paired with what actually happened to the service.

    Raises:
        Malformed: The ledger, or a file next to it, cannot be used.
    """
    # These imports take half a second, which would slow down --help.
    from engine.config.loader import settings_of
    from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
    from engine.consensus.ledger.replay import Replay
    from engine.consensus.state_machine import IncidentStateMachine
    from engine.consensus.state_machine.entry_times import RECEIPT_NOTE, with_timestamps
    from engine.core.signing import Ed25519Verifier
    from engine.reports.incidents.replay import read_bootstrap_files, read_stamped
    from engine.reports.incidents.state_history import read_process_changes
    from engine.reports.incidents.views.report import IncidentReportBuilder, actual_outcome

    genesis, entries = read_stamped(paths.engine_ledger)
    rules, manifest, doubts = read_bootstrap_files(paths.engine_ledger, genesis)
    for doubt in doubts:
        print(f"report: {doubt}", file=sys.stderr)
    verifier = Ed25519Verifier()
    replay = Replay(
        IncidentStateMachine(genesis, rules, manifest, verifier, make_evidence_checker(verifier))
    )
    settings = settings_of(paths)
    accounts = IncidentReportBuilder(
        replay.state_machine, settings.resources if settings is not None else {}
    )
    for entry, timestamp, _ in with_timestamps(
        ((entry, at_ms, None) for entry, _, at_ms in entries), genesis
    ):
        accounts.take(replay.apply(entry), timestamp)
    if not all(it.times_observed for it in accounts.since(start_ms)):
        print(f"report: some {RECEIPT_NOTE}", file=sys.stderr)
    runs = read_process_changes(paths.state_history)
    ours = frozenset[int]().union(*(it.own_pids for it in accounts.found.values()))
    return [(it, actual_outcome(it, runs, now_ms, ours)) for it in accounts.since(start_ms)]


# --- Formatting -----------------------------------------------------------------------------------


def format_text(report_rows: ReportRows, start_ms: int) -> Iterator[str]:
    """Yield the lines of the report as plain text."""
    yield _summary(report_rows, start_ms)
    for account, other in report_rows:
        yield ""
        yield _plain(f"{_span(account)}  {account.title}  ({account.key})")
        for name, words in _facts(account, other):
            yield f"  {name:<12}{_plain(words)}"
    fits = _fits(report_rows)
    if fits:
        yield ""
        width = max(len(name) for name, _ in fits)
        yield f"{'proposed fix':<{width}}  right  wrong  unknown"
        for name, fit in fits:
            yield f"{name:<{width}}  {fit.fits:>5}  {fit.fails:>5}  {fit.unknown:>7}"


def format_markdown(report_rows: ReportRows, start_ms: int) -> Iterator[str]:
    """Yield the lines of the report as Markdown."""
    yield f"# {_summary(report_rows, start_ms)}"
    for account, other in report_rows:
        yield f"\n## {_escaped(f'{_span(account)} {account.title}')}\n"
        yield f"- incident: {_escaped(account.key)}"
        for name, words in _facts(account, other):
            yield f"- {name}: {_escaped(words)}"
    fits = _fits(report_rows)
    if fits:
        yield "\n| proposed fix | right | wrong | unknown |\n| --- | --- | --- | --- |"
        for name, fit in fits:
            yield f"| {_escaped(name)} | {fit.fits} | {fit.fails} | {fit.unknown} |"


def _summary(report_rows: ReportRows, start_ms: int) -> str:
    count = f"{len(report_rows) or 'no'} incident{'' if len(report_rows) == 1 else 's'}"
    return f"{count} since {_clock(start_ms, '%a %d %b %H:%M')}"


def _facts(account: IncidentReportRow, other: ActualOutcome) -> Iterator[tuple[str, str]]:
    if account.plan:
        yield "proposed", f"{account.plan}, at {_clock(account.planned_ms)}"
    else:
        yield "proposed", "no fix"
    if account.done:
        yield "", "the fix was applied"
    if account.failed:
        yield "", "the fix was attempted, but failed"
    for words in other.words:
        yield "observed", words
    for words in account.notes:
        yield "responders", words
    yield "outcome" if account.closed_ms else "status", status_label(account.shown_status)


def _fits(report_rows: ReportRows) -> list[tuple[str, PlanAccuracy]]:
    from engine.reports.incidents.views.report import tally_plan_accuracy

    return [
        (f"{service} {repair}", fit)
        for (service, repair), fit in tally_plan_accuracy(report_rows).items()
    ]


def _span(account: IncidentReportRow) -> str:
    end = _clock(account.closed_ms) if account.closed_ms else "now"
    return f"{_clock(account.opened_ms, '%a %d %b %H:%M:%S')} to {end}"


def _clock(at_ms: int, form: str = "%H:%M:%S") -> str:
    return datetime.fromtimestamp(at_ms / 1_000).astimezone().strftime(form)


def _plain(text: str) -> str:
    """Replace unprintable characters with spaces. User text may contain escape codes and newlines."""
    return "".join(it if it.isprintable() else " " for it in text)


def _escaped(text: str) -> str:
    """Escape ``text`` so that Markdown renders it literally."""
    return _SPECIAL.sub(r"\\\1", _plain(text))
