"""The newest lines of a service's log, collected from the pages of repeated queries. No I/O."""

from typing import NamedTuple

from engine.stream.queries import LogEntry, LogPage

MAX_LINES = 1_000


class TailLine(NamedTuple):
    """A log line and its position in the tail."""

    number: int
    """Counts all lines from 1, including the skipped ones."""
    entry: LogEntry
    skipped_before: int


class LogTail(NamedTuple):
    """Up to ``MAX_LINES`` log lines, oldest first."""

    lines: tuple[TailLine, ...] = ()
    cursor: int = 0
    total: int = 0
    """The number of lines so far, whether they were received or skipped."""
    skipped: int = 0
    empty_reason: str = ""

    def extended(self, page: LogPage) -> LogTail:
        """Return the tail with the lines of ``page`` appended."""
        # What does not fit into the first page is older than the tail, so it is not a gap.
        skipped = page.skipped if self.cursor else 0
        total = self.total + skipped
        gap = total - self.lines[-1].number if self.lines else total
        added = tuple(
            TailLine(total + 1 + index, entry, 0 if index else gap)
            for index, entry in enumerate(page.lines)
        )
        return LogTail(
            (self.lines + added)[-MAX_LINES:] if added else self.lines,
            page.cursor,
            total + len(added),
            self.skipped + skipped,
            page.empty_reason,
        )
