"""Limits the lines of one log that are parsed, and chooses them during a flood. No I/O.

The engine and every agent parse each line, so a flood would otherwise take several cores.
"""

import re

from engine.observe.telemetry.shedding import LOGS, Budget

LINES_PER_S, BURST_S = 500, 5
LINES_PER_WRITER_S = 20
"""A log that many services share may have this rate for each of them."""
BYTES_PER_LINE = 2_048
"""A long line counts once more for each part of this size."""
PROBLEM_HEAD_START = 20
"""This many repeats of a line that may report a problem are chosen before any other line."""
_HEX_DIGITS = b"0123456789abcdefABCDEF"
_PROBLEM_HINT = re.compile(
    rb"err|warn|fail|fatal|crit|emerg|panic|severe|exception|traceback|denied|refused|no space"
    rb'|priority":"[0-4]|level":[456]0'
)


class LogSampler:
    """Passes all lines of a log up to a rate, and above it prefers problems and rare lines."""

    def __init__(self, writers: int = 1) -> None:
        """Create a sampler for a log to which this many services write."""
        rate = max(LINES_PER_S, LINES_PER_WRITER_S * writers)
        self._budget = Budget(rate, rate * BURST_S)
        self.skipped = 0

    def sample(self, lines: list[bytes], now_s: float) -> list[bytes]:
        """Return the lines to parse, in their order, and count the others in ``skipped``."""
        chosen: list[int] = []
        for index in _by_priority(lines):
            if not self._budget.allows(LOGS, now_s):
                break
            self._budget.spend(1 + len(lines[index]) // BYTES_PER_LINE)
            chosen.append(index)
        self.skipped += len(lines) - len(chosen)
        return [lines[it] for it in sorted(chosen)]


def _by_priority(lines: list[bytes]) -> list[int]:
    """Return the indexes of ``lines``. One that repeats another, apart from numbers, comes later."""
    ranks, next_ranks = list[int](), dict[bytes, int]()
    for line in lines:
        form = line.translate(None, _HEX_DIGITS)
        if (rank := next_ranks.get(form)) is None:
            rank = 0 if _PROBLEM_HINT.search(line.lower()) else PROBLEM_HEAD_START
        next_ranks[form] = rank + 1
        ranks.append(rank)
    return sorted(range(len(lines)), key=ranks.__getitem__)
