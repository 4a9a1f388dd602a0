"""Builds the UI rows for the agents and the swarm, from agent status reports and process data."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import ProposalState
from engine.core.types import AgentId, AuthorId, Vitals
from engine.stream.labels import PHASE_NO_CONTACT
from engine.stream.state import AgentRow, Health, SwarmRow

SILENT_MS = 5_000
"""Silence after which an agent counts as down. Agents report every second."""


class ReceivedVitals(NamedTuple):
    """An agent's most recent status report, and when it arrived."""

    vitals: Vitals
    at_ms: int


class AgentProcessInfo(NamedTuple):
    """The supervisor's information about an agent's process."""

    pid: int
    restarts: int
    started_ms: int
    """The time of the last start, in Unix milliseconds."""


def agent_rows(
    state_machine: IncidentStateMachine,
    received_vitals: Mapping[AgentId, ReceivedVitals],
    processes: Mapping[str, AgentProcessInfo],
    proposal: ProposalState | None,
    now_ms: int,
) -> dict[str, AgentRow]:
    """Return a UI row for each agent that is currently a member of the swarm."""
    view = agreed_view(state_machine, received_vitals)
    primary = primary_of(state_machine, view)
    proven, nodes = state_machine.proven, amendments_of(state_machine.genesis).nodes
    rows = {}
    for member in state_machine.genesis.agents:
        word = received_vitals.get(member.id)
        process = processes.get(member.id)
        rows[str(member.id)] = AgentRow(
            id=member.id,
            role=member.role,
            health=_health(member.id, state_machine, word, process, now_ms),
            primary=member.id == primary,
            view=word.vitals.view if word is not None else 0,
            executed=word.vitals.executed if word is not None else 0,
            phase=word.vitals.phase if word is not None else PHASE_NO_CONTACT,
            vote=_vote(member.id, proposal),
            restarts=process.restarts if process is not None else 0,
            age_s=_age_s(word, now_ms),
            key=member.public_key.hex(),
            quarantined=member.id in proven,
            node_name=nodes.get(member.id, ""),
        )
    return rows


def swarm_row(
    state_machine: IncidentStateMachine,
    received_vitals: Mapping[AgentId, ReceivedVitals],
    agents: Iterable[AgentRow],
    *,
    bus_dropped: int,
    trace_dropped: int,
) -> SwarmRow:
    """Return the row that summarises the whole swarm."""
    genesis = state_machine.genesis
    view = agreed_view(state_machine, received_vitals)
    healthy_count = sum(agent.health is Health.OK for agent in agents)
    return SwarmRow(
        cluster=genesis.cluster.hex()[:12],
        epoch=genesis.epoch,
        n=genesis.n,
        f=genesis.f,
        quorum=genesis.quorum,
        view=view,
        primary=primary_of(state_machine, view),
        executed=state_machine.sequence_number,
        budget=min(genesis.f, max(0, healthy_count - genesis.quorum)),
        frozen=state_machine.frozen,
        policy=state_machine.effective_policy.in_words(),
        bus_dropped=bus_dropped + sum(word.vitals.bus_dropped for word in received_vitals.values()),
        trace_dropped=trace_dropped
        + sum(word.vitals.trace_dropped for word in received_vitals.values()),
        ready=healthy_count >= genesis.quorum,
    )


def agreed_view(
    state_machine: IncidentStateMachine, received_vitals: Mapping[AgentId, ReceivedVitals]
) -> int:
    """Return the current consensus view number (leader term), based on the agents' status reports.

    This is the highest view reached by more agents than may be faulty, so at least one correct
    agent has reached it.
    """
    views = sorted((word.vitals.view for word in received_vitals.values()), reverse=True)
    return views[state_machine.genesis.f] if len(views) > state_machine.genesis.f else 0


def primary_of(state_machine: IncidentStateMachine, view: int) -> AgentId:
    """Return the agent that is the primary (leader) in the consensus view number ``view``."""
    return state_machine.genesis.agents[view % state_machine.genesis.n].id


def _health(
    agent: AgentId,
    state_machine: IncidentStateMachine,
    word: ReceivedVitals | None,
    process: AgentProcessInfo | None,
    now_ms: int,
) -> Health:
    if agent in state_machine.quarantined or (process is not None and process.pid == 0):
        return Health.BROKEN
    if word is None:
        return Health.UNKNOWN
    # A start time in the future dates from before the clock was set back.
    if process is not None and word.at_ms < process.started_ms <= now_ms:
        return Health.UNKNOWN  # These vitals came from the previous process.
    if now_ms - word.at_ms > SILENT_MS:
        return Health.BROKEN
    return Health.OK if word.vitals.ready else Health.WARN


def _vote(agent: AgentId, proposal: ProposalState | None) -> str:
    given = proposal.assessments.get(AuthorId(agent)) if proposal is not None else None
    return str(given.verdict) if given is not None else ""


def _age_s(word: ReceivedVitals | None, now_ms: int) -> float:
    """Return the age of an agent's last status report in whole seconds.

    An age under three seconds is normal and is returned as 0, so that the UI row rarely changes.
    """
    if word is None:
        return 0.0
    age_s = (now_ms - word.at_ms) // 1000
    return float(age_s) if age_s >= 3 else 0.0
