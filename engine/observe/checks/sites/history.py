"""Decides from a probe's results whether its target is down, and when to probe again. No I/O."""

from collections.abc import Collection
from typing import NamedTuple

import msgspec

from engine.observe.checks.sites.page_shapes import PageChange, PageShape, updated_shape
from engine.observe.checks.sites.page_times import PageTimes

INTERVAL_MS, RETRY_MS, DOWN_INTERVAL_MS, KNOWN_PROBLEM_INTERVAL_MS = 30_000, 1_500, 5_000, 300_000
CONFIRM_MS = 5_000
"""Failures must last this long, so that a reload or a single error opens no incident."""
NEW_OUTAGE_MS = 120_000
MIN_RESULTS = 2
"""This many equal results in a row change the state."""
MAX_GAP_MS = 120_000
"""A longer time between two updates was not monitored."""
HOUR_MS = 3_600_000
REDIRECT_LOOP = "a redirect loop"
MAX_DEPARTED, DEPARTED_KEPT_MS = 256, 7 * 24 * HOUR_MS


class ProbeResult(NamedTuple):
    """The outcome of one probe."""

    detail: str
    is_failure: bool = False
    is_complete: bool = False
    """Whether a page or a greeting arrived, as opposed to a refusal or a mere connection."""
    is_missing: bool = False
    """Whether the page or greeting is absent. That is a failure only if it was there before."""
    is_connected: bool = True
    status: int = 0
    latency_ms: int = 0
    is_unfinished: bool = False
    """Whether the HTML stops before its end. A minified page may do so on purpose."""
    hops: tuple[str, ...] = ()
    """The paths to which redirects have led. The result is that of the last one."""
    is_timeout: bool = False
    is_denied: bool = False
    """Whether the server has refused or dropped this client. It may still serve its visitors."""
    is_unusable: bool = False
    """Whether the response is suspect even if the page is not known to have worked."""
    why_unchecked: str = ""
    change: PageChange = PageChange.NONE
    shape: PageShape | None = None


class ProbeHistory(msgspec.Struct, omit_defaults=True):
    """The results of one probe so far. It is stored, so that a restart forgets no outage."""

    has_worked: bool = False
    was_complete: bool = False
    is_down: bool = False
    since_ms: int = 0
    """When the current state began."""
    result: ProbeResult | None = None
    """The newest result that agrees with the state."""
    probed_ms: int = 0
    contrary: int = 0
    """The number of results in a row that contradict the state."""
    contrary_since_ms: int = 0
    is_on_host: bool = False
    """Whether the server last ran in this machine's own network, and not in a container's."""
    served_ms: int = 0
    """When the last complete response arrived."""
    outage_of: str | None = None
    """The ``CheckFinding.outage_of`` of the current outage, once that is decided."""
    usual: PageShape | None = None
    changed_ms: int = 0
    """Since when the page has differed from ``usual``."""
    unusual: PageShape | None = None
    """The newest page, while it differs. Only a person can make it the usual one."""
    times: PageTimes | None = None

    def add(self, result: ProbeResult, now_ms: int, *, is_certain: bool, is_proof: bool) -> None:
        """Record a result.

        Args:
            result: The outcome of the probe.
            now_ms: When it arrived.
            is_certain: Whether a failure needs no time to be believed, as if the backend is dead.
            is_proof: Whether a success comes from the target, and not from a default site.
        """
        self._learn(result, now_ms, is_proof=is_proof)
        self._time(result, now_ms)
        result = result._replace(shape=None)
        self.was_complete &= not result.why_unchecked
        fails = result.is_failure or (result.is_missing and self.was_complete)
        if self.is_down and self.was_complete and not (fails or result.is_complete):
            self.probed_ms, self.contrary = now_ms, 0
            return  # A refusal, such as a rate limit, shows no recovery.
        if not self.probed_ms:
            self.is_down, self.since_ms = fails, now_ms
        if not self.contrary or not 0 <= now_ms - self.probed_ms <= MAX_GAP_MS:
            self.contrary, self.contrary_since_ms = 0, now_ms
        self.probed_ms = now_ms
        self.served_ms = now_ms if result.is_complete else self.served_ms
        if fails != self.is_down:
            self.contrary += 1
            has_lasted = is_certain or now_ms - self.contrary_since_ms >= CONFIRM_MS
            if self.contrary < MIN_RESULTS or (fails and not has_lasted):
                return
            self.is_down, self.since_ms, self.outage_of = fails, self.contrary_since_ms, None
        self.contrary, self.result = 0, result
        if not fails and (is_proof or now_ms - self.since_ms >= NEW_OUTAGE_MS):
            self.has_worked = True
            self.was_complete |= result.is_complete

    def _time(self, result: ProbeResult, now_ms: int) -> None:
        if self.times and not (result.is_complete and now_ms - self.probed_ms <= MAX_GAP_MS):
            self.times.slow_since_ms = 0
        if result.is_complete and result.status:
            self.times = self.times or PageTimes()
            self.times.add(result.latency_ms, now_ms)

    def _learn(self, result: ProbeResult, now_ms: int, *, is_proof: bool) -> None:
        if result.shape is None or not (is_proof or self.has_worked):
            return
        if result.change:
            self.unusual, self.changed_ms = result.shape, self.changed_ms or now_ms
        else:
            self.usual = updated_shape(self.usual, result.shape)
            self.unusual, self.changed_ms = None, 0

    def accept(self) -> None:
        """Make the page that differs from the usual one, or is slower, the usual one."""
        self.times = None
        self.usual, self.unusual, self.changed_ms = self.unusual or self.usual, None, 0

    @property
    def is_known_problem(self) -> bool:
        return self.is_down and not self.has_worked

    def interval_ms(self, now_ms: int) -> int:
        """Return the pause after the last probe."""
        if self.contrary:
            return RETRY_MS
        if self.times and self.times.slow_since_ms > max(0, now_ms - NEW_OUTAGE_MS):
            return DOWN_INTERVAL_MS
        is_new = now_ms - self.since_ms < NEW_OUTAGE_MS
        if self.is_known_problem:
            return INTERVAL_MS if is_new else KNOWN_PROBLEM_INTERVAL_MS
        if self.is_down and self.result and self.result.is_missing:
            return (
                DOWN_INTERVAL_MS if is_new else INTERVAL_MS
            )  # Many refusals can get a client banned.
        return (RETRY_MS if is_new else DOWN_INTERVAL_MS) if self.is_down else INTERVAL_MS


class Uptime(msgspec.Struct, omit_defaults=True):
    """How long a site was up, and how long it was monitored, in each of the last 24 hours."""

    hours: dict[int, tuple[int, int]] = {}
    at_ms: int = 0
    counted_ms: int = 0
    """When a log last showed visitors' requests."""
    failed_ms: int = 0
    """When it last showed that one had failed."""

    def count(self, now_ms: int, requests: int | None, failed: int) -> None:
        """Note the visitors' recent requests."""
        self.counted_ms = now_ms if requests else self.counted_ms
        self.failed_ms = now_ms if failed else self.failed_ms

    def add(self, now_ms: int, *, is_up: bool) -> None:
        """Count the time since the last call."""
        span_ms, hour, self.at_ms = now_ms - self.at_ms, now_ms // HOUR_MS, now_ms
        if hour not in self.hours:
            self.hours = {key: it for key, it in self.hours.items() if 0 < hour - key < 24}
        if 0 < span_ms <= MAX_GAP_MS:
            up_ms, total_ms = self.hours.get(hour, (0, 0))
            self.hours[hour] = up_ms + is_up * span_ms, total_ms + span_ms

    @property
    def permille(self) -> int | None:
        """The availability, or None without counted requests, because a probe tests only a few pages."""
        total_ms, since_ms = sum(it[1] for it in self.hours.values()), self.at_ms - 24 * HOUR_MS
        if not total_ms or self.counted_ms <= max(0, since_ms):
            return None
        highest = 999 if self.failed_ms > max(0, since_ms) else 1_000
        return min(highest, 1_000 * sum(it[0] for it in self.hours.values()) // total_ms)


class ProbeMemory(msgspec.Struct, omit_defaults=True):
    """The history of each probe, and the uptime of each site."""

    probes: dict[str, ProbeHistory] = {}
    uptime: dict[str, Uptime] = {}
    worked: dict[str, int] = {}
    """For each site that has worked, when it was last on the map."""
    backends: dict[str, tuple[str, ...]] = {}
    """For each site, the monitored services to which the proxy passed its requests."""
    visited: dict[str, dict[str, int]] = {}
    """For each site, the probed pages that visitors commonly get, with the time of the last visit."""

    def follow(self, keys: Collection[str], now_ms: int) -> None:
        """Keep a history for each of ``keys``, and for a while for those that have left the map."""
        gone = (
            it
            for it in self.probes.items()
            if it[0] not in keys and now_ms - it[1].probed_ms < DEPARTED_KEPT_MS
        )
        kept = sorted(gone, key=lambda it: -it[1].probed_ms)[:MAX_DEPARTED]
        self.probes = dict(kept) | {it: self.probes.get(it) or ProbeHistory() for it in keys}
        names = (it for it in self.worked.items() if now_ms - it[1] < DEPARTED_KEPT_MS)
        self.worked = dict(sorted(names, key=lambda it: -it[1])[: len(keys) + MAX_DEPARTED])
        self.backends = {name: it for name, it in self.backends.items() if name in self.worked}
