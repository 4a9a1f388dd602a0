"""Decides when a monitored machine walks again, within a budget of CPU time. No I/O."""

from collections.abc import Collection, Hashable

MIN_GAP_MS, REPEAT_MS, MAX_GAP_MS = 1_000, 3_000, 60_000
MAX_GAP_WITH_CAUSE_MS = 15_000
"""The longest pause that the CPU time of a walk can cause while its budget lasts."""
REST_FACTOR = 8
"""Once a cause is known and the inputs stay the same, the pause after a walk is at least this many times its CPU time."""
BURST_MS = 8_000
"""The CPU time that the walks may use at once after a new symptom."""
BUDGET_PERMILLE = 20
"""The share of one core that they may use afterwards. One walk in ``MAX_GAP_MS`` is always allowed."""
SEARCH_MS = 30_000
"""How long walks that find no cause stay frequent although their inputs are the same."""
ABSENT_MS = 10_000
"""A symptom that returns after this time is a new one."""


class WalkSchedule:
    """The times of the walks during one period in which something fails."""

    def __init__(self) -> None:
        """Begin with a walk that is due."""
        self._seen = dict[Hashable, int]()
        """When each symptom that a walk has started from was last present."""
        self._inputs: object = None
        self._began_ms = self._ended_ms = self._changed_ms = self._cpu_ms = 0
        self._credit_ms = BURST_MS
        """The CPU time that was left when the last walk ended. It can be negative."""

    def is_due(
        self,
        now_ms: int,
        symptoms: Collection[Hashable],
        inputs: object,
        *,
        has_cause: bool,
        is_incomplete: bool = False,
    ) -> bool:
        """Note the current symptoms, and check whether to walk now.

        ``symptoms`` says what fails. ``inputs`` is a value that differs whenever a walk may give
        another result, which a crash loop or a stream of exceptions makes it do all the time.
        """
        if now_ms < self._began_ms:  # The clock was set back.
            return True
        waited_ms, seen = now_ms - self._ended_ms, self._seen.items()
        present = {it: now_ms if it in symptoms else at_ms for it, at_ms in seen}
        self._seen = {it: at_ms for it, at_ms in present.items() if now_ms - at_ms < ABSENT_MS}
        if self._is_new(symptoms):
            return waited_ms >= MIN_GAP_MS
        if self._credit_at(now_ms) < 0:
            return waited_ms >= MAX_GAP_MS
        if is_incomplete or inputs != self._inputs:
            return waited_ms >= MIN_GAP_MS
        unchanged_ms = self._ended_ms - self._changed_ms
        if has_cause:  # Each pause is as long as all earlier ones with these inputs together.
            rest_ms = max(unchanged_ms, min(MAX_GAP_WITH_CAUSE_MS, REST_FACTOR * self._cpu_ms))
        else:  # The next request may log the error that leads to the cause.
            rest_ms = max(unchanged_ms // 5, unchanged_ms - SEARCH_MS)
        return waited_ms >= min(MAX_GAP_MS, max(REPEAT_MS, rest_ms))

    def record(
        self,
        began_ms: int,
        took_ms: int,
        cpu_ms: int,
        symptoms: Collection[Hashable],
        inputs: object,
    ) -> None:
        """Record a round of walks, with the symptoms and the inputs that it started from."""
        self._credit_ms = (
            BURST_MS if self._is_new(symptoms) else self._credit_at(began_ms)
        ) - cpu_ms
        self._credit_ms = max(self._credit_ms, -BURST_MS)
        self._seen |= dict.fromkeys(symptoms, began_ms)
        self._changed_ms = self._changed_ms if inputs == self._inputs else began_ms
        self._inputs, self._cpu_ms = inputs, cpu_ms
        self._began_ms, self._ended_ms = began_ms, began_ms + took_ms

    def _is_new(self, symptoms: Collection[Hashable]) -> bool:
        return any(it not in self._seen for it in symptoms)

    def _credit_at(self, now_ms: int) -> int:
        earned_ms = max(0, now_ms - self._ended_ms) * BUDGET_PERMILLE // 1_000
        return min(BURST_MS, self._credit_ms + earned_ms)
