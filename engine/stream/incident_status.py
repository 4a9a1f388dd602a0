"""An incident's state, duration and chart range, as every screen and command shows them. No I/O."""

from typing import Protocol

from msgspec.structs import replace

from engine.core.quantities import format_time_span
from engine.stream.briefs import IncidentBrief
from engine.stream.labels import status_label
from engine.stream.state import NO_DATA, ScreenState, TrendRow

NOTHING_DONE = "no automatic fix"
"""Text shown if no fix is recorded. It names the swarm, as people may have acted without a note."""
NOTHING_YET = "no fix so far"
"""The same for an open incident in which no fix waits or runs."""
EXACT_MS = 120_000
"""The age up to which an open incident's duration has seconds."""
CHART_MARGIN_MS = 30_000
"""The least time that a chart shows before and after an incident, for comparison."""

_FIX_STATES = {
    "proposed": "Evaluating a fix",
    "awaiting approval": "Waiting for approval",
    "decided": "Applying the fix",
    "certified": "Applying the fix",
    "acted": "Checking that the fix worked",
    "undoing": "Undoing the fix",
    "only observed": "Needs a manual fix",
}
_STATES = _FIX_STATES | {
    "claimed": "Not confirmed yet",
    "open": "Looking for the cause",
    "diagnosed": "Looking for a fix",
    "handed over": "Escalated: needs a person",
    "taken over": "Taken over by an operator",
    "ended by itself or by people": "Resolved",
}


class TimedIncident(Protocol):
    """The times of an incident, in Unix milliseconds."""

    @property
    def started_ms(self) -> int:
        """The time of the first failed request or, if that is later or unknown, of the detection."""
        ...

    @property
    def closed_ms(self) -> int:
        """The time at which the incident was closed, or 0 while it is open."""
        ...

    @property
    def served_ms(self) -> int | None:
        """When users were served again, if that is known to precede the closure."""
        ...


def state_label(status: str) -> str:
    """Return a stored status in plain words, such as ``Waiting for approval``."""
    return _STATES.get(status) or status_label(status).capitalize()


def fix_label(status: str, done: str, *, is_closed: bool) -> str:
    """Return the actions that were ``done`` in an incident, followed by a fix that waits or runs."""
    pending = _FIX_STATES.get(status, "").lower()
    return "; ".join(filter(None, (done, pending))) or (NOTHING_DONE if is_closed else NOTHING_YET)


def duration_label(incident: TimedIncident, now_ms: int = 0) -> str:
    """Return how long an incident lasted for users or, at ``now_ms``, has been open."""
    if incident.closed_ms:
        return format_time_span((incident.served_ms or incident.closed_ms) - incident.started_ms)
    age_ms = max(0, now_ms - incident.started_ms)
    # Rounded down, so that a screen is not redrawn for every state.
    if age_ms < EXACT_MS:
        return f"{age_ms // 1_000} s"
    return format_time_span(age_ms // 60_000 * 60_000)


def incident_trend(
    trend: TrendRow, incident: TimedIncident, brief: IncidentBrief | None = None
) -> TrendRow:
    """Return the part of ``trend`` in which ``incident`` fills at least half of a chart.

    An incident of less than a minute fills less, because of the margins. These leave out the
    neighbouring incidents that ``brief`` names.
    """
    count, step_ms = len(trend.errors_permille), trend.step_ms
    start_ms, end_ms = trend.end_ms - count * step_ms, incident.closed_ms or trend.end_ms
    margin_ms = max(CHART_MARGIN_MS, (end_ms - incident.started_ms) // 2)
    first = max(0, (incident.started_ms - margin_ms - start_ms) // step_ms)
    last = min(count, -((start_ms - end_ms - margin_ms) // step_ms))
    measured = zip(trend.requests_per_minute, trend.errors_permille, strict=False)
    oldest = next((index for index, it in enumerate(measured) if it != (NO_DATA, NO_DATA)), 0)
    first = max(first, min(oldest, (incident.started_ms - start_ms) // step_ms))
    if brief is not None and brief.previous_ended_ms:
        after_previous = -((start_ms - brief.previous_ended_ms) // step_ms)
        first = max(first, min(after_previous, (incident.started_ms - start_ms) // step_ms))
    if brief is not None and brief.next_began_ms:
        # The interval in which users were served again still has failures of this incident.
        own = -((start_ms - (incident.served_ms or incident.started_ms + 1)) // step_ms)
        last = min(last, max(own, (brief.next_began_ms - start_ms) // step_ms))
    if first >= last:
        return trend
    return replace(
        trend,
        end_ms=start_ms + last * step_ms,
        requests_per_minute=trend.requests_per_minute[first:last],
        errors_permille=trend.errors_permille[first:last],
        latency_ms=trend.latency_ms[first:last],
    )


def slo_trend(
    state: ScreenState, incident: TimedIncident, brief: IncidentBrief | None = None
) -> TrendRow | None:
    """Return the SLO probe's failures in each second around ``incident``, if it has any.

    An incident's impact is a share of these requests. A service's trend also covers other routes,
    and its longer intervals flatten a short outage.
    """
    slo = state.slo
    if slo is None or not slo.history:
        return None
    if incident.closed_ms and incident.started_ms < state.at_ms - 1_000 * len(slo.history):
        return None
    failed, nothing = tuple(1_000 - it for it in slo.history), (NO_DATA,) * len(slo.history)
    end_ms = state.at_ms // 1_000 * 1_000
    trend = incident_trend(
        TrendRow(slo.subject, end_ms, 1_000, nothing, failed, nothing, is_probe=False),
        incident,
        brief,
    )
    return trend if max(trend.errors_permille, default=0) > 0 else None


def describe_interval(trend: TrendRow) -> str:
    """Return the time over which each value of ``trend`` is averaged, such as ``10 s means``."""
    return f"{trend.step_ms // 1_000} s means" if trend.step_ms > 1_000 else ""


def fleet_notices(state: ScreenState) -> list[str]:
    """Return the notices that do not repeat the next step in an open incident's brief."""
    rows = (it for it in (state.incident, *state.beside.values()) if it and it.brief)
    repeated = tuple(filter(None, (it.notice or it.approval_notice for it in rows)))
    return [it for it in state.notices if not it.startswith(repeated)]
