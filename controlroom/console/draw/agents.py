"""The console's agents panel: the consensus leader, and each agent's log position and vote."""

from datetime import tzinfo

from controlroom.console.draw.text import (
    ENGINE,
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    columns_that_fit,
    header_line,
    health_span,
    table_line,
    wrap_exact,
)
from controlroom.shared.row_accessors import quarantined_agents
from engine.stream.labels import phase_label, required_votes
from engine.stream.state import AgentRow, Health, ScreenState

CROWN = "♛"
_VOTES = {
    "accept": TextSpan("✓ accept", TextRole.OK),
    "reject": TextSpan("✗ reject", TextRole.BROKEN),
    "abstain": TextSpan("– abstain", TextRole.DIM),
}
_COLUMNS = (
    Column("health", 9, 7),
    Column("vote", 9, 8),
    Column("replica", 12, 5),
    Column("log", 6, 4, right=True),
    Column("restarts", 8, 1, right=True),
    Column("seen", 6, 2, right=True),
)
SILENT_S = 3.0
_FAULT_BUDGETS = {0: "no more agents", 1: "1 more agent"}


def agent_lines(state: ScreenState, width: int) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line per agent."""
    longest = max((len(agent) for agent in state.agents), default=9)
    at = max((len(agent.node_name) for agent in state.agents.values()), default=0)
    away = (Column("node", min(16, max(at, len(ENGINE))), 3),) if at else ()
    columns = columns_that_fit((Column("agent", min(24, longest + 2), 9), *_COLUMNS, *away), width)
    is_voting = state.incident is not None and bool(state.incident.plan) and not _is_decided(state)
    lines = [
        table_line(agent.id, _cells(agent, is_voting=is_voting), columns, width)
        for agent in state.agents.values()
    ]
    return header_line(columns, width), lines


def swarm_summary(state: ScreenState) -> str:
    """Return a one-line summary of the agents' consensus status.

    It shows the quorum size, the view number (the leader's term), the log position and the number
    of dropped messages.
    """
    swarm = state.swarm
    if swarm is None:
        return "no agents yet"
    lost = swarm.bus_dropped + swarm.trace_dropped
    dropped = f" · {lost} dropped" if lost else ""
    return f"quorum {swarm.quorum} of {swarm.n} · view {swarm.view} · log {swarm.executed}{dropped}"


def consensus_lines(state: ScreenState, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return the quarantined agents, the current plan's votes and certificate, and the policy."""
    swarm, row = state.swarm, state.incident
    facts: list[tuple[str, str, TextRole]] = []
    if quarantined := quarantined_agents(state):
        facts.append(("quarantine", f"✖ {', '.join(quarantined)}", TextRole.BROKEN))
    if row is not None and row.plan_digest:
        required = required_votes(row.threshold, swarm.quorum if swarm else 0)
        votes = f"{row.accepts} for, {row.rejects} against, {required}"
        plan = f"{row.plan_digest[:12]}, attempt {row.attempt}: {votes}"
        facts.append(("plan", plan, TextRole.PLAIN))
        if row.certificate:
            facts.append(("certificate", f"● {row.certificate[:32]}", TextRole.OK))
        elif row.not_after_ms:
            expiry = f"none yet; the plan is valid until {clock(row.not_after_ms, zone)}"
            facts.append(("certificate", expiry, TextRole.PLAIN))
    if swarm is not None:
        budget = f"{_FAULT_BUDGETS.get(swarm.budget, f'{swarm.budget} more agents')} may fail; epoch {swarm.epoch}"
        role = TextRole.PLAIN if swarm.budget else TextRole.WARN
        facts.append(("fault budget", f"{budget}, cluster {swarm.cluster}", role))
        facts.append(("policy", swarm.policy, TextRole.PLAIN))
    return [
        StyledLine(
            label, (TextSpan(f"{'' if index else label:<13}", TextRole.DIM), TextSpan(it, role))
        )
        for label, text, role in facts
        for index, it in enumerate(wrap_exact(text, width - 13))
    ]


def ready_agents(state: ScreenState) -> int:
    """Return the number of healthy agents."""
    return sum(agent.health is Health.OK for agent in state.agents.values())


def _is_decided(state: ScreenState) -> bool:
    return state.incident is not None and bool(
        state.incident.certificate or state.incident.closed_ms
    )


def _cells(agent: AgentRow, *, is_voting: bool) -> dict[str, TextSpan]:
    waiting = TextSpan("… pending" if is_voting else "", TextRole.DIM)
    return {
        "agent": TextSpan(
            f"{CROWN if agent.primary else ' '} {clean(agent.id)}",
            TextRole.STRONG if agent.primary else TextRole.PLAIN,
        ),
        "node": TextSpan(clean(agent.node_name) or ENGINE, TextRole.DIM),
        "health": health_span(agent.health),
        "vote": _VOTES.get(agent.vote, waiting),
        "replica": TextSpan(
            "quarantined" if agent.quarantined else clean(phase_label(agent.phase)),
            TextRole.WARN if agent.quarantined or agent.phase == "view-change" else TextRole.PLAIN,
        ),
        "log": TextSpan(str(agent.executed)),
        "restarts": TextSpan(
            str(agent.restarts) if agent.restarts else "·",
            TextRole.WARN if agent.restarts else TextRole.DIM,
        ),
        "seen": _last_seen_cell(agent.age_s),
    }


def _last_seen_cell(age_s: float) -> TextSpan:
    # Show "now" for every age below the threshold, so that a healthy row does not flicker.
    return (
        TextSpan(f"{age_s:.0f} s", TextRole.WARN)
        if age_s >= SILENT_S
        else TextSpan("now", TextRole.DIM)
    )
