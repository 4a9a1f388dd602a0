"""Rules for which operator commands are available and when a command is outdated. No I/O."""

from engine.stream.commands import DisplayedPlan
from engine.stream.state import IncidentRow, ScreenState

VOTING_STATUSES = ("proposed", "awaiting approval")
"""Statuses in which each vote increments the incident's version although the plan is unchanged."""


def can_approve(state: ScreenState) -> bool:
    """Check whether the displayed incident's plan is awaiting an operator's approval."""
    return state.incident is not None and awaits_approval(state.incident)


def awaits_approval(incident: IncidentRow) -> bool:
    """Check whether ``incident`` has a plan that an operator can approve."""
    return (
        incident.needs_approval
        and bool(incident.plan_digest)
        and not incident.certificate
        and not incident.closed_ms
    )


def can_refuse(state: ScreenState) -> bool:
    """Check whether the operator can still reject the displayed incident's plan.

    That is possible until a quorum of agents has signed the plan or the incident is closed.
    """
    incident = state.incident
    return (
        incident is not None
        and bool(incident.plan_digest)
        and not incident.certificate
        and not incident.closed_ms
    )


def can_undo(state: ScreenState) -> bool:
    """Check whether the operator can request an undo of the displayed incident's plan.

    That is possible if a step that has an undo has run.
    """
    return state.incident is not None and bool(state.incident.undo)


def can_take_over(state: ScreenState) -> bool:
    """Check whether the swarm is still working on the displayed incident."""
    incident = state.incident
    return incident is not None and not incident.closed_ms and incident.status != "taken over"


def is_frozen(state: ScreenState) -> bool:
    """Check whether all automation is frozen."""
    return state.swarm is not None and state.swarm.frozen


def stale_reason(shown: DisplayedPlan, live: ScreenState) -> str:
    """Return why an operator's command is outdated, or an empty string if it is not.

    The command names the incident, its version and the plan that the operator saw. If the live
    state has changed since, the operator would be acting on something they have not seen. Further
    votes on the same plan do not count as a change.
    """
    incident = live.incident
    if incident is None or incident.key != shown.incident:
        return "a different incident is displayed now"
    if incident.plan_digest != shown.plan:
        return "the plan has changed"
    if incident.version != shown.version and incident.status not in VOTING_STATUSES:
        return f"the incident changed from version {shown.version} to {incident.version}"
    return ""


def at_current_version(shown: DisplayedPlan, live: ScreenState) -> DisplayedPlan:
    """Update a reference to the plan that the operator saw to the incident's current version number.

    Each agent's vote increments the version, although the plan stays the same. If more than the
    votes has changed, the reference is returned unchanged.
    """
    incident = live.incident
    return (
        DisplayedPlan.of(incident)
        if incident is not None and not stale_reason(shown, live)
        else shown
    )


def describe_plan(shown: IncidentRow) -> list[str]:
    """Return the lines that describe an incident's plan in a confirmation dialog."""
    return [
        f"incident   {shown.key}, version {shown.version}",
        f"plan       {shown.plan or 'none'}",
        *([f"warning    {shown.irreversible}"] if shown.irreversible else []),
        (
            f"risk       {shown.risk or 'unknown'}; affects "
            f"{', '.join(shown.blast_radius) or 'no other service'}"
        ),
        f"digest     {shown.plan_digest[:32] or 'none'}",
    ]


def describe_undo(shown: IncidentRow) -> list[str]:
    """Return the lines that describe the undo of an incident's plan in a confirmation dialog."""
    if not shown.undo:
        return describe_plan(shown)
    return [
        f"incident   {shown.key}, version {shown.version}",
        *(f"undo       {it.text}{f': {it.command}' if it.command else ''}" for it in shown.undo),
        f"digest     {shown.plan_digest[:32]}",
    ]
