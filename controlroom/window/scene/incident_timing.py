"""Timing and participants of the displayed incident's animation. No I/O.

Everything is derived from a single state, so any moment of a recording looks the same as it did
live. An effect is always drawn after its cause, and never before it happened.
"""

from typing import NamedTuple

from controlroom.shared.row_accessors import parse_operation
from engine.stream.state import Health, ScreenState

FLY_S = 0.7
"""Duration of a signature's flight to the centre of the ring of agents."""
CARRY_S = 0.7
"""Duration of a certificate's flight to the actuator."""
FALL_S = 0.6
"""Duration of an action's flight from the actuator to its service."""
STRIKE_S = 1.6
"""How long the impact of an action on its service is shown."""
MIN_PLAN_VISIBLE_S = 0.6
"""Minimum time for which a plan is shown before the first signature flies to it."""
FADE_S = 3.0
"""Duration of the beam's fade-out after the incident is closed."""
RESOLVED_SHOWN_S = 10.0
"""How long a resolved incident stays in the foreground."""
_PULSE_KINDS = frozenset(
    {"opened", "corroborated", "diagnosed", "warned", "proposed", "assessed", "recovered", "worse"}
)
DONE, NOT_DONE, UNKNOWN = "done", "not-done", "unknown"
"""The values of ``engine.core.types.OutcomeKind`` as they appear in stream rows."""


class AgentStatementTime(NamedTuple):
    """The time, author and kind of one operation that an agent added to the log."""

    at_s: float
    who: str
    kind: str


class IncidentTiming(NamedTuple):
    """The times and vote counts from which an incident's animation is drawn.

    Times are in seconds on the window's timeline.
    """

    key: str
    title: str
    status: str
    service: str
    """The suspected or clearly failing service, or an empty string if there is none."""
    opened_s: float
    closed_s: float
    """Time at which the incident was closed, or infinity while it is open."""
    recovered: bool
    words: tuple[AgentStatementTime, ...]
    members: int
    accepts: int
    rejects: int
    threshold: int
    quorum: int
    signatures: tuple[AgentStatementTime, ...]
    """The signatures on the latest decision, oldest first."""
    sealed_s: float
    """Time at which the certificate is shown as complete, or infinity if there is none yet."""
    carried_s: float
    """Time at which the certificate is shown reaching the actuator."""
    acted_s: float
    """Time at which the action is shown leaving the actuator, or infinity if none is reported yet."""
    outcome: str
    """The worst outcome among the action's steps: ``done``, ``not-done`` or ``unknown``."""
    target: str
    """The service that the plan changes."""

    @property
    def struck_s(self) -> float:
        """Time at which the animation shows the remediation action reaching its target service."""
        return self.acted_s + FALL_S


NEVER = float("inf")


def compute_incident_timing(t_s: float, state: ScreenState) -> IncidentTiming | None:
    """Return the animation timing of the incident in ``state`` (received at ``t_s``), or None."""
    row, swarm = state.incident, state.swarm
    if row is None:
        return None
    shift = t_s - state.at_ms / 1000
    words = tuple(
        AgentStatementTime(entry.at_ms / 1000 + shift, entry.who, entry.kind)
        for entry in state.timeline
        if entry.kind in _PULSE_KINDS
    )
    times = {entry.kind: entry.at_ms / 1000 + shift for entry in state.timeline}
    decided_s = times.get("decided", -NEVER)
    certificate_s = times.get("certificate", NEVER) if row.certificate else NEVER
    if certificate_s < decided_s:
        certificate_s = NEVER
    earliest_s = times.get("proposed", -NEVER) + MIN_PLAN_VISIBLE_S
    signatures = _signatures(state, shift, decided_s, earliest_s) if decided_s > -NEVER else ()
    counted = signatures[: swarm.quorum] if swarm is not None else signatures
    last_s = max((word.at_s for word in counted), default=-NEVER)
    sealed_s = max(certificate_s, last_s + FLY_S)
    carried_s = sealed_s + CARRY_S
    acted_s = times.get("acted", NEVER)
    return IncidentTiming(
        key=row.key,
        title=row.title,
        status=row.status,
        service=_suspect(state),
        opened_s=row.opened_ms / 1000 + shift,
        closed_s=row.closed_ms / 1000 + shift if row.closed_ms else NEVER,
        recovered=row.shown_status == "recovered",
        words=words,
        members=swarm.n if swarm is not None else len(state.agents),
        accepts=row.accepts,
        rejects=row.rejects,
        threshold=row.threshold,
        quorum=swarm.quorum if swarm is not None else 0,
        signatures=signatures,
        sealed_s=sealed_s,
        carried_s=carried_s,
        acted_s=max(acted_s, carried_s) if acted_s >= decided_s and acted_s < NEVER else NEVER,
        outcome=_outcome(state, shift, decided_s),
        target=row.target or "",
    )


def _signatures(
    state: ScreenState, shift: float, decided_s: float, earliest_s: float
) -> tuple[AgentStatementTime, ...]:
    """Return which agents signed the decided plan and when, from the latest ledger entries."""
    found: dict[str, AgentStatementTime] = {}
    for batch in state.ledger:
        at_s = batch.at_ms / 1000 + shift
        if at_s < decided_s:
            continue
        for operation in batch.operations:
            who, kind = parse_operation(operation)
            if kind == "certified":
                found.setdefault(who, AgentStatementTime(max(at_s, earliest_s), who, kind))
    return tuple(found.values())


def _outcome(state: ScreenState, shift: float, decided_s: float) -> str:
    """Return the worst outcome reported for the steps of the most recently decided plan.

    The result is ``done`` if no step was reported as ``not-done`` or ``unknown``.
    """
    outcomes = {
        entry.outcome
        for entry in state.timeline
        if entry.kind == "acted" and entry.at_ms / 1000 + shift >= decided_s
    }
    return next((worst for worst in (NOT_DONE, UNKNOWN) if worst in outcomes), DONE)


def _suspect(state: ScreenState) -> str:
    row = state.incident
    assert row is not None
    if (name := row.suspect or "") in state.services:
        return name
    for site in state.sites.values():
        if site.incident == row.key and site.failing_services:
            return site.failing_services[0]
    subject = row.key.partition("/")[2].partition("#")[0]
    # The card names the subject. A service that is down counts no errors, whereas its callers do.
    if subject in state.services and state.services[subject].health is Health.BROKEN:
        return subject
    worst = max(state.services.values(), key=lambda it: (it.errors, it.health), default=None)
    if worst is not None and worst.errors >= 0.1:
        return worst.name
    return subject if subject in state.services else ""
