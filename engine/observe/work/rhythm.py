"""Learns the log lines that a worker writes regularly. No I/O."""

import re
import zlib
from collections.abc import Iterable, Mapping
from statistics import median

import msgspec
from msgspec.structs import replace

MAX_RHYTHMS, MIN_GAPS, MAX_GAPS = 32, 8, 32
SAME_BURST_MS = 500
MIN_SPAN_MS = 20_000
"""Lines that have repeated for a shorter time may be those of one job, or of a start."""
MIN_SILENCE_MS, SILENT_GAPS = 45_000, 4
_VARIABLE = re.compile(
    r".*[\d@/].*|\W*(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Ju[nl]|Aug|Sep|Oct|Nov|Dec|[AP]M)?\W*"
)


class Rhythm(msgspec.Struct, frozen=True):
    """The times of one kind of log line. Its text is not kept."""

    first_ms: int
    last_ms: int
    gaps_ms: tuple[int, ...] = ()

    @property
    def is_regular(self) -> bool:
        """Whether the line has repeated often enough to be expected."""
        return len(self.gaps_ms) >= MIN_GAPS and self.last_ms - self.first_ms >= MIN_SPAN_MS

    @property
    def gap_ms(self) -> int:
        """The usual time between two lines."""
        return int(median(self.gaps_ms))

    @property
    def limit_ms(self) -> int:
        """The time after which the next line is overdue."""
        return max(MIN_SILENCE_MS, SILENT_GAPS * max(self.gaps_ms, default=0))

    @property
    def is_steady(self) -> bool:
        """Whether a clock seems to drive the line, and not the arrival of work."""
        usual_ms = self.gap_ms
        close = sum(abs(it - usual_ms) <= usual_ms // 4 for it in self.gaps_ms)
        return 4 * close >= 3 * len(self.gaps_ms)


def kind_of(line: str) -> int:
    """Return a number that the lines of one logging statement usually share."""
    words = [it for it in line[:300].split() if not _VARIABLE.fullmatch(it)]
    return zlib.crc32(" ".join(words[:3]).encode(errors="replace"))


def with_lines(known: Mapping[int, Rhythm], lines: Iterable[tuple[int, int]]) -> dict[int, Rhythm]:
    """Return the rhythms after further lines, each a time and a kind. No overdue gap is learned."""
    found = dict(known)
    for at_ms, kind in lines:
        it = found.setdefault(kind, Rhythm(at_ms, at_ms))
        if (gap_ms := at_ms - it.last_ms) >= SAME_BURST_MS:
            is_pause = it.is_regular and gap_ms >= it.limit_ms
            gaps = it.gaps_ms if is_pause else (*it.gaps_ms, gap_ms)[-MAX_GAPS:]
            found[kind] = replace(it, last_ms=at_ms, gaps_ms=gaps)
    ranked = sorted(found.items(), key=lambda it: (it[1].is_regular, it[1].last_ms))
    return dict(ranked[-MAX_RHYTHMS:])
