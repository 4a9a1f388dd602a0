"""Accessors for values in the rows of state that the engine streams to UI clients. No I/O.

Display texts may be reworded, so each value has its own column. Older engines and their state
histories lack those columns. Only this module parses display text, and only as a fallback when the
column is missing.
"""

from typing import NamedTuple

from engine.core.types import AssessmentVerdict
from engine.stream.labels import DRIFT_NOT_CHECKED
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
    # Older engines lack the column and report this in a notice.
    said = " is convicted"
    return tuple(it.removesuffix(said) for it in state.notices if it.endswith(said))


def cause_text(row: IncidentRow) -> str:
    """Return the incident's cause with its status, such as ``confirmed: payments crashed``."""
    if row.cause_status is None:  # Older engines lack the column.
        return ", ".join(row.hypotheses)
    return f"{row.cause_status}: {row.cause}" if row.cause else row.cause_status


def suspect_of(row: IncidentRow) -> str:
    """Return the most likely root-cause service, or an empty string if there is none."""
    if row.suspect is not None:
        return row.suspect
    # Older engines lack the column, but each hypothesis starts with the service name.
    return row.hypotheses[0].partition(" ")[0] if row.hypotheses else ""


def target_of(row: IncidentRow, state: ScreenState) -> str:
    """Return the first service that the plan changes, or an empty string if it is unknown."""
    if row.target is not None:
        return row.target
    # Older engines lack the column, so take the first service named in the plan's text.
    return next((it for it in row.plan.replace(",", " ").split() if it in state.services), "")


def plan_title(row: IncidentRow) -> str:
    """Return the steps of an incident's plan without their details."""
    if row.brief is not None and row.brief.fix:
        return "; ".join(it.text for it in row.brief.fix)
    # Older engines and stored states lack the brief, but the details are in parentheses.
    return row.plan.partition(" (")[0]


# --- the timeline and the ledger ------------------------------------------------------------------


def title_of(entry: TimelineEntry) -> str:
    """Return the top suspect of a diagnosis or the actions of a proposal."""
    # Older engines lack the column, but the text starts with the title.
    end = "," if entry.kind == "diagnosed" else ";"
    return entry.title or entry.text.partition(" (")[0].partition(end)[0]


def verdict_of(entry: TimelineEntry) -> str:
    """Return an agent's vote on a plan (accept, reject or abstain), or "" if ``entry`` is no vote."""
    if entry.kind != "assessed":
        return ""
    # Older engines lack the column, but the text starts with the verdict.
    return entry.outcome or entry.text.partition(":")[0].partition(" ")[0]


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
    # Older engines lack the column, but the text starts with the name and a colon.
    return ", ".join(entry.about) or entry.text.partition(":")[0]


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
    author, _, tag = operation.partition(": ")
    return BatchOperation(author, tag)


# --- drills and deployments -----------------------------------------------------------------------


def drill_passed(row: DrillRow) -> bool:
    """Check whether the most recent drill passed."""
    # Older engines lack the column, but mark a failure with a symbol in the text.
    return row.passed if row.passed is not None else "✖" not in row.last


def deploy_failed(row: DeployRow) -> bool:
    """Check whether the latest deployment run failed, was refused or was rolled back."""
    return row.phase in _FAILED_PHASES


def has_drifted(row: DeployRow) -> bool:
    """Check whether an environment has drifted from what was deployed."""
    if row.drifted is not None:
        return row.drifted
    # Either the engine is older and lacks the column, or drift has not been checked.
    return row.drift not in ("", "none", DRIFT_NOT_CHECKED)


def split_health(entry: str) -> tuple[Health, str]:
    """Split a deployment status line into its first word, a health status, and the remaining text."""
    word, _, words = entry.partition(" ")
    return (Health(word), words) if word in set(Health) else (Health.UNKNOWN, entry)
