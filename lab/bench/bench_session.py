"""A benchmark session that reports progress, keeps to a time budget and survives Ctrl-C."""

import threading
import time
from collections.abc import Callable, Generator, Iterable
from contextlib import contextmanager

from lab.bench.figure import Figure
from lab.bench.reference_work import REFERENCE_MS, ReferenceTimer, relative_to_reference

TIME_BUDGET_S = 540.0
"""Time budget. A slow machine runs fewer rounds; one more minute is reserved for fixed work."""
HEARTBEAT_S = 10.0
"""Seconds without output after which a progress message is printed."""

ProgressCallback = Callable[[str], None]
"""A callback that receives one line of progress output."""


class BenchSession:
    """Runs the rounds of one benchmark within a time budget and reports progress.

    Between rounds it times a fixed reference workload, to measure the machine's speed.
    """

    def __init__(
        self,
        on_line: ProgressCallback,
        time_budget_s: float = TIME_BUDGET_S,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Start the time budget now, given a callback for progress lines and a clock in seconds."""
        self._on_line, self._clock = on_line, clock
        self._began_s = self._last_output_s = clock()
        self._ends_s = self._began_s + time_budget_s
        self.reference = ReferenceTimer()
        self.interrupted = False
        """Whether Ctrl-C was pressed, after which nothing more is measured."""
        self.left_out = 0
        """Number of parts that were skipped for lack of time."""
        self.found: list[Figure] = []
        """The results collected so far."""

    @classmethod
    def of(cls, on_progress: ProgressCallback) -> BenchSession:
        """Return a benchmark session that reports progress to the given callback.

        If the argument is already a session, return it unchanged.
        """
        return on_progress if isinstance(on_progress, BenchSession) else cls(on_progress)

    def __call__(self, line: str) -> None:
        """Report one line of progress."""
        self._last_output_s = self._clock()
        self._on_line(line)

    def fewer(self, count: int) -> int:
        """Return how many of ``count`` repetitions to run, so that a slow machine takes no longer."""
        return max(1, round(count * min(1.0, REFERENCE_MS / self.reference.clock_ms)))

    def rounds[Result](
        self, count: int, measure: Callable[[int], Result], share: float = 1.0
    ) -> list[Result]:
        """Call ``measure`` with each round number and return the results.

        Args:
            count: The number of rounds wanted.
            measure: Runs one round.
            share: The fraction of the remaining time that the rounds may use. The first round
                always runs. Later rounds start only if a round as long as the longest so far would
                fit.

        Returns:
            The results of the completed rounds. There may be fewer, or none, after Ctrl-C or if
            time is short.
        """
        found: list[Result] = []
        longest_s, began_s = 0.0, self._clock()
        ends_s = began_s + share * (self._ends_s - began_s)
        try:
            while not self.interrupted and len(found) < count:
                round_s = self._clock()
                if found and round_s + longest_s > ends_s:
                    self(f"this machine is slow: ran {len(found)} rounds instead of {count}")
                    break
                self.reference.run()
                found.append(measure(len(found)))
                longest_s = max(longest_s, self._clock() - round_s)
        except KeyboardInterrupt:
            self.interrupted = True
        return found

    def parts(self, *parts: Callable[[], Iterable[Figure]]) -> list[Figure]:
        """Run the given sub-benchmarks in order and return their results.

        After Ctrl-C, return the results of those that finished.
        """
        before = len(self.found)
        for part in parts:
            if self.interrupted:
                break
            if self._clock() > self._ends_s:
                self.left_out += 1
                continue
            begin = len(self.found)
            try:
                # Overwrite, because nested parts may already have added their results.
                self.found[begin:] = list(part())
            except KeyboardInterrupt:
                self.interrupted = True
        return self.found[before:]

    def against(
        self, figure: Figure, *, by_clock: bool = False, worst: float | None = None
    ) -> Figure:
        """Adjust a benchmark result for this machine's speed on a fixed reference workload.

        Set ``by_clock`` if the result is wall-clock time and not CPU time.
        """
        reference = self.reference
        return relative_to_reference(
            figure, reference.clock_ms if by_clock else reference.cpu_ms, worst
        )

    @contextmanager
    def alive(self) -> Generator[None]:
        """Print a progress message during long silences for the duration of the context."""
        over = threading.Event()

        def watch() -> None:
            while not over.wait(HEARTBEAT_S / 2):
                if self._clock() - self._last_output_s >= HEARTBEAT_S:
                    self(f"… still measuring, {self._clock() - self._began_s:.0f} s so far")

        watching = threading.Thread(target=watch, daemon=True)
        watching.start()
        try:
            yield
        finally:
            over.set()
            watching.join()
