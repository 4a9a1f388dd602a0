"""``change list`` and ``change show``: read the change log."""

import argparse
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from datetime import datetime
from itertools import islice
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, run_remotely
from engine.cli.common.service_argument import selected_entry, service_argument
from engine.cli.incident.history import STDOUT, default_data_dir, terminal_width
from engine.cli.incident.report import since_ms
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths
from engine.core.types import ChangeKind, ChangeVerdict
from engine.observe.changes.store.change_log import read_coverage
from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.change_text import (
    as_one_change,
    change_statement,
    describe_owner,
    manual_undo,
    shared_edits,
    undo_advice,
    verdict_label,
)
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.summary.names import labelled_change
from engine.reports.incidents.change_history import LATEST_MS, changes_with_prefix, logged_changes
from engine.reports.incidents.change_verification import find_change
from engine.reports.incidents.postmortem.escaping import plain
from engine.stream.changes import PENDING, ShownChange

DEFAULT_LIMIT = 50
MIN_SUMMARY_WIDTH = 30
PIPED_WIDTH = 10_000
"""Output that is not for a terminal is not shortened."""
_COLUMNS = ("change", "time", "service", "kind", "verdict", "author", "summary")


def add_list_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``change list``."""
    parser.add_argument(
        "--service",
        type=service_argument,
        metavar="NAME",
        default="",
        help="list only the changes of this service",
    )
    parser.add_argument(
        "--kind",
        choices=[str(it) for it in ChangeKind],
        metavar="KIND",
        help=f"list only changes of this kind: {', '.join(ChangeKind)}",
    )
    parser.add_argument(
        "--verdict",
        choices=[*map(str, ChangeVerdict), PENDING],
        help="list only changes with this verdict",
    )
    parser.add_argument(
        "--since",
        type=since_ms,
        default=0,
        metavar="TIME",
        help="list only changes since this time, such as 2026-05-01, 2026-05-01T03:00 or 36h (default: all)",
    )
    parser.add_argument(
        "--until",
        type=since_ms,
        default=LATEST_MS,
        metavar="TIME",
        help="list only changes until this time (default: now)",
    )
    parser.add_argument(
        "--limit",
        type=_count,
        default=DEFAULT_LIMIT,
        metavar="N",
        help=f"list at most N changes; 0 lists all (default: {DEFAULT_LIMIT})",
    )
    parser.add_argument(
        "--json",
        nargs="?",
        const=STDOUT,
        metavar="FILE",
        help="write the changes with their diffs to FILE as JSON (default: standard output)",
    )
    add_engine_arguments(parser)
    parser.set_defaults(change=None)


def add_show_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``change show``."""
    parser.add_argument("change", metavar="ID", help="select the change by the start of its id")
    parser.add_argument("--json", action="store_true", help="print the change as JSON")
    add_engine_arguments(parser)


def _count(text: str) -> int:
    if not text.isdecimal() or len(text) > 9:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of changes, such as 20")
    return int(text)


def run(args: argparse.Namespace) -> int:
    """List changes, or show one.

    Raises:
        CommandError: There is no such instance, service or change, or the change log is damaged.
    """
    if args.json == STDOUT:  # A remote engine accepts only the form that names no file.
        words = (it for it in args.arguments if it != STDOUT and not it.startswith("--json"))
        args.arguments = [*words, f"--json={STDOUT}"]
    if (code := run_remotely(args)) is not None:
        return code
    paths = DataPaths(args.data_dir or default_data_dir())
    if not paths.engine_ledger.is_file():
        raise CommandError(f"{args.data_dir or paths.root}: not the data directory of an instance")
    try:
        if args.change is None:
            _list(paths, args)
            return 0
        matches = changes_with_prefix(paths.engine_ledger, args.change)
    except Malformed as error:
        raise CommandError(str(error)) from None
    try:
        change = find_change(matches, args.change)
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    print(as_json(change) if args.json else "\n".join(_details(*_labelled(paths, [change]))))
    return 0


def as_json(value: object) -> str:
    """Return ``value`` as indented JSON."""
    return msgspec.json.format(msgspec.json.encode(value)).decode()


def _list(paths: DataPaths, args: argparse.Namespace) -> None:
    args.service = args.service and _known_service(paths, args.service)
    matches = (
        it
        for it in logged_changes(paths.engine_ledger, args.service, args.since, args.until)
        if args.kind in (None, it.kind) and args.verdict in (None, it.verdict)
    )
    found = list(islice(matches, args.limit or None))
    if args.json is not None:
        if args.json == STDOUT:
            print(as_json(found))
        else:
            replace_file(Path(args.json), as_json(found) + "\n")
        return
    coverage = read_coverage(paths.change_log)
    if found:
        print("\n".join(_table(_labelled(paths, found), terminal_width(PIPED_WIDTH))))
    elif coverage.since_ms:
        print(f"No change matches. Changes are recorded since {_time(coverage.since_ms)}.")
    else:
        print("No machine has reported to the change log yet.")
    # A remote user receives only standard output.
    notes = sys.stdout if terminal_width(0) else sys.stderr
    if next(matches, None) is not None:
        print("Older changes are not listed. To list all, add --limit 0.", file=notes)
    for sentence in coverage.unreadable:
        print(f"Note: {plain(sentence)}", file=notes)


def _known_service(paths: DataPaths, name: str) -> str:
    """Return the entry for ``name``. A misspelled name must not look like one without changes."""
    if next(logged_changes(paths.engine_ledger, name, page=1), None) is not None:
        with suppress(Malformed):
            if (fleet := _read_fleet(paths)).spec(name) is not None:
                return selected_entry(fleet, name)
        return name
    fleet = _read_fleet(paths)
    name = selected_entry(fleet, name)
    if fleet.spec(name) is None:
        message = f"unknown service {name!r}. To list the services, run: {COMMAND} fleet show"
        raise CommandError(message, exit_code=2)
    return name


def _read_fleet(paths: DataPaths) -> Manifest:
    from engine.reports.incidents.postmortem.history import IncidentHistory

    with closing(IncidentHistory(paths.engine_ledger)) as history:
        return history.fleet


def _labelled(paths: DataPaths, changes: list[ShownChange]) -> list[ShownChange]:
    """Return ``changes`` with the labels of instances. The change log stays readable without the ledger."""
    try:
        fleet = _read_fleet(paths)
    except Malformed:
        return changes
    return [labelled_change(fleet, it) for it in changes]


def _table(changes: Sequence[ShownChange], width: int) -> Iterator[str]:
    rows: list[tuple[str, ...]] = [_COLUMNS]
    for it in map(as_one_change, shared_edits(changes)):
        cells = (it.short_id, _time(it.at_ms), it.label, it.kind, verdict_label(it))
        rows.append(tuple(map(plain, (*cells, it.author or "-", it.summary))))
    sizes = [max(map(len, column)) for column in zip(*rows, strict=True)][:-1]
    room = width - sum(sizes) - 2 * len(sizes)
    for *first, summary in rows:
        start = "  ".join(f"{it:<{size}}" for it, size in zip(first, sizes, strict=True))
        if room >= MIN_SUMMARY_WIDTH:
            yield f"{start}  {_shortened(summary, room)}".rstrip()
        else:
            yield start.rstrip()
            yield f"    {_shortened(summary, width - 4)}"


def _shortened(text: str, width: int) -> str:
    return text if len(text) <= width else f"{text[: width - 1]}…"


def _details(change: ShownChange) -> Iterator[str]:
    versions = f"{change.old_version or '?'} → {change.new_version}" if change.new_version else ""
    rows = [
        ("change", change.short_id),
        ("kind", change.kind),
        ("object", change.name),
        ("version", versions),
        ("node", change.node),
        ("author", change.author or ("Incident Commander" if change.is_undo else "unknown")),
        ("changed", _time(change.at_ms)),
        ("loaded", _time(change.loaded_ms)),
        ("judged", _time(change.judged_ms)),
        ("undone", _time(change.reverted_ms)),
        ("owner", describe_owner(change.owner) if change.owner else ""),
    ]
    yield plain(change_statement(change))
    yield ""
    yield from (f"{name:<9}{plain(value)}" for name, value in rows if value)
    yield from _section("VERDICT", change.verdict_text.splitlines())
    yield from _section("DIFF", change.diff.expandtabs(4).splitlines())
    if not change.reverted_ms and not change.is_undo:
        manual = manual_undo(change) if change.can_undo else ""
        steps = [capitalize_first(undo_advice(change)), *([f"Or {manual}"] if manual else [])]
        yield from _section("UNDO", steps)


def _section(title: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield from ("", title, *map(plain, lines))


def _time(at_ms: int) -> str:
    return (
        f"{datetime.fromtimestamp(at_ms / 1_000).astimezone():%Y-%m-%d %H:%M:%S}" if at_ms else ""
    )
