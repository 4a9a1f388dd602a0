"""Describes the operations added after ledger format 1, such as those for operators, nodes and maintenance."""

from datetime import UTC, datetime
from typing import assert_never

from engine.consensus.cluster.catalogues import ordered_catalogue
from engine.consensus.cluster.fleet_edits import ordered_edits
from engine.consensus.cluster.fleet_manifest import ordered_fleet
from engine.core.codec import Malformed
from engine.core.types import (
    Accepted,
    Acknowledged,
    ActedAlone,
    Altered,
    Appointed,
    Arranged,
    Cited,
    Cleared,
    Dismissed,
    Eased,
    Edited,
    Ended,
    Enrolled,
    EntryTimes,
    Expired,
    Explained,
    Invited,
    JoinTokenCreated,
    Lapsed,
    Moved,
    NodeJoined,
    Outdated,
    Paused,
    ProbeSummary,
    Remarked,
    Resumed,
    Sighted,
    Source,
    Summed,
    Told,
    Upgraded,
)

MOST_NAMED = 8

Later = (
    Acknowledged
    | Appointed
    | Arranged
    | Dismissed
    | Ended
    | Explained
    | Lapsed
    | Paused
    | Remarked
    | Resumed
    | Sighted
    | Summed
    | Upgraded
)
Newest = (
    Accepted
    | ActedAlone
    | Altered
    | Cited
    | Cleared
    | Eased
    | Edited
    | Enrolled
    | EntryTimes
    | Expired
    | Invited
    | JoinTokenCreated
    | Moved
    | NodeJoined
    | Outdated
    | ProbeSummary
    | Told
)


def describe_later(operation: Later | Newest) -> str:  # noqa: C901 -- one line an operation
    """Describe ``operation`` in one line, without its author or its tag."""
    match operation:
        case Acknowledged():
            return f"{_somebody(operation)}looks after it until {clock_in_words(operation.until_ms)} UTC"
        case Remarked():
            return f"{_somebody(operation)}{operation.text}"
        case Ended():
            return f"{operation.how}{f': {operation.text}' if operation.text else ''}"
        case Paused():
            why = f": {operation.why}" if operation.why else ""
            until = clock_in_words(operation.until_ms)
            return f"planned work at {', '.join(operation.services)} until {until} UTC{why}"
        case Resumed():
            return f"planned work at {', '.join(operation.services)} is over"
        case Lapsed():
            return f"the time of planned work by {operation.operator} is over"
        case Explained():
            return f"step {operation.step + 1}: {operation.why}"
        case Sighted():
            return f"sees {operation.service} at its orchestrator, which is new"
        case Summed():
            return f"the state after entry {operation.number} is {operation.state.hex()[:12]}"
        case Arranged():
            return f"{_fleet_in_words(operation)}, from the next epoch on"
        case Appointed():
            duty = f"may {operation.duty}" if operation.duty else "speaks for people"
            return f"{operation.name} {duty}, from the next epoch on"
        case Dismissed():
            return f"{operation.name} may sign no more, from the next epoch on"
        case Upgraded():
            return f"{_format_in_words(operation)}, from the next epoch on"
        case _:
            return _describe_newest(operation)


def _describe_newest(operation: Newest) -> str:  # noqa: C901 -- one line an operation
    match operation:
        case Cited():
            return f"what shows it: {_sources_in_words(operation.sources)}"
        case Cleared():
            return f"well again: {_sources_in_words(operation.sources)}"
        case EntryTimes():
            return f"records the times of {len(operation.times)} entries"
        case ProbeSummary():
            return f"records the results of {sum(it.count for it in operation.runs)} probes"
        case Eased():
            return f"the trouble was going before anything was done (attempt {operation.attempt})"
        case Outdated():
            return "the plan is out of date: what it would act on is gone, or no time was left to decide on it"
        case Altered():
            values = f": {operation.old or '?'} → {operation.new}" if operation.new else ""
            by = f" by {operation.by}" if operation.by != "unknown" else ""
            return f"{operation.service} {operation.what}{by} at {clock_in_words(operation.at_ms)} UTC{values}"
        case ActedAlone():
            return (
                f"{operation.repair} {operation.service}, while cut off, at "
                f"{clock_in_words(operation.at_ms)} UTC: {operation.outcome}"
            )
        case Told():
            facts = ", ".join(
                " ".join(filter(None, (it.name, it.text, str(it.number or ""))))
                for it in operation.facts
            )
            return f"{operation.kind}{f': {facts}' if facts else ''}"
        case Expired():
            return f"the invitation or join token {operation.name} has expired"
        case Edited():
            return f"{_edits_in_words(operation)}, from the next epoch on"
        case Enrolled():
            at = f" at {operation.place}" if operation.place else ""
            return f"{operation.name} are {operation.post}{at}, from the next epoch on"
        case Moved():
            return f"{operation.name} stands at {operation.place or 'the engine'}, from the next epoch on"
        case Invited():
            until = clock_in_words(operation.until_ms)
            return f"{operation.name} is invited until {until} UTC, to {operation.duty}"
        case JoinTokenCreated():
            until = clock_in_words(operation.until_ms)
            return f"join token {operation.name} adds nodes until {until} UTC, in mode {operation.mode}"
        case NodeJoined():
            return (
                f"node {operation.name} joins with token {operation.token}, from the next epoch on"
            )
        case Accepted():
            return f"{operation.name} signs with a key of his own, from the next epoch on"
        case _:
            assert_never(operation)


def _sources_in_words(sources: tuple[Source, ...]) -> str:
    return ", ".join(dict.fromkeys(f"{it.kind} of {it.service}" for it in sources))


def _edits_in_words(edited: Edited) -> str:
    try:
        edits = ordered_edits(edited.edits).edits
    except Malformed as error:
        return f"no change of the fleet ({error})"
    places = dict.fromkeys(" ".join(it.at[1:2]) or it.at[0] for it in edits if it.at)
    return (
        f"another {', '.join(list(places)[:MOST_NAMED])}{' …' if len(places) > MOST_NAMED else ''}"
    )


def _somebody(operation: Acknowledged | Remarked) -> str:
    way = f" ({operation.way})" if operation.way else ""
    return f"{operation.person}{way}: " if operation.person else ""


def _fleet_in_words(arranged: Arranged) -> str:
    try:
        return f"a fleet of {len(ordered_fleet(arranged.fleet).service)} services"
    except Malformed as error:
        return f"no fleet ({error})"


def _format_in_words(upgraded: Upgraded) -> str:
    try:
        return f"format {ordered_catalogue(upgraded.catalogue).fold}"
    except Malformed as error:
        return f"no format ({error})"


def clock_in_words(at_ms: int) -> str:
    """Format Unix milliseconds as a UTC time of day, as in ``14:13:22``."""
    try:
        return f"{datetime.fromtimestamp(at_ms / 1000, UTC):%H:%M:%S}"
    except (OverflowError, ValueError, OSError):
        return "an impossible time"
