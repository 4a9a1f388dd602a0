"""Accessors for values in the rows of state that the engine streams to UI clients. No I/O."""

from typing import NamedTuple

from engine.core.types import AssessmentVerdict
from engine.stream.listed_operations import operation_in
from engine.stream.state import (
    UNVERIFIED_STATUS,
    DeployRow,
    Health,
    IncidentRow,
    ScreenState,
    TimelineEntry,
)

_RESOLVED_STATUSES = frozenset({"recovered", "subsided", "ended by itself or by people"})
"""Statuses of incidents that were closed because the services are healthy again."""
_FAILED_PHASES = frozenset({"failed", "refused", "rolled back"})
"""Final phases of a deployment that did not succeed."""


# --- agents and incidents -------------------------------------------------------------------------


def quarantined_agents(state: ScreenState) -> tuple[str, ...]:
    """Return the agents that are quarantined because the log proves their Byzantine behaviour."""
    return tuple(agent.id for agent in state.agents.values() if agent.quarantined)


def plan_title(row: IncidentRow) -> str:
    """Return the steps of an incident's plan without their details."""
    if row.brief is not None and row.brief.fix:
        return "; ".join(it.text for it in row.brief.fix)
    return row.plan


# --- the timeline and the ledger ------------------------------------------------------------------


def accepts(entry: TimelineEntry) -> bool:
    """Check whether ``entry`` is an agent's vote in favour of a plan."""
    return entry.kind == "assessed" and entry.outcome == AssessmentVerdict.ACCEPT


def closed_as_resolved(entry: TimelineEntry) -> bool:
    """Check whether a timeline entry closes an incident because the services are healthy again."""
    if entry.text == UNVERIFIED_STATUS:
        return False
    return entry.kind == "closed" and entry.outcome in _RESOLVED_STATUSES


def concerns(entry: TimelineEntry, name: str) -> bool:
    """Check whether a timeline entry is about the service or agent ``name``.

    An operator's note counts if its text mentions the name.
    """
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


def deploy_failed(row: DeployRow) -> bool:
    """Check whether the latest deployment run failed, was refused or was rolled back."""
    return row.phase in _FAILED_PHASES


def split_health(entry: str) -> tuple[Health, str]:
    """Split a deployment status line into its first word, a health status, and the remaining text."""
    word, _, words = entry.partition(" ")
    return (Health(word), words) if word in set(Health) else (Health.UNKNOWN, entry)
