"""Accessors for values in the rows of state that the engine streams to UI clients. No I/O.

Display texts may be reworded, so each value has its own column. Older engines and their state
histories lack those columns. For these, ``engine.stream.legacy_rows`` parses the text.
"""

from typing import NamedTuple

from engine.core.types import AssessmentVerdict
from engine.stream import legacy_rows
from engine.stream.listed_operations import operation_in
from engine.stream.state import (
    UNVERIFIED_STATUS,
    DeployRow,
    DrillRow,
    Health,
    IncidentRow,
    ScreenState,
    TimelineEntry,
)

__all__ = [
    "BatchOperation",
    "closed_as_resolved",
    "concerns",
    "culprit_of",
    "deploy_failed",
    "drill_passed",
    "has_drifted",
    "parse_operation",
    "quarantined_agents",
    "split_health",
    "suspect_of",
    "target_of",
    "verdict_of",
]

_RESOLVED_STATUSES = frozenset({"recovered", "subsided", "ended by itself or by people"})
"""Statuses of incidents that were closed because the services are healthy again."""
_FAILED_PHASES = frozenset({"failed", "refused", "rolled back"})
"""Final phases of a deployment that did not succeed."""


# --- agents and incidents -------------------------------------------------------------------------


def quarantined_agents(state: ScreenState) -> tuple[str, ...]:
    """Return the agents that are quarantined because the log proves their Byzantine behaviour."""
    agents = state.agents.values()
    if any(agent.convicted is not None for agent in agents):
        return tuple(agent.id for agent in agents if agent.convicted)
    return legacy_rows.quarantined_agents(state.notices)


def cause_text(row: IncidentRow) -> str:
    """Return the incident's cause with its status, such as ``confirmed: payments crashed``."""
    if row.cause_status is None:  # Older engines lack the column.
        return ", ".join(row.hypotheses)
    return f"{row.cause_status}: {row.cause}" if row.cause else row.cause_status


def suspect_of(row: IncidentRow) -> str:
    """Return the most likely root-cause service, or an empty string if there is none."""
    return legacy_rows.suspect(row) if row.suspect is None else row.suspect


def target_of(row: IncidentRow, state: ScreenState) -> str:
    """Return the first service that the plan changes, or an empty string if it is unknown."""
    return legacy_rows.plan_target(row, state.services) if row.target is None else row.target


def plan_title(row: IncidentRow) -> str:
    """Return the steps of an incident's plan without their details."""
    if row.brief is not None and row.brief.fix:
        return "; ".join(it.text for it in row.brief.fix)
    return legacy_rows.plan_title(row)


# --- the timeline and the ledger ------------------------------------------------------------------


def title_of(entry: TimelineEntry) -> str:
    """Return the top suspect of a diagnosis or the actions of a proposal."""
    return entry.title or legacy_rows.title(entry)


def verdict_of(entry: TimelineEntry) -> str:
    """Return an agent's vote on a plan (accept, reject or abstain), or "" if ``entry`` is no vote."""
    if entry.kind != "assessed":
        return ""
    return entry.outcome or legacy_rows.verdict(entry)


def accepts(entry: TimelineEntry) -> bool:
    """Check whether ``entry`` is an agent's vote in favour of a plan."""
    return verdict_of(entry) == AssessmentVerdict.ACCEPT


def closed_as_resolved(entry: TimelineEntry) -> bool:
    """Check whether a timeline entry closes an incident because the services are healthy again."""
    if entry.text == UNVERIFIED_STATUS:
        return False
    # Older engines lack the column, but the text is the status.
    return entry.kind == "closed" and (entry.outcome or entry.text) in _RESOLVED_STATUSES


def culprit_of(entry: TimelineEntry) -> str:
    """Return the name of the agent that a timeline entry reports as quarantined for misbehaving."""
    return ", ".join(entry.about) or legacy_rows.culprit(entry)


def concerns(entry: TimelineEntry, name: str) -> bool:
    """Check whether a timeline entry is about the service or agent ``name``.

    An operator's note counts if its text mentions the name.
    """
    # An entry without subjects is an operator's note or comes from an older engine.
    return name in entry.about if entry.about else name in entry.text


class BatchOperation(NamedTuple):
    """The author and the type of one operation recorded in the ledger."""

    author: str
    tag: str


def parse_operation(operation: str) -> BatchOperation:
    """Split an item of ``LedgerRow.operations``, which has the form ``author: tag``."""
    found = operation_in(operation)
    return BatchOperation(found.author, found.shown_tag)


# --- drills and deployments -----------------------------------------------------------------------


def drill_passed(row: DrillRow) -> bool:
    """Check whether the most recent drill passed."""
    return legacy_rows.drill_passed(row) if row.passed is None else row.passed


def deploy_failed(row: DeployRow) -> bool:
    """Check whether the latest deployment run failed, was refused or was rolled back."""
    return row.phase in _FAILED_PHASES


def has_drifted(row: DeployRow) -> bool:
    """Check whether an environment has drifted from what was deployed."""
    # The column is also null while drift has not been checked.
    return legacy_rows.has_drifted(row) if row.drifted is None else row.drifted


def split_health(entry: str) -> tuple[Health, str]:
    """Split a deployment status line into its first word, a health status, and the remaining text."""
    word, _, words = entry.partition(" ")
    return (Health(word), words) if word in set(Health) else (Health.UNKNOWN, entry)
