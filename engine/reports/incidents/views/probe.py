"""Keeps the SLO probe's per-second results for the UI. No I/O."""

from collections import deque

import msgspec

from engine.agents.analysis.burn_rate import BurnRate, FiringBurnRateRule
from engine.observe.fleet.manifest import Slo
from engine.observe.telemetry.request_counts import RequestCounts
from engine.stream.state import SloRow

MIN_BAD_REQUESTS = 20
"""With little traffic, a few failures would otherwise look like a fast burn."""

SECONDS = 120
RECENT = 10
"""Number of seconds over which the success rate is computed."""
SILENT_MS = 5_000


class TrafficBudget:
    """Tracks the error budget of one SLO. A request counts against it if it fails or is too slow."""

    def __init__(self, slo: Slo) -> None:
        self._budget = BurnRate(slo.availability_permille)
        self._counted_ms = 0

    @property
    def has_traffic(self) -> bool:
        """Whether any request has been counted."""
        return bool(self._counted_ms)

    def update(self, requests: RequestCounts, now_ms: int) -> None:
        """Count the requests since the last call. Only the logs of user-facing services count."""
        steps = [it for it in requests.since(self._counted_ms) if it.is_entry]
        total = sum(it.requests for it in steps)
        bad = sum(min(it.requests, it.failed + it.slow) for it in steps)
        self._counted_ms = max((it.at_ms for it in steps), default=self._counted_ms)
        if self.has_traffic:
            self._budget.add(now_ms / 1_000, total - bad, bad)

    def burning(self) -> tuple[FiringBurnRateRule, ...]:
        """Return the burn-rate rules that are firing, most urgent first."""
        firing = self._budget.burning()
        return tuple(it for it in firing if self._budget.bad(it.rule.long_min) >= MIN_BAD_REQUESTS)


class ProbeSecond(msgspec.Struct, frozen=True):
    """The fields of one probe log line that the UI needs."""

    unix_ms: int
    good: int
    bad: int
    green: bool


_decoder = msgspec.json.Decoder(ProbeSecond)


class ProbeHistory:
    """The last two minutes of the SLO probe's log."""

    def __init__(self, slo: Slo) -> None:
        self._slo = slo
        self._seconds: deque[ProbeSecond] = deque(maxlen=SECONDS)
        self._since_ms = 0
        self._budget = BurnRate(slo.availability_permille)
        self.traffic = TrafficBudget(slo)
        """The error budget by real traffic, which replaces that by the probe once there is any."""
        self.malformed = 0
        """Number of log lines that could not be parsed."""

    def add(self, line: bytes) -> None:
        """Add one line of the probe's log. A damaged line is counted and skipped."""
        try:
            second = _decoder.decode(line)
        except msgspec.DecodeError, RecursionError, UnicodeError:
            self.malformed += 1
            return
        if self.is_silent(second.unix_ms):
            self._seconds.clear()  # The history has one entry for each second, and no gaps.
        if not self._seconds or self._seconds[-1].green != second.green:
            self._since_ms = second.unix_ms
        self._seconds.append(second)
        self._budget.add(second.unix_ms / 1_000, second.good, second.bad)

    def row(self) -> SloRow | None:
        """Return the SLO row for the UI, or None before the first result."""
        if not self._seconds:
            return None
        newest = self._seconds[-1]
        recent = list(self._seconds)[-RECENT:]
        total = sum(second.good + second.bad for second in recent)
        good = sum(second.good for second in recent)
        return SloRow(
            subject=self._slo.subject,
            green=newest.green,
            held_ms=max(0, newest.unix_ms + 1000 - self._since_ms),
            success=good / total if total else 0.0,
            history=tuple(_permille(second) for second in self._seconds),
        )

    def burning(self) -> str:
        """Describe the error budget's burn rate if it warrants a page or a ticket. Otherwise return ""."""
        found = (self.traffic if self.traffic.has_traffic else self._budget).burning()
        if not found:
            return ""
        rule, burn = found[0]
        urgency = "page" if rule.page else "ticket"
        windows = f"{rule.long_min // 60} h and {rule.short_min} min"
        return (
            f"{urgency}: the error budget of {self._slo.subject} burns at {burn:.1f}× ({windows})"
        )

    def is_silent(self, now_ms: int) -> bool:
        """Check whether the probe reported earlier and has now stopped."""
        return bool(self._seconds) and now_ms - self._seconds[-1].unix_ms > SILENT_MS


def _permille(second: ProbeSecond) -> int:
    total = second.good + second.bad
    return 1000 * second.good // total if total else 0
