"""What the investigation tools read in one call: a state, and the queries at its time. No I/O."""

import msgspec

from engine.stream.past_incidents import PastIncident
from engine.stream.queries import DiagnosticSource, QueryFailed
from engine.stream.service_names import row_named
from engine.stream.state import IncidentRow, ScreenState, ServiceRow

MAX_LISTED_SERVICES = 80


class Moment(msgspec.Struct, frozen=True):
    """The present of a running engine, or one time in a recording."""

    state: ScreenState
    queries: DiagnosticSource
    is_live: bool = True
    gaps: tuple[str, ...] = ()
    """Sentences on why the state is old or incomplete, which every result repeats."""

    @property
    def open_rows(self) -> list[IncidentRow]:
        """The open incidents, oldest first."""
        rows = {it.key: it for it in (*self.state.beside.values(), self.state.incident) if it}
        return sorted((it for it in rows.values() if not it.closed_ms), key=lambda it: it.opened_ms)

    @property
    def open_incidents(self) -> list[PastIncident]:
        """The open incidents as entries of a list, newest first."""
        return [
            PastIncident(
                *(it.key, it.title, it.status, it.opened_ms),
                service=it.suspect or "",
                services=(it.suspect,) if it.suspect else (),
                cause_status=it.cause_status or "unknown",
            )
            for it in reversed(self.open_rows)
        ]

    def service(self, name: str) -> ServiceRow:
        """Return the row of a service.

        Raises:
            QueryFailed: There is no such service. A misspelled name must not look like a healthy one.
        """
        if (row := row_named(self.state.services, name)) is None:
            known = ", ".join(list(self.state.services)[:MAX_LISTED_SERVICES]) or "not known yet"
            raise QueryFailed(f"{name[:80]!r}: no such service; the services are: {known}")
        return row

    def service_or_all(self, name: str) -> str:
        """Return ``name`` if it is empty or names a service, and raise ``QueryFailed`` otherwise."""
        return self.service(name).name if name else ""
