"""Extra inputs for a backtest: CSV or JSON lists of releases and past pages, git tags and logs."""

import asyncio
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from engine.cli import CommandError
from engine.core.codec import Malformed

if TYPE_CHECKING:
    from engine.observe.telemetry.context import ChangeEvent
    from engine.observe.telemetry.service_names import ServiceNames
    from engine.reports.backtest.analysis import CountedLogLine
    from engine.reports.backtest.past_alerts import PastAlert
    from engine.reports.backtest.source_coverage import SourceCoverage


MAX_TABLE_BYTES = 64 << 20


class BacktestInputs:
    """The past releases and on-call pages that the user supplies for a backtest.

    They come from CSV or JSON files and from git repositories, where each tag counts as a release.
    """

    def __init__(self, releases: Sequence[Path], pages: Sequence[Path]) -> None:
        from engine.observe.telemetry.service_names import ServiceNames

        self._tags = {it: _tags(it) for it in releases if it.is_dir()}
        self._releases = {it: _text(it) for it in releases if not it.is_dir()}
        self._pages = {it: _text(it) for it in pages}
        self.notes: list[str] = []
        """Notes on input that was skipped or had to be guessed."""
        self.read(ServiceNames(()))

    def read(self, names: ServiceNames) -> tuple[list[ChangeEvent], list[PastAlert]]:
        """Return the past releases and on-call pages, matched to the given monitored services."""
        from engine.reports.backtest.tables import changes_in, pages_in
        from engine.reports.backtest.tags import releases_in

        changes, past_alerts, path = list["ChangeEvent"](), list["PastAlert"](), Path()
        self.notes = []
        for path, tags in self._tags.items():
            changes += releases_in(tags, path.resolve().name, names)
        try:
            for path, text in self._releases.items():
                releases = changes_in(text, names, None)
                changes += releases.found
                self.notes += (f"{path.name}: {it}" for it in releases.notes)
            for path, text in self._pages.items():
                pages = pages_in(text, names, None)
                past_alerts += pages.found
                self.notes += (f"{path.name}: {it}" for it in pages.notes)
        except Malformed as error:
            raise CommandError(f"{path}: {error}", exit_code=2) from None
        return sorted(changes, key=lambda it: it.at_s), past_alerts


def _tags(repository: Path) -> list[tuple[float, str, str]]:
    from engine.reports.incidents.git_changes import tags_in

    try:
        tags = tags_in(repository)
    except Malformed as error:
        raise CommandError(f"--releases {repository}: {error}", exit_code=2) from None
    if not tags:
        raise CommandError(f"--releases {repository}: the repository has no tags", exit_code=2)
    return tags


def _text(path: Path) -> str:
    from engine.core.io.bounded_files import read_bounded_bytes
    from engine.reports.backtest.tables import text_of

    try:
        remedy = "remove the rows from before the backtest period"
        data = read_bounded_bytes(path, MAX_TABLE_BYTES, remedy)
    except OSError as error:
        raise CommandError(f"cannot read {path}: {error.strerror}", exit_code=2) from None
    try:
        return text_of(data)
    except Malformed as error:
        raise CommandError(f"{path}: {error}", exit_code=2) from None


class LocalHistory(NamedTuple):
    """Log lines and service starts that this machine recorded during the backtest period."""

    lines: Sequence[CountedLogLine]
    starts: Sequence[ChangeEvent]
    reached: Sequence[SourceCoverage]


def read_local_history(
    logs: Sequence[str], kinds: Sequence[str], names: ServiceNames, from_s: int, to_s: int
) -> LocalHistory:
    """Read this machine's log lines and service starts between ``from_s`` and ``to_s``, for a backtest.

    ``logs`` lists log files as ``PATH`` or ``SERVICE=PATH``. ``kinds`` lists further sources:
    "journald", "docker" or "kubernetes".

    Raises:
        CommandError: A log cannot be matched to a service.
    """
    from engine.reports.backtest.local_history import (
        read_container_events,
        read_journal,
        read_log,
    )
    from engine.reports.backtest.log_counts import LogLineCounter
    from engine.reports.backtest.source_coverage import SourceCoverage

    tally, starts, reached = (
        LogLineCounter(from_s, to_s),
        list["ChangeEvent"](),
        list["SourceCoverage"](),
    )
    for path, service in [(_path(it), _service_of_log(it, names)) for it in logs]:
        print(f"reading {path} and its rotated copies", file=sys.stderr, flush=True)
        reached.append(read_log(path, service, from_s, tally))
    for kind in dict.fromkeys(kinds):
        if kind == "journald":
            reached.append(read_journal(names, from_s, to_s, tally))
            continue
        events, note = asyncio.run(read_container_events(kind, names, from_s, to_s))
        starts += events.starts
        for record in events.failures:
            tally.add(record)
        reached.append(SourceCoverage(f"{kind.capitalize()} events", events.first_s, note))
    return LocalHistory(tally.lines(), starts, reached)


def _path(argument: str) -> Path:
    return Path(argument.partition("=")[2] or argument)


def _service_of_log(argument: str, names: ServiceNames) -> str:
    """Return the service that writes the log file named in a ``--log`` argument.

    The argument is ``SERVICE=PATH`` or ``PATH``. In the second form, the service is guessed from
    the file and directory names.
    """
    named, _, path = argument.rpartition("=")
    parts = (
        [named] if named else [Path(path).name.partition(".")[0], *reversed(Path(path).parts[:-1])]
    )
    service = next(filter(None, map(names.match, parts)), None)
    if service is None:
        raise CommandError(
            f"--log {argument}: cannot determine which service writes this log. Use --log "
            f"SERVICE={path} with one of these services: {names}",
            exit_code=2,
        )
    return service
