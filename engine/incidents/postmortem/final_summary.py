"""Builds an incident's summary from everything that is known about it afterwards. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.incidents.postmortem.collector import Gathering
from engine.incidents.postmortem.model import Impact
from engine.notify.summary.builder import (
    Seen,
    account_of,
    said_in,
    taken_over_in,
    thawed_in,
    was_handed_over_in,
)
from engine.notify.summary.impact import LEAST_PERMILLE, Feeling
from engine.notify.summary.model import Account, Felt
from engine.stream.state import ScreenState


def account_in(gathered: Gathering, felt: Impact, seen: Sequence[ScreenState]) -> Account:
    """Return the incident summary: what the notifications reported, plus what was learnt later."""
    assert gathered.incident is not None, "an incident that the log does not have cannot be told"
    began_ms = min([gathered.opened_ms, *(since_ms for since_ms, _ in felt.bad)])
    around = Seen(
        since_ms=began_ms,
        noticed_ms=gathered.opened_ms if felt.by_page else 0,
        ended_ms=gathered.closed_ms,
        felt=_felt(gathered, felt, seen, began_ms),
        alerts=gathered.beside.alerts,
        commits=gathered.beside.commits,
        said=said_in(gathered.record),
        frozen_ms=gathered.frozen_ms,
        thawed_by=thawed_in(gathered.record) if gathered.frozen_ms else "",
        taken_over_by=taken_over_in(gathered.record),
        was_handed_over=was_handed_over_in(gathered.record),
        called=tuple(gathered.called),
        approved_by=next(reversed(gathered.approvals.values()), ""),
    )
    return account_of(gathered.incident, gathered.council, around, gathered.reads)


def _felt(gathered: Gathering, felt: Impact, seen: Sequence[ScreenState], began_ms: int) -> Felt:
    """Return the user impact as it was notified, or else as computed from the state history."""
    counted = gathered.beside.felt
    if felt.subject:
        if not felt.bad:
            return Felt(felt.subject, is_kept=True, evidence=felt.evidence)
        if counted is None:
            counted = _counted(gathered, seen, began_ms)
        return replace(counted, subject=felt.subject, lasted_ms=felt.bad_ms)
    if counted is not None:
        return counted
    counted = _counted(gathered, seen, began_ms)
    is_shared = bool(gathered.before or gathered.meanwhile)
    return counted if counted.permille >= LEAST_PERMILLE and not is_shared else Felt()


def _counted(gathered: Gathering, seen: Sequence[ScreenState], began_ms: int) -> Felt:
    feeling = Feeling()
    for state in seen:
        if state.at_ms >= began_ms and not (
            gathered.closed_ms and state.at_ms > gathered.closed_ms
        ):
            feeling.see(state)
    subject = gathered.council.manifest.objective.subject
    return feeling.felt(subject, is_over=bool(gathered.closed_ms))
