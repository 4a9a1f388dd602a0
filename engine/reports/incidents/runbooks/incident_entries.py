"""Search entries for past incidents and for faults that recur. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from engine.reports.incidents.runbooks.entry import SearchEntry, SearchEntrySource
from engine.reports.incidents.runbooks.terms import keywords_for_fault
from engine.stream.labels import status_label
from engine.stream.past_incidents import NOTHING_DONE, PastIncident

MIN_PATTERN_OCCURRENCES = 2
MAX_NAMED = 5
_UNCONFIRMED_STATUSES = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent reported."""


def is_confirmed_incident(incident: PastIncident) -> bool:
    """Check whether more than one agent reported the incident."""
    return incident.status not in _UNCONFIRMED_STATUSES


def entries_of(incidents: Iterable[PastIncident]) -> list[SearchEntry]:
    """Return a search entry for each confirmed incident and each recurring pattern."""
    real = list(filter(is_confirmed_incident, incidents))
    return [*map(_incident, real), *_patterns(real)]


def _incident(it: PastIncident) -> SearchEntry:
    done = f"{status_label(it.shown_status)}: {it.done}"
    return SearchEntry(
        source=SearchEntrySource.INCIDENT,
        key=it.key,
        title=it.title,
        text="\n".join((done, *it.words)),
        services=it.services,
        kind=it.kind,
        at_ms=it.opened_ms,
        also=keywords_for_fault(it.kind),
    )


def _patterns(incidents: Iterable[PastIncident]) -> list[SearchEntry]:
    alike: defaultdict[tuple[str, str], list[PastIncident]] = defaultdict(list)
    for it in sorted(incidents, key=lambda it: it.opened_ms):
        if it.service and it.kind:
            alike[it.service, it.kind].append(it)
    return [
        _pattern(service, kind, them)
        for (service, kind), them in alike.items()
        if len(them) >= MIN_PATTERN_OCCURRENCES
    ]


def _pattern(service: str, kind: str, them: Sequence[PastIncident]) -> SearchEntry:
    since = datetime.fromtimestamp(them[0].opened_ms / 1_000, UTC)
    outcomes: dict[str, list[bool]] = {}
    for it in them:
        outcomes.setdefault(it.repair or NOTHING_DONE, []).append(it.shown_status == "recovered")
    helped = "; ".join(
        f"{repair}: resolved {sum(them)} of {len(them)} times" for repair, them in outcomes.items()
    )
    newest = ", ".join(it.key for it in reversed(them[-MAX_NAMED:]))
    return SearchEntry(
        source=SearchEntrySource.PATTERN,
        key=f"{service} {kind}",
        title=f"{service} {kind}: {len(them)} times since {since:%Y-%m-%d}",
        text=f"{helped}. The newest: {newest}",
        services=(service,),
        kind=kind,
        at_ms=them[-1].opened_ms,
        also=keywords_for_fault(kind),
    )
