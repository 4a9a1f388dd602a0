"""Comparison of the backtest's detections with the real alerts and pages. No I/O."""

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from engine.incidents.backtest.analysis import BacktestIncident
from engine.incidents.backtest.past_alerts import PastAlert
from engine.telemetry.context import ChangeEvent

__all__ = ["ComparedIncident", "UnmatchedAlert", "match_with_alerts", "unmatched_alerts"]

MATCH_TOLERANCE_S = 900.0
"""An alert that starts within this time of an incident is matched to it, because alerts fire only after a delay of some minutes."""


RESPONSE_WINDOW_S = 3_600.0
"""A release or restart counts as a response to an incident only within this time after detection."""


class ComparedIncident(NamedTuple):
    """An incident detected by the backtest, with the matching real alerts, pages and changes."""

    noticed: BacktestIncident
    told: tuple[PastAlert, ...]
    """The matching alerts and pages, earliest first. Empty if there were none."""
    done: tuple[ChangeEvent, ...] = ()
    """The releases and restarts of the affected services that followed the detection."""

    @property
    def ahead_s(self) -> float | None:
        """Seconds by which the swarm would have paged before the first real alert; negative if later."""
        if not self.told or not self.noticed.is_call:
            return None
        return self.told[0].from_s - self.noticed.at_s

    @property
    def is_lone(self) -> bool:
        """Whether only the backtest noticed the incident: no alert, page, restart or release matches."""
        return not self.told and not self.done


class UnmatchedAlert(NamedTuple):
    """A real alert or page, possibly repeated, that matches no incident of the backtest."""

    name: str
    service: str
    times: int
    lasted_s: float
    """Total duration of all occurrences."""
    first_s: float
    is_page: bool


def match_with_alerts(
    noticed: Sequence[BacktestIncident],
    told: Sequence[PastAlert],
    changes: Sequence[ChangeEvent] = (),
) -> list[ComparedIncident]:
    """Match each incident with the alerts, pages and changes for its services around its time."""
    return [
        ComparedIncident(
            it,
            tuple(
                sorted(
                    (by for by in told if _is_about(by.service, by.from_s, it)),
                    key=lambda by: by.from_s,
                )
            ),
            tuple(
                by
                for by in changes
                if 0 < by.at_s - it.at_s <= RESPONSE_WINDOW_S and _is_about(by.service, by.at_s, it)
            ),
        )
        for it in noticed
    ]


def _is_about(service: str, at_s: float, noticed: BacktestIncident) -> bool:
    there = {"", *noticed.services, *(it.service for it in noticed.suspects)}
    return (
        service in there
        and noticed.since_s - MATCH_TOLERANCE_S <= at_s <= noticed.until_s + MATCH_TOLERANCE_S
    )


def unmatched_alerts(
    found: Sequence[ComparedIncident], told: Sequence[PastAlert]
) -> list[UnmatchedAlert]:
    """Return the alerts and pages that match no incident: pages first, then the most frequent."""
    known = {telling for it in found for telling in it.told}
    groups: dict[tuple[bool, str, str], list[PastAlert]] = defaultdict(list)
    for telling in told:
        if telling not in known:
            groups[telling.is_page, telling.name, telling.service].append(telling)
    rows = [
        UnmatchedAlert(
            name,
            service,
            len(group),
            sum(it.to_s - it.from_s for it in group),
            min(it.from_s for it in group),
            is_page,
        )
        for (is_page, name, service), group in groups.items()
    ]
    return sorted(rows, key=lambda it: (not it.is_page, -it.times, it.first_s))
