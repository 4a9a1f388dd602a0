"""The incidents in a state, and which of them a UI client displays. No I/O."""

from typing import NamedTuple

from msgspec.structs import replace

from engine.stream.briefs import SEVERITY_NAMES, IncidentBrief
from engine.stream.incident_status import state_label
from engine.stream.queries import IncidentDetails
from engine.stream.state import IncidentRow, ScreenState, TimelineEntry, TrendRow

UNCONFIRMED = "claimed"
"""The status of an incident that only one agent has reported."""


def incidents_of(state: ScreenState) -> dict[str, IncidentRow]:
    """Return the incidents of ``state`` by key, first the engine's choice, which may be closed."""
    first = {} if state.incident is None else {state.incident.key: state.incident}
    return first | state.beside


def open_incidents(state: ScreenState) -> list[IncidentRow]:
    """Return the open incidents, highest severity first and then oldest first."""
    rows = [row for row in incidents_of(state).values() if not row.closed_ms]
    unrated = len(SEVERITY_NAMES) + 1
    return sorted(rows, key=lambda it: (brief_of(it).severity or unrated, it.opened_ms, it.key))


def with_incident(state: ScreenState, key: str) -> ScreenState:
    """Return ``state`` with ``key`` as its incident, or with no incident if it lacks that one."""
    rows = incidents_of(state)
    row = rows.pop(key, None)
    return state if row is state.incident else replace(state, incident=row, beside=rows)


def brief_of(row: IncidentRow) -> IncidentBrief:
    """Return the incident's brief, or only its title and state if it has none."""
    return row.brief or IncidentBrief(row.title, state_label(row.shown_status))


def incident_name(key: str, severity: int = 0) -> str:
    """Return an incident's number with its severity, such as ``SEV2 #12``."""
    return f"{SEVERITY_NAMES.get(severity, '')} #{key.rpartition('#')[2]}".lstrip()


def name_of(row: IncidentRow) -> str:
    """Return the number of the incident ``row`` with its severity."""
    return incident_name(row.key, brief_of(row).severity)


class DisplayedIncident(NamedTuple):
    """The data of one open or past incident, from the state or from a query."""

    key: str
    opened_ms: int
    closed_ms: int
    brief: IncidentBrief
    timeline: tuple[TimelineEntry, ...]
    trend: TrendRow | None
    row: IncidentRow | None
    """The incident's row, to which commands apply. None for an incident that only a query returns."""
    served_ms: int | None = None
    """When users were served again, if that is known to precede the closure."""

    @property
    def started_ms(self) -> int:
        """The time from which the incident's duration is counted."""
        return self.row.started_ms if self.row is not None else self.opened_ms

    @classmethod
    def of(cls, row: IncidentRow, state: ScreenState) -> DisplayedIncident:
        """Collect the data of ``row`` from ``state``, which has the timeline of only one incident."""
        brief = brief_of(row)
        timeline = state.timeline if row is state.incident else ()
        trend = state.trends.get(brief.impact_service)
        return cls(
            row.key, row.opened_ms, row.closed_ms, brief, timeline, trend, row, row.served_ms
        )

    @classmethod
    def of_details(cls, details: IncidentDetails) -> DisplayedIncident:
        """Collect the data from the answer to an ``IncidentQuery``."""
        it = details.incident
        return cls(
            *(it.key, it.opened_ms, it.closed_ms, details.brief, details.timeline, details.trend),
            row=None,
            served_ms=it.served_ms,
        )


class IncidentNews(NamedTuple):
    """What happened to the incidents between two states."""

    opened: list[IncidentRow]
    """The confirmed open incidents that are new."""
    messages: list[str]
    """One sentence for each new note, new request for approval and incident that was closed."""


class IncidentSelection:
    """The incident that a user looks at. It changes by itself only when that disturbs nobody."""

    def __init__(self) -> None:
        self.key = ""
        self._known: dict[str, IncidentRow] = {}
        """The confirmed incidents of the previous state."""

    def row(self, state: ScreenState) -> IncidentRow | None:
        """Return the selected incident or, if ``state`` lacks it, the one that the engine chose."""
        return incidents_of(state).get(self.key, state.incident)

    def select_next(self, state: ScreenState) -> None:
        """Select the next open incident, wrapping around after the last one."""
        keys = [row.key for row in open_incidents(state)]
        if keys:
            self.key = keys[(keys.index(self.key) + 1) % len(keys) if self.key in keys else 0]

    def follow(self, state: ScreenState, *, is_busy: bool, is_away: bool) -> None:
        """Update the selection for a new state.

        Args:
            state: The displayed state.
            is_busy: Whether the user is typing or has a dialog open. The selection then stays.
            is_away: Whether nobody is working. The selection then follows the engine's choice.
        """
        row = incidents_of(state).get(self.key)
        is_over = row is not None and (bool(row.closed_ms) or row.status == UNCONFIRMED)
        if row is None or (not is_busy and (is_away or is_over)):
            chosen = state.incident
            if chosen is None or chosen.closed_ms:
                chosen = next(iter(open_incidents(state)), chosen)
            self.key = chosen.key if chosen is not None else ""

    def news(self, state: ScreenState) -> IncidentNews:
        """Return what happened since the previous call."""
        rows = {key: it for key, it in incidents_of(state).items() if it.status != UNCONFIRMED}
        known, self._known = self._known, rows
        messages = [
            f"{name_of(old)} is closed"
            for key, old in known.items()
            if key not in rows and not old.closed_ms
        ]
        for key in sorted(rows.keys() & known.keys()):
            row, old = rows[key], known[key]
            messages += [
                f"{name_of(row)}, note from {note.author}: {note.text}"
                for note in brief_of(row).notes
                if note not in brief_of(old).notes
            ]
            if row.needs_approval and not old.needs_approval and key != self.key:
                messages.append(f"{name_of(row)} needs approval")
        return IncidentNews(
            [it for it in open_incidents(state) if it.key in rows.keys() - known.keys()], messages
        )
