"""Search entries for past incidents and for faults that recur. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from engine.incidents.runbooks.entry import Entry, Source
from engine.incidents.runbooks.terms import said_of
from engine.stream.past_incidents import NOTHING_DONE, PastIncident

LEAST_TIMES = 2
MAX_NAMED = 5
_NOISE = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent reported."""


def is_real(incident: PastIncident) -> bool:
    """Check whether more than one agent reported the incident."""
    return incident.status not in _NOISE


def entries_of(incidents: Iterable[PastIncident]) -> list[Entry]:
    """Return a search entry for each confirmed incident and each recurring pattern."""
    real = list(filter(is_real, incidents))
    return [*map(_incident, real), *_patterns(real)]


def _incident(it: PastIncident) -> Entry:
    done = f"{it.status}: {it.done}"
    return Entry(
        source=Source.INCIDENT,
        key=it.key,
        title=it.title,
        text="\n".join((done, *it.words)),
        services=it.services,
        kind=it.kind,
        at_ms=it.opened_ms,
        also=said_of(it.kind),
    )


def _patterns(incidents: Iterable[PastIncident]) -> list[Entry]:
    alike: defaultdict[tuple[str, str], list[PastIncident]] = defaultdict(list)
    for it in sorted(incidents, key=lambda it: it.opened_ms):
        if it.service and it.kind:
            alike[it.service, it.kind].append(it)
    return [
        _pattern(service, kind, them)
        for (service, kind), them in alike.items()
        if len(them) >= LEAST_TIMES
    ]


def _pattern(service: str, kind: str, them: Sequence[PastIncident]) -> Entry:
    since = datetime.fromtimestamp(them[0].opened_ms / 1_000, UTC)
    outcomes: dict[str, list[bool]] = {}
    for it in them:
        outcomes.setdefault(it.repair or NOTHING_DONE, []).append(it.status == "recovered")
    helped = "; ".join(
        f"{repair}: it helped {sum(them)} of {len(them)} times" for repair, them in outcomes.items()
    )
    newest = ", ".join(it.key for it in reversed(them[-MAX_NAMED:]))
    return Entry(
        source=Source.PATTERN,
        key=f"{service} {kind}",
        title=f"{service} {kind}: {len(them)} times since {since:%Y-%m-%d}",
        text=f"{helped}. The newest: {newest}",
        services=(service,),
        kind=kind,
        at_ms=them[-1].opened_ms,
        also=said_of(kind),
    )
