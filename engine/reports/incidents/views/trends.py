"""Builds each service's traffic trend from successive UI states. No I/O.

The state history stores these states, so a replay and a restarted engine get the same trends
without storing them.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.findings import sites_with_error_page
from engine.outputs.summary.formatting import down_site_names
from engine.outputs.summary.impact import PROBE_CALLER
from engine.outputs.summary.model import IncidentSummary
from engine.stream.state import NO_DATA, Health, ScreenState, TrendRow

STEP_MS = 10_000
STEPS = 90
SPAN_MS = STEP_MS * STEPS
SAMPLE_EVERY_MS = 900
"""States arrive at least once a second. Sampling them more often would only cost CPU."""

_Point = tuple[int, int, int]
"""Requests per minute, errors in per mille and the mean latency of one interval."""
_EMPTY: _Point = (NO_DATA, NO_DATA, NO_DATA)


@dataclass(slots=True)
class _Interval:
    """The sums of the samples of one interval, in which errors and latency are weighted by the rate."""

    samples: int = 0
    rate: float = 0.0
    weight: float = 0.0
    failed: float = 0.0
    timed: float = 0.0
    duration_ms: float = 0.0

    def add(self, rate: float, errors: float, mean_ms: float) -> None:
        self.samples += 1
        self.rate += rate
        weight = rate or errors  # Failed probes count even if no request was logged.
        self.weight += weight
        self.failed += weight * errors
        self.timed += rate if mean_ms else 0
        self.duration_ms += rate * mean_ms

    @property
    def point(self) -> _Point:
        return (
            _visible(60 * self.rate / self.samples),
            _visible(1_000 * self.failed / self.weight) if self.weight else NO_DATA,
            _visible(self.duration_ms / self.timed) if self.timed else NO_DATA,
        )


def _visible(value: float) -> int:
    """Round ``value``, but not a positive one to 0."""
    return max(1, round(value)) if value > 0 else 0


class TrendRecorder:
    """The last intervals of each service's requests and probes."""

    def __init__(self, step_ms: int = STEP_MS) -> None:
        self._step_ms = step_ms
        self._step = 0
        """The number of the current interval since the Unix epoch."""
        self._sampled_ms = 0
        self._current: dict[tuple[str, bool], _Interval] = {}
        self._points: dict[tuple[str, bool], deque[_Point]] = {}
        """The finished intervals, by service and by whether they come from probes."""
        self.rows: dict[str, TrendRow] = {}
        """The trends by service. The object is replaced when an interval ends."""

    def see(self, state: ScreenState) -> None:
        """Add the traffic and the probe results in ``state`` to the current interval."""
        step = state.at_ms // self._step_ms
        if step == self._step and 0 <= state.at_ms - self._sampled_ms < SAMPLE_EVERY_MS:
            return
        if step != self._step:
            self._advance(step)
        self._sampled_ms = state.at_ms
        probes = [it for it in state.links.values() if it.caller == PROBE_CALLER]
        failing = {it.callee: it.errors for it in probes if it.health is Health.BROKEN}
        for name, row in state.services.items():
            # Older recordings do not say whether a rate of 0 was measured.
            if row.rate or row.counts_requests:
                # A proxy that is down logs nothing, so only the probes show its failures.
                errors = row.errors or failing.get(name, 0)
                self._interval(name, is_probe=False).add(row.rate, errors, row.mean_ms)
        for link in probes:
            if link.health not in (None, Health.UNKNOWN):
                self._interval(link.callee, is_probe=True).add(1, link.errors, link.mean_ms)

    def finish(self) -> None:
        """End the current interval early, because no more states follow."""
        self._advance(self._step + 1)

    def _interval(self, service: str, *, is_probe: bool) -> _Interval:
        return self._current.setdefault((service, is_probe), _Interval())

    def _advance(self, step: int) -> None:
        passed, self._step = step - self._step, step
        finished, self._current = self._current, {}
        if not 0 < passed <= STEPS:  # The clock was set back, or nothing recent is known.
            self._points, finished = {}, {}
        for key in finished.keys() - self._points.keys():
            self._points[key] = deque([_EMPTY] * STEPS, maxlen=STEPS)
        for key, points in self._points.items():
            points.append(finished[key].point if key in finished else _EMPTY)
            points.extend([_EMPTY] * (passed - 1))
        self._points = {key: it for key, it in self._points.items() if it.count(_EMPTY) < STEPS}
        rows: dict[str, TrendRow] = {}
        for (service, is_probe), points in sorted(self._points.items()):
            rates, errors, latencies = zip(*points, strict=True)
            # A site without visitors shows more in its probes than in its requests.
            if service in rows and max(rows[service].requests_per_minute) > 0:
                continue
            rates = (NO_DATA,) * STEPS if is_probe else rates
            end_ms = step * self._step_ms
            rows[service] = TrendRow(
                service, end_ms, self._step_ms, rates, errors, latencies, is_probe
            )
        self.rows = rows


def trends_of(states: Iterable[ScreenState], span_ms: int) -> dict[str, TrendRow]:
    """Return the trends of stored ``states``, with intervals that let a chart cover ``span_ms``."""
    recorder = TrendRecorder(1_000 * max(2, span_ms // (STEPS - 2) // 1_000 + 1))
    for state in states:
        recorder.see(state)
    recorder.finish()
    return {name: _from_first_value(it) for name, it in recorder.rows.items()}


def _from_first_value(row: TrendRow) -> TrendRow:
    points = zip(row.requests_per_minute, row.errors_permille, row.latency_ms, strict=True)
    first = next((index for index, it in enumerate(points) if it != _EMPTY), 0)
    return replace(
        row,
        requests_per_minute=row.requests_per_minute[first:],
        errors_permille=row.errors_permille[first:],
        latency_ms=row.latency_ms[first:],
    )


def impact_service(
    summary: IncidentSummary, fleet: Manifest, trends: Mapping[str, TrendRow]
) -> str:
    """Return the service whose trend best shows an incident's impact, or "" if no trend shows it.

    If users are affected, that is the service which they call. Otherwise it is the suspect.
    """
    own = [*(it.service for it in summary.suspects[:1]), summary.subject]
    callers = [name for it in own if fleet.spec(it) for name in fleet.callers_of(it)]
    entries = [it.callee for it in fleet.call if fleet.spec(it.caller) is None]
    related = [it for it in entries if it in (*own, *callers)]
    ordered = (
        (*related, *entries, *own) if summary.user_impact.subject else (*own, *related, *entries)
    )
    best = next((it for it in (*ordered, *callers) if it in trends), "")
    # The probe of the user-facing URL may request another site, or accept an error page.
    is_missed = not summary.user_impact.subject or sites_with_error_page(summary.findings)
    return "" if best and trends[best].is_probe and down_site_names(summary) and is_missed else best
