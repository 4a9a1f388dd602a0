"""``incident runbook``: searches runbooks and similar past incidents."""

import argparse
import sys
import textwrap
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import run_remotely
from engine.cli.incident.history import (
    MIN_WIDTH,
    WIDEST,
    add_ledger_arguments,
    default_data_dir,
    terminal_width,
)
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.types import FaultKind

if TYPE_CHECKING:
    from collections.abc import Sequence

    from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchMatch
    from engine.reports.incidents.runbooks.instance_search import InstanceRunbookSearch
    from engine.stream.past_incidents import PastIncident


DEFAULT_LIMIT = 5
MAX_LIMIT = 100
MAX_LEFT_OUT = 3
PIPED_WIDTH = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "words",
        nargs="*",
        metavar="WORD",
        help=(
            "search runbooks and past incidents for this description of a problem (default: "
            "the newest incident)"
        ),
    )
    parser.add_argument(
        "--dir",
        dest="directory",
        type=Path,
        metavar="DIR",
        help=(
            "search the Markdown runbooks in this directory (default: the directory in the "
            "[runbooks] settings)"
        ),
    )
    parser.add_argument(
        "--model",
        metavar="NAME",
        default="",
        help="also search by meaning with this local embedding model, such as Xenova/all-MiniLM-L6-v2 "
        "or a directory (default: model in the [runbooks] settings)",
    )
    parser.add_argument(
        "--service",
        metavar="NAME",
        default="",
        help="show only runbooks and incidents that apply to this service or to all services",
    )
    parser.add_argument(
        "--kind",
        choices=[str(kind) for kind in FaultKind],
        default="",
        help="show only runbooks and incidents for this type of fault",
    )
    parser.add_argument(
        "--limit",
        type=_parse_limit,
        default=DEFAULT_LIMIT,
        metavar="N",
        help=f"show at most N runbooks and N past incidents (default: {DEFAULT_LIMIT})",
    )
    parser.add_argument("--json", action="store_true", help="print the results as JSON")
    add_ledger_arguments(parser, elsewhere=True)


def _parse_limit(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) <= MAX_LIMIT:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {MAX_LIMIT}")
    return int(text)


def run(args: argparse.Namespace) -> int:
    """Search runbooks and past incidents, and print the matches. Return 1 if there are none.

    Raises:
        CommandError: There is neither an instance nor a runbook directory, or one cannot be read.
    """
    if args.directory is None and (code := run_remotely(args)) is not None:
        return code
    from engine.reports.incidents.runbooks.instance_search import InstanceRunbookSearch

    ledger = _ledger(args)
    try:
        incidents = _incidents(ledger)
        runbook_search = InstanceRunbookSearch(ledger, args.directory, _progress, args.model)
        runbook_search.take_incidents(incidents)
    except Malformed as error:
        raise CommandError(str(error)) from None
    _progress("")
    try:
        question, newest = _question(args, incidents)
        found = [
            it
            for it in _search_each_source(runbook_search, question, args.limit)
            if it.entry.key != newest
        ]
        if args.json:
            print(msgspec.json.format(msgspec.json.encode(found)).decode())
        else:
            _show(
                found, question, runbook_search, f" --ledger {args.ledger}" if args.ledger else ""
            )
    finally:
        runbook_search.close()
    return 0 if found else 1


def _incidents(ledger: Path | None) -> Sequence[PastIncident]:
    from engine.reports.incidents.postmortem.history import IncidentHistory

    if ledger is None:
        return ()
    past = IncidentHistory(ledger)
    try:
        return past.all(_progress)
    finally:
        past.close()


def _ledger(args: argparse.Namespace) -> Path | None:
    """Return the ledger whose incidents are searched, or None if there is only a runbook directory."""
    from engine.reports.incidents.postmortem.history import ledger_at

    if args.ledger is not None:
        return Path(args.ledger)
    try:
        return ledger_at(args.data_dir or default_data_dir())
    except CommandError:
        if args.directory is None:
            raise
        return None


def _question(
    args: argparse.Namespace, incidents: Sequence[PastIncident]
) -> tuple[RunbookQuery, str]:
    """Return the runbook search query, and the ID of the incident that it was built from.

    If the user gave search terms, the query is built from those and the ID is "". Otherwise it
    describes the newest confirmed incident.
    """
    from engine.reports.incidents.runbooks.entry import RunbookQuery
    from engine.reports.incidents.runbooks.incident_entries import is_confirmed_incident
    from engine.reports.incidents.runbooks.keyword_search import query_for_incident

    if args.words:
        return RunbookQuery(" ".join(args.words), args.service, args.kind), ""
    if args.service or args.kind:
        return RunbookQuery(f"{args.service} {args.kind}".strip(), args.service, args.kind), ""
    newest = next(filter(is_confirmed_incident, incidents), None)
    if newest is None:
        raise CommandError(
            f"there are no incidents yet. Describe the problem instead: {COMMAND} "
            'incident runbook "checkout slow"',
            exit_code=2,
        )
    print(f"results for {newest.key}, {newest.title}:\n", file=sys.stderr)
    return query_for_incident(newest), newest.key


def _search_each_source(
    runbook_search: InstanceRunbookSearch, question: RunbookQuery, limit: int
) -> list[SearchMatch]:
    """Search runbooks, past incidents and recurring patterns separately, with a result limit for each.

    This keeps many matching incidents from crowding out a runbook.
    """
    from engine.reports.incidents.runbooks.entry import SearchEntrySource

    return [
        it
        for source in SearchEntrySource
        for it in runbook_search.find(msgspec.structs.replace(question, source=source), limit)
    ]


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()


# --- Output ---------------------------------------------------------------------------------------


def _show(
    found: Sequence[SearchMatch],
    question: RunbookQuery,
    runbook_search: InstanceRunbookSearch,
    where: str,
) -> None:
    from engine.reports.incidents.postmortem.escaping import plain
    from engine.reports.incidents.runbooks.entry import SearchEntrySource

    width = terminal_width(PIPED_WIDTH)
    width = min(max(width, MIN_WIDTH), WIDEST)
    titles = {
        SearchEntrySource.RUNBOOK: "RUNBOOKS",
        SearchEntrySource.INCIDENT: "SIMILAR PAST INCIDENTS",
        SearchEntrySource.PATTERN: "RECURRING INCIDENTS",
    }
    for source, title in titles.items():
        them = [it for it in found if it.entry.source is source]
        if them:
            print(f"{title}\n")
        for it in them:
            print(textwrap.shorten(plain(it.entry.title), width))
            command = where if source is not SearchEntrySource.RUNBOOK else ""
            print(f"  {plain(runbook_search.location_of(it.entry))}{command}")
            print(textwrap.indent(textwrap.fill(plain(it.excerpt), width - 2), "  "), end="\n\n")
    if not found:
        print(f"no matches for “{plain(question.text)}” in {len(runbook_search)} entries")
    if runbook_search.runbooks is None:
        hint = (
            "no runbook directory is configured. Use --dir, or set [runbooks] folder = "
            '"..." in the settings'
        )
        print(hint, file=sys.stderr)
    if runbook_search.status_text:
        print(f"semantic search: {plain(runbook_search.status_text)}", file=sys.stderr)
    for file in runbook_search.left_out[:MAX_LEFT_OUT]:
        print(f"skipped: {plain(file)}", file=sys.stderr)
    if len(runbook_search.left_out) > MAX_LEFT_OUT:
        print(f"skipped: {len(runbook_search.left_out) - MAX_LEFT_OUT} more", file=sys.stderr)
