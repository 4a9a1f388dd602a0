"""Progress output for commands that copy a lot of data."""

import sys
import time
from types import TracebackType

LINE_EVERY_S = 0.2
"""Time between progress updates on a terminal."""
PLAIN_EVERY_S = 10.0
"""Time between progress updates when standard error is not a terminal."""


class TransferProgress:
    """A progress line on standard error, rewritten in place on a terminal and otherwise printed periodically."""

    def __init__(self, word: str) -> None:
        self._word = word
        self._live = sys.stderr.isatty()
        self._began_s = self._reported_s = time.monotonic()

    def __enter__(self) -> TransferProgress:
        return self

    def __call__(self, done: int, total: int) -> None:
        """Report that ``done`` of ``total`` bytes have been copied."""
        now_s = time.monotonic()
        if now_s - self._reported_s < (LINE_EVERY_S if self._live else PLAIN_EVERY_S) or not done:
            return
        self._reported_s = now_s
        left_s = (now_s - self._began_s) / done * (total - done)
        text = f"{done * 100 // total}% {self._word}, about {left_s:.0f} s left"
        end = "" if self._live else "\n"
        print(f"\r\033[K{text}" if self._live else text, end=end, file=sys.stderr, flush=True)

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._live:
            print("\r\033[K", end="", file=sys.stderr, flush=True)
