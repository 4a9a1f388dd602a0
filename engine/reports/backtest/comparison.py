"""Comparison of the backtest's detections with the real alerts and pages. No I/O."""

from collections import defaultdict
from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from engine.observe.telemetry.context import ChangeEvent
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.past_alerts import PastAlert

MATCH_TOLERANCE_S = 900.0
"""An alert that starts within this time of an incident is matched to it, because alerts fire only after a delay of some minutes."""


MAX_WARNING_S = 86_400.0
"""An alert that has been firing for longer than this is not a warning of an incident."""
MIN_REAL_S, MIN_HABITUAL_TIMES = 600.0, 3
"""An alert outside incidents is noise if it ends sooner than this, or if it fires there this often."""
RESPONSE_WINDOW_S = 3_600.0
"""A release or restart counts as a response to an incident only within this time after detection."""


class ComparedIncident(NamedTuple):
    """An incident detected by the backtest, with the matching real alerts, pages and changes."""

    noticed: BacktestIncident
    alerts: tuple[PastAlert, ...]
    """The matching alerts and pages, earliest first. Empty if there were none."""
    done: tuple[ChangeEvent, ...] = ()
    """The releases and restarts of the affected services that followed the detection."""
    warned: tuple[PastAlert, ...] = ()
    """The alerts for the top suspect that began well before the incident and were still firing."""

    @property
    def first_alert(self) -> PastAlert | None:
        """The first real alert or page for the incident, which may be an earlier warning.

        An earlier warning that names no service does not by itself show that the incident was noticed.
        """
        known = (*self.alerts, *(it for it in self.warned if it.service or self.alerts))
        return min(known, key=lambda it: it.from_s, default=None)

    @property
    def ahead_s(self) -> float | None:
        """Seconds by which the swarm would have paged before the first real alert; negative if later."""
        if self.first_alert is None or not self.noticed.is_call:
            return None
        return self.first_alert.from_s - self.noticed.at_s

    @property
    def is_lone(self) -> bool:
        """Whether only the backtest noticed the incident: no alert, page, restart or release matches."""
        return not self.first_alert and not self.done


class UnmatchedAlert(NamedTuple):
    """A real alert or page, possibly repeated, for which the backtest would not have paged."""

    name: str
    service: str
    times: int
    lasted_s: float
    """Total duration of all occurrences."""
    first_s: float
    is_page: bool
    is_noise: bool = False
    """Whether the alert was brief or habitual. Otherwise the backtest may have missed an incident."""
    periods: tuple[tuple[float, float], ...] = ()
    """The start and end time of each occurrence."""


def match_with_alerts(
    noticed: Sequence[BacktestIncident],
    past_alerts: Sequence[PastAlert],
    changes: Sequence[ChangeEvent] = (),
) -> list[ComparedIncident]:
    """Match each incident with the alerts, pages and changes for its services around its time.

    An alert counts for at most one paging incident: the one that started nearest to the alert.
    """
    pages = [it for it in noticed if it.is_call]
    owners = {
        alert: min(near, key=lambda it: abs(alert.from_s - it.since_s))
        for alert in past_alerts
        if (near := [it for it in pages if _is_about(alert.service, alert.from_s, it)])
    }
    ordered = sorted(past_alerts, key=lambda it: it.from_s)
    return [
        ComparedIncident(
            it,
            tuple(
                by
                for by in ordered
                if (owners[by] is it if by in owners else _is_about(by.service, by.from_s, it))
            ),
            tuple(
                by
                for by in sorted(changes, key=lambda by: by.at_s)
                if 0 < by.at_s - it.at_s <= RESPONSE_WINDOW_S and _is_about(by.service, by.at_s, it)
            ),
            tuple(by for by in ordered if by not in owners and _is_warning(by, it)),
        )
        for it in noticed
    ]


def _is_about(service: str, at_s: float, noticed: BacktestIncident) -> bool:
    if not noticed.since_s - MATCH_TOLERANCE_S <= at_s <= noticed.until_s + MATCH_TOLERANCE_S:
        return False
    if not service:
        # Only the time links such an alert to an incident, so a long incident must not absorb it.
        return at_s <= noticed.at_s + RESPONSE_WINDOW_S
    return service in {*noticed.services, *(it.service for it in noticed.suspects)}


def _is_warning(alert: PastAlert, noticed: BacktestIncident) -> bool:
    return (
        noticed.is_call
        and noticed.since_s - MAX_WARNING_S <= alert.from_s < noticed.since_s
        and alert.to_s >= noticed.since_s - MATCH_TOLERANCE_S
        and alert.service in ("", *(it.service for it in noticed.suspects[:1]))
    )


def unmatched_alerts(
    found: Sequence[ComparedIncident], past_alerts: Sequence[PastAlert]
) -> list[UnmatchedAlert]:
    """Return the alerts and pages that match no paging incident: pages first, then the most frequent.

    An alert that matches only a minor issue is among them, because nobody would have been paged.
    A page from the user's table is never noise.
    """
    known = {by for it in found if it.noticed.is_call for by in (*it.alerts, *it.warned)}
    rest = [it for it in past_alerts if it not in known]
    lengths = defaultdict[tuple[str, str], list[float]](list)
    for it in rest:
        lengths[it.name, it.service].append(it.to_s - it.from_s)
    usual_s = {key: median(each) for key, each in lengths.items()}
    groups: dict[tuple[bool, bool, str, str], list[PastAlert]] = defaultdict(list)
    for it in rest:
        key, lasted_s = (it.name, it.service), it.to_s - it.from_s
        # An occurrence that lasts much longer than the alert's others may be a real failure.
        is_habitual = len(lengths[key]) >= MIN_HABITUAL_TIMES and lasted_s <= 3 * usual_s[key]
        is_noise = not it.is_page and (lasted_s < MIN_REAL_S or is_habitual)
        groups[it.is_page, is_noise, *key].append(it)
    rows = [
        UnmatchedAlert(
            name,
            service,
            len(group),
            sum(it.to_s - it.from_s for it in group),
            min(it.from_s for it in group),
            is_page,
            is_noise,
            tuple((it.from_s, it.to_s) for it in group),
        )
        for (is_page, is_noise, name, service), group in groups.items()
    ]
    return sorted(rows, key=lambda it: (not it.is_page, -it.times, it.first_s))
