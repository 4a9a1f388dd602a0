"""The timeline events that an incident's short timeline leaves out. No I/O."""

from collections.abc import Iterable
from itertools import groupby

from engine.stream.state import TimelineEntry

CONSENSUS_KINDS = frozenset(
    {"corroborated", "diagnosed", "assessed", "assessment-explained", "severity-assessed"}
    | {"decided", "certified", "certificate", "recovered", "probed", "elapsed"}
    | {"cited", "cause-identified", "evidence-saved"}
)
"""The kinds of event by which the agents reach agreement."""
_PERSONAL_KINDS = frozenset({"approved", "refused", "noted", "remarked", "acknowledged"})


def short_timeline(entries: Iterable[TimelineEntry]) -> list[TimelineEntry]:
    """Return ``entries`` without the consensus, and with one entry for what several agents reported."""

    def identity(it: TimelineEntry) -> object:
        return it if it.kind in _PERSONAL_KINDS else (it.kind, it.text)

    shown = (it for it in entries if it.kind not in CONSENSUS_KINDS)
    return [next(same) for _, same in groupby(shown, identity)]
