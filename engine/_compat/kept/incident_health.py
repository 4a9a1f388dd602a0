"""The former marking of an open incident's services. ``engine.stream.service_status`` replaces it."""

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.diagnosis.scope import causes_of
from engine.stream.state import Health, ServiceRow


def with_incident_health(
    rows: dict[str, ServiceRow], council: IncidentStateMachine
) -> dict[str, ServiceRow]:
    """Set the health of a service's UI row from OK to warning if it has an open, unfixed incident."""
    found = dict(rows)
    for incident in council.open_incidents:
        if incident.status in (IncidentStatus.CLAIMED, IncidentStatus.ACTED):
            continue
        for name in causes_of(incident) or {incident.subject}:
            row = rows.get(name)
            if row is not None and row.health is Health.OK:
                found[name] = replace(row, health=Health.WARN, note="open incident")
    return found
