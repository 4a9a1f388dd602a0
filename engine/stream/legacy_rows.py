"""Recovers values from the display texts of older engines and their stored states. No I/O.

Each value now has its own column, so call these functions only if that column is missing. Their
patterns match released wording and must not follow a rewording.
"""

from collections.abc import Collection, Iterable

from engine.core.legacy_text import limitation_in
from engine.stream.labels import DRIFT_NOT_CHECKED
from engine.stream.state import (
    CHECK_SOURCE_PREFIX,
    DeployRow,
    DrillRow,
    GapRow,
    IncidentRow,
    MapLine,
    SourceRow,
    TimelineEntry,
)


def quarantined_agents(notices: Iterable[str]) -> tuple[str, ...]:
    """Return the agents that ``notices`` report as quarantined."""
    suffix = " is convicted"
    return tuple(it.removesuffix(suffix) for it in notices if it.endswith(suffix))


def suspect(row: IncidentRow) -> str:
    """Return the service with which the first hypothesis starts."""
    return row.hypotheses[0].partition(" ")[0] if row.hypotheses else ""


def plan_target(row: IncidentRow, services: Collection[str]) -> str:
    """Return the first of ``services`` that the plan's text names."""
    return next((it for it in row.plan.replace(",", " ").split() if it in services), "")


def plan_title(row: IncidentRow) -> str:
    """Return the plan's text without its details in parentheses."""
    return row.plan.partition(" (")[0]


def problem(cause: str) -> str:
    """Return a brief's cause without the status that precedes it."""
    return cause.partition(": ")[2]


def title(entry: TimelineEntry) -> str:
    """Return the suspect or the actions with which the text of a diagnosis or a proposal starts."""
    return entry.text.partition(" (")[0].partition("," if entry.kind == "diagnosed" else ";")[0]


def verdict(entry: TimelineEntry) -> str:
    """Return the verdict with which the text of a vote starts."""
    return entry.text.partition(":")[0].partition(" ")[0]


def culprit(entry: TimelineEntry) -> str:
    """Return the agent with whose name the text about a quarantine starts."""
    return entry.text.partition(":")[0]


def author_and_note(entry: TimelineEntry) -> tuple[str, str]:
    """Split a note that the notifier has relayed into its author and its text."""
    author, has_author, text = entry.text.partition(": ")
    return (author, text) if has_author else (entry.who, entry.text)


def drill_passed(row: DrillRow) -> bool:
    """Check whether the result of the last drill lacks the symbol of a failure."""
    return "✖" not in row.last


def drill_target(row: DrillRow, services: Iterable[str]) -> str:
    """Return the first of ``services`` that the announcement of a drill names."""
    words = row.text.replace("-", " ").split()
    return next((it for it in services if it in words), "")


def drill_choices(row: DrillRow) -> tuple[tuple[str, str], ...]:
    """Split each offered drill into its name and its description."""
    parts = (it.partition(" ") for it in row.offers)
    return tuple((name, summary) for name, _, summary in parts)


def has_drifted(row: DeployRow) -> bool:
    """Check whether the description of an environment's drift reports any."""
    return row.drift not in ("", "none", DRIFT_NOT_CHECKED)


def uncounted(source: SourceRow) -> tuple[str, ...]:
    """Return the service whose access log a check cannot read and the reason, or nothing."""
    prefix = f"{CHECK_SOURCE_PREFIX}access log of "
    if not source.name.startswith(prefix):
        return ()
    service = source.name.removeprefix(prefix).partition(" on ")[0]
    return service, limitation_in(source.why.removeprefix("cannot run: ")).problem


def has_unknown_service(source: SourceRow) -> bool:
    """Check whether a source's reason is an unknown service name, in either released wording."""
    phrases = ("is not a monitored service", "is no service of the manifest")
    return any(it in source.why for it in phrases)


def detail_without_node(line: MapLine, node: str) -> str:
    """Return the detail of a service on the map without the fact that it runs on ``node``."""
    return "; ".join(it for it in line.detail.split("; ") if it != f"on node {node}")


def unchecked(gap: GapRow) -> str:
    """Return a gap's summary without the label of a check that cannot run."""
    return gap.summary.removeprefix("Not checked: ")


def is_diff(evidence: str) -> bool:
    """Check whether a line of a brief's evidence is a diff, which current briefs do not have."""
    return evidence.startswith("Diff: ")
