"""The multi-fleet overview: one row per fleet from its latest state, worst first. No I/O."""

from collections.abc import Iterable, Sequence
from enum import IntEnum

import msgspec

from controlroom.shared import command_rules
from controlroom.shared.user_health import user_facing_health
from engine.stream.labels import status_label
from engine.stream.state import Health, IncidentRow, ScreenState

ESCALATED_STATUSES = frozenset({"handed over", "only observed"})
"""Incident statuses in which the swarm has stopped acting and a person must take over."""


class FleetUrgency(IntEnum):
    """How urgently a fleet needs attention. Lower values are more urgent."""

    HURTS = 0
    """User requests are failing now."""
    ASKS = 1
    """An incident is waiting for a person's approval or action."""
    UNREACHED = 2
    """The engine is unreachable, so the fleet's status is unknown."""
    OPEN = 3
    """An incident is open, and the swarm or an operator is working on it."""
    WARNED = 4
    """No incident is open, but a new one would not be detected or not be fixed."""
    CONNECTING = 5
    """The first connection to the engine is still being made."""
    CALM = 6


URGENCY_LABELS = {
    FleetUrgency.HURTS: "✖ user impact",
    FleetUrgency.ASKS: "■ needs you",
    FleetUrgency.UNREACHED: "○ unreachable",
    FleetUrgency.OPEN: "▲ incident",
    FleetUrgency.WARNED: "▲ unprotected",
    FleetUrgency.CONNECTING: "○ connecting",
    FleetUrgency.CALM: "● healthy",
}


class EngineReachability(msgspec.Struct, frozen=True):
    """The status of the client's connection to an engine."""

    since_ms: int = 0
    """Unix time in milliseconds since which the engine has been unreachable, or 0 if it is reachable."""
    why: str = ""


class FleetRow(msgspec.Struct, frozen=True):
    """One fleet's row in the overview."""

    key: str
    name: str
    urgency: FleetUrgency = msgspec.field(name="standing")
    what: str = ""
    """Title of the fleet's worst incident, or another status message."""
    action_needed: str = msgspec.field(name="asked", default="")
    """What a person must do: ``approve`` a plan, or a status such as ``handed over``. May be empty."""
    since_ms: int = 0
    """Time at which the condition in ``urgency`` began, or 0 if unknown."""
    more: int = 0
    """Number of other open incidents."""
    services: int = 0
    unhealthy: int = msgspec.field(name="ailing", default=0)
    ready: int = 0
    agents: int = 0


def fleet_row(key: str, name: str, state: ScreenState, reached: EngineReachability) -> FleetRow:
    """Build the overview row of the fleet ``name`` from the last ``state`` that its engine sent."""
    row = _with_state(FleetRow(key, name, FleetUrgency.CALM), state)
    if not reached.since_ms:
        return row
    # Keep showing the last known problem, because its impact on users may have grown since.
    known = row.what if row.urgency < FleetUrgency.WARNED else ""
    return msgspec.structs.replace(
        row,
        urgency=FleetUrgency.UNREACHED,
        what=f"{reached.why}; last known: {known}" if known else reached.why,
        action_needed="",
        since_ms=reached.since_ms,
        services=0,
        agents=0,
    )


def worst_first(rows: Iterable[FleetRow]) -> list[FleetRow]:
    """Sort ``rows`` by urgency. Among equally urgent rows, the oldest problem comes first."""
    return sorted(
        rows, key=lambda it: (it.urgency, not it.action_needed, it.since_ms, it.name, it.key)
    )


def _with_state(row: FleetRow, state: ScreenState) -> FleetRow:
    if state.swarm is None and not state.services:
        return msgspec.structs.replace(row, urgency=FleetUrgency.CONNECTING)
    health = [service.health for service in state.services.values()]
    row = msgspec.structs.replace(
        row,
        services=len(health),
        unhealthy=sum(it in (Health.WARN, Health.BROKEN) for it in health),
        ready=sum(agent.health is Health.OK for agent in state.agents.values()),
        agents=state.swarm.n if state.swarm is not None else len(state.agents),
    )
    shown = [state.incident] if state.incident is not None else []
    found = [it for it in (*shown, *state.beside.values()) if not it.closed_ms]
    has_user_impact, since_ms = _user_impact(state)
    if found:
        worst = min(
            found,
            key=lambda it: (_incident_urgency(it), not _required_action(it), it.opened_ms, it.key),
        )
        return msgspec.structs.replace(
            row,
            urgency=FleetUrgency.HURTS if has_user_impact else _incident_urgency(worst),
            what=worst.title,
            action_needed=_required_action(worst),
            since_ms=worst.started_ms,
            more=len(found) - 1,
        )
    if has_user_impact:
        what = "users are affected; no incident yet"
        return msgspec.structs.replace(
            row, urgency=FleetUrgency.HURTS, what=what, since_ms=since_ms
        )
    if unprotected_reason := _unprotected_reason(state, health):
        return msgspec.structs.replace(row, urgency=FleetUrgency.WARNED, what=unprotected_reason)
    return msgspec.structs.replace(row, what=next(iter(state.notices), ""))


def _incident_urgency(incident: IncidentRow) -> FleetUrgency:
    if incident.hurts_users:
        return FleetUrgency.HURTS
    return FleetUrgency.ASKS if _required_action(incident) else FleetUrgency.OPEN


def _required_action(incident: IncidentRow) -> str:
    if command_rules.awaits_approval(incident):
        return "approve"
    return status_label(incident.status) if incident.status in ESCALATED_STATUSES else ""


def _user_impact(state: ScreenState) -> tuple[bool, int]:
    """Return whether the SLO probe or the synthetic probe reports user impact, and since when."""
    if state.slo is not None:
        return not state.slo.green, 0 if state.slo.green else state.at_ms - state.slo.held_ms
    users = user_facing_health(state)
    return (True, users.since_ms) if users is not None and users.is_bad else (False, 0)


def _unprotected_reason(state: ScreenState, health: Sequence[Health]) -> str:
    """Return why the swarm could not detect or fix an incident now, or an empty string if it could."""
    swarm = state.swarm
    if swarm is not None and swarm.frozen:
        return "frozen: all automation is stopped"
    if swarm is None or not swarm.ready:
        return next((it for it in state.notices if "quorum" in it), "the agents are not ready")
    if health and all(it is Health.UNKNOWN for it in health):
        return "no telemetry from any service"
    return ""
