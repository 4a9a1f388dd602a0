"""Detection of services that behave differently than a few minutes ago. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from statistics import median

import msgspec

from engine.stream.state import Health, ScreenState, ServiceRow

CURRENT_WINDOW_MS = 10_000
"""Length of the window that counts as the present."""
HISTORY_WINDOW_MS = 360_000
"""Length of the state history used for the comparison, including the current window."""
MIN_ERROR_RATE_INCREASE = 0.02
MIN_LATENCY_INCREASE_MS = 20.0
FACTOR = 2.0
"""Factor by which latency must rise, or traffic rise or fall, to be reported."""
MIN_REQUEST_RATE = 1.0


class ServiceObservation(msgspec.Struct, frozen=True):
    """A description of one service's state or abnormal behavior at a point in time."""

    service: str
    at_ms: int
    text: str
    note: str = ""
    """The message from the service's orchestrator (untrusted text)."""

    @property
    def in_words(self) -> str:
        """The description followed by the orchestrator's message, if any."""
        return f"{self.text}: {self.note}" if self.note else self.text


def find_outliers(states: Sequence[ScreenState]) -> Iterator[ServiceObservation]:
    """Yield the services that behave abnormally in the newest state snapshot, failed ones first.

    ``states`` holds the snapshots, oldest first. The older ones serve as the baseline.
    """
    if not states:
        return
    newest = states[-1]
    now = [it for it in states if newest.at_ms - it.at_ms < CURRENT_WINDOW_MS]
    before = states[: len(states) - len(now)]
    rows = sorted(newest.services.values(), key=lambda row: row.health is not Health.BROKEN)
    for row in rows:
        anomaly_texts = [
            *_down(row),
            *_failing(row.name, now, before),
            *_slower(row.name, now, before),
            *_traffic_change(row.name, now, before),
        ]
        if not anomaly_texts and row.health is Health.BROKEN:
            anomaly_texts = ["is broken"]
        if not anomaly_texts and row.node_name and row.health is Health.UNKNOWN:
            anomaly_texts = [f"is not monitored: {row.note}"]
        if anomaly_texts:
            text = f"{row.name} {' and '.join(anomaly_texts)}"
            yield ServiceObservation(row.name, newest.at_ms, text, row.note)


def describe_services(state: ScreenState, names: Iterable[str]) -> Iterator[ServiceObservation]:
    """Yield the state of each service in ``names``, whether normal or not."""
    for row in (state.services[name] for name in names if name in state.services):
        if row.health is Health.UNKNOWN:
            text = f"there is no health data for {row.name}"
        else:
            took = row.p95_ms or row.mean_ms
            # A database may have no request metrics; then only its health is known.
            traffic_text = (
                f": {row.rate:.0f} requests/s, error rate {100 * row.errors:.0f}%, "
                f"latency {took:.0f} ms"
            )
            how = "degraded" if row.health is Health.WARN else row.health
            text = f"{row.name} is {how}{traffic_text if row.rate >= 0.5 else ''}"
        yield ServiceObservation(
            row.name, state.at_ms, text, "" if row.health is Health.OK else row.note
        )


def _down(row: ServiceRow) -> Iterator[str]:
    if row.health is Health.BROKEN and not row.pid:
        yield "is not running"


def _failing(name: str, now: Sequence[ScreenState], before: Sequence[ScreenState]) -> Iterator[str]:
    share, usual = (_median_of(name, it, lambda row: row.errors) for it in (now, before))
    if share is not None and share - (usual or 0.0) >= MIN_ERROR_RATE_INCREASE:
        was = "" if usual is None else f" ({100 * usual:.0f}% before)"
        yield f"has an error rate of {100 * share:.0f}%{was}"


def _slower(name: str, now: Sequence[ScreenState], before: Sequence[ScreenState]) -> Iterator[str]:
    took, usual = (
        _median_of(name, it, lambda row: row.p95_ms or row.mean_ms) for it in (now, before)
    )
    if took and usual and took >= FACTOR * usual and took - usual >= MIN_LATENCY_INCREASE_MS:
        yield f"takes {took:.0f} ms to respond ({usual:.0f} ms before)"


def _traffic_change(
    name: str, now: Sequence[ScreenState], before: Sequence[ScreenState]
) -> Iterator[str]:
    rate, usual = (_median_of(name, it, lambda row: row.rate) for it in (now, before))
    if rate is None or usual is None or max(rate, usual) < MIN_REQUEST_RATE:
        return
    if rate >= FACTOR * usual or FACTOR * rate <= usual:
        yield f"receives {rate:.0f} requests/s ({usual:.0f} before)"


def _median_of(
    name: str, states: Sequence[ScreenState], value: Callable[[ServiceRow], float]
) -> float | None:
    found = [value(it.services[name]) for it in states if name in it.services]
    return median(found) if found else None
