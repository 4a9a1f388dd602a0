"""Computes the mean time to recovery (MTTR) and the availability of each day. No I/O."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta, tzinfo

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.outputs.summary.outage_times import merged
from engine.reports.incidents.postmortem.impact import FailurePeriod
from engine.reports.incidents.postmortem.listing import NOISE
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import HistoryDay, IncidentHistory

MAX_DAYS = 366
MAX_LISTED = 300
"""Maximum number of listed incidents. The figures count all of them."""
_BY_PROBE = "Availability is the share of time in which the SLO probe succeeded."
_NOT_MEASURED = "Availability is not measured, because no requests are counted."
_BY_INCIDENTS = (
    "Availability is the share of time without an incident in which probes or user requests "
    "failed, while Incident Commander was running."
)


def reliability(
    rows: Sequence[PastIncident],
    outages: Iterable[FailurePeriod],
    recorded: tuple[int, int],
    days: int,
    zone: tzinfo,
    *,
    is_probed: bool,
    stops: Iterable[tuple[int, int]] = (),
) -> IncidentHistory:
    """Return the incidents and the figures of the last ``days`` calendar days in ``zone``.

    Args:
        rows: All incidents, newest first.
        outages: The periods in which users were affected. An end of 0 means that one continues.
        recorded: The time of the first ledger entry (0 without one), and the present.
        days: The number of days, including the current one.
        zone: The time zone in which a day begins.
        is_probed: Whether ``outages`` come from a continuous probe, and not from the incidents.
        stops: The periods in which the engine did not run. An end of 0 means that one continues.
    """
    began_ms, now_ms = recorded
    today = datetime.fromtimestamp(now_ms / 1_000, zone)
    today = today.replace(hour=0, minute=0, second=0, microsecond=0)
    ages = range(max(1, min(days, MAX_DAYS)) - 1, -1, -1)
    starts = [round((today - timedelta(days=it)).timestamp() * 1_000) for it in ages]
    down = merged(outages, now_ms)
    # An engine whose disk is full looks stopped too, so an unconfirmed stop hides no outage.
    failed_ms = down[-1][1] if down else 0
    stopped = merged(
        ((since if end else max(since, failed_ms), end) for since, end in stops), now_ms
    )
    down_or_stopped = merged((*down, *stopped), now_ms)
    began_ms = min([began_ms or now_ms, *(it.opened_ms for it in rows)])
    listed = [
        _as_of(it, now_ms)
        for it in rows
        if it.status not in NOISE and it.opened_ms <= now_ms
        if not it.closed_ms or it.closed_ms >= starts[0]
    ]

    def figures(from_ms: int, to_ms: int) -> HistoryDay:
        opened = [it for it in listed if from_ms <= it.opened_ms < to_ms]
        lasted = [it.ended_ms - it.opened_ms for it in opened if _has_recovery(it)]
        first_ms, last_ms = max(from_ms, began_ms), min(to_ms, now_ms)
        stopped_ms = _overlap_ms(stopped, first_ms, last_ms)
        down_ms = _overlap_ms(down_or_stopped, first_ms, last_ms) - stopped_ms
        monitored_ms = last_ms - first_ms - stopped_ms
        return HistoryDay(
            from_ms,
            len(opened),
            sum(lasted) // len(lasted) if lasted else None,
            1 - down_ms / monitored_ms if monitored_ms > 0 else None,
        )

    total = figures(starts[0], now_ms + 1)
    return IncidentHistory(
        incidents=tuple(replace(it, what_changed=None) for it in listed[:MAX_LISTED]),
        days=tuple(map(figures, starts, [*starts[1:], now_ms + 1], strict=False)),
        mttr_ms=total.mttr_ms,
        availability=total.availability,
        method=_BY_PROBE if is_probed else _BY_INCIDENTS,
        recorded_since_ms=began_ms if began_ms > starts[0] else 0,
    )


def without_availability(history: IncidentHistory) -> IncidentHistory:
    """Return ``history`` for a fleet whose requests are not counted, so that nothing proves 100 %.

    An availability below 100 % was measured at some time, and is kept.
    """
    days = tuple(
        replace(it, availability=None) if it.availability == 1 else it for it in history.days
    )
    if history.availability != 1:
        return replace(history, days=days)
    return replace(history, days=days, availability=None, method=_NOT_MEASURED)


def _overlap_ms(periods: Iterable[tuple[int, int]], from_ms: int, to_ms: int) -> int:
    return sum(max(0, min(end, to_ms) - max(since, from_ms)) for since, end in periods)


def _has_recovery(row: PastIncident) -> bool:
    """Check whether an incident's duration counts towards the MTTR: it is closed and was a failure."""
    return bool(row.closed_ms) and not (row.is_false_alarm or row.is_for_action)


def _as_of(row: PastIncident, now_ms: int) -> PastIncident:
    """Return an incident as still open if it closed after ``now_ms``, as in a replay."""
    if row.closed_ms <= now_ms:
        return row
    return replace(
        row, closed_ms=0, served_ms=0, status=IncidentStatus.OPEN, repair="", is_false_alarm=False
    )
