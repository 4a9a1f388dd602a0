"""The time of a ledger entry, from the times that the agents signed for it. No I/O.

The state machine has no clock and never reads these times. An entry is dated once 2f + 1 agents
have recorded a time, and its time is their median: f Byzantine agents or wrong clocks cannot move
it outside the range of the correct ones. When all of five agents report, two may be wrong.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from statistics import median_low
from typing import NamedTuple

from engine.consensus.clients import submission_in
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed
from engine.core.types import (
    MAX_ITEMS,
    EntryTime,
    EntryTimes,
    ImpactMeasured,
    LedgerEntry,
    ProbeSummary,
    StateDigestReported,
)

HORIZON = 256
"""Maximum distance, in entries, between an entry and a report of its time. Agents report within a second."""
MAX_UNIX_MS = 1 << 45
"""In the year 3084. A larger time or step could not be printed as a date."""
RECEIPT_NOTE = (
    "times show when the engine received each ledger entry, because the agents recorded "
    "no times (formats 1 to 3 have none); they are wrong if the engine was down, fetched "
    "the ledger again or had a wrong clock"
)
BOOKKEEPING = (EntryTimes, ImpactMeasured, ProbeSummary, StateDigestReported)
"""An entry with only these operations gets no time reports, or reports would trigger reports forever."""
_TAG = str(EntryTimes.__struct_config__.tag).encode()


class Timestamp(NamedTuple):
    """The wall-clock time of one ledger entry."""

    at_ms: int
    step_ms: int = 0
    """How far the clocks were stepped since the previous dated entry. Add it to earlier times."""
    is_observed: bool = False
    """Whether the agents recorded it. Otherwise it is the time of receipt."""


Reports = dict[int, dict[str, EntryTime]]
"""By sequence number and agent, the first time that the agent recorded."""


def collect(reports: Reports, entry: LedgerEntry, genesis: Genesis) -> list[int]:
    """Add to ``reports`` the timestamps that agents report in ``entry`` for earlier ledger entries.

    Return the sorted numbers of the entries that received a new timestamp.
    """
    gained = set[int]()
    number = entry.sequence_number
    for agent, time in _times_in(entry, genesis):
        is_recent = max(1, number - HORIZON) <= time.entry < number
        is_possible = 0 < time.at_ms < MAX_UNIX_MS and abs(time.step_ms) < MAX_UNIX_MS
        if is_recent and is_possible and agent not in reports.setdefault(time.entry, {}):
            reports[time.entry][agent] = time
            gained.add(time.entry)
    return sorted(gained)


def _times_in(entry: LedgerEntry, genesis: Genesis) -> Iterator[tuple[str, EntryTime]]:
    for frame in entry.batch:
        if _TAG not in frame:
            continue
        with suppress(Malformed):
            submission = submission_in(frame)
            if any(it.id == submission.author for it in genesis.agents):
                for operation in submission.operations:
                    if isinstance(operation, EntryTimes):
                        yield from ((submission.author, it) for it in operation.times[:MAX_ITEMS])


def _is_bookkeeping(entry: LedgerEntry) -> bool:
    try:
        operations = [it for frame in entry.batch for it in submission_in(frame).operations]
    except Malformed:
        return False
    return all(isinstance(it, BOOKKEEPING) for it in operations)


def agreed_timestamp(times: Mapping[str, EntryTime], genesis: Genesis) -> Timestamp | None:
    """Return the median of the agents' times for one entry, or None if too few recorded one."""
    if len(times) <= 2 * genesis.f:
        return None
    return Timestamp(
        median_low(it.at_ms for it in times.values()),
        median_low(it.step_ms for it in times.values()),
        is_observed=True,
    )


def with_timestamps[T](
    stored: Iterable[tuple[LedgerEntry, int, T]], genesis: Genesis
) -> Iterator[tuple[LedgerEntry, Timestamp, T]]:
    """Yield consecutive ledger entries, each with the time that the agents agreed on for it.

    The input has each entry with its time of receipt and a value that is passed through. The input
    is read ``HORIZON`` entries ahead, because agents report times in later entries. An entry
    without an agreed time uses its time of receipt. A bookkeeping entry that follows a dated entry
    uses that entry's time instead.
    """
    reports: Reports = {}
    waiting: deque[tuple[LedgerEntry, int, T]] = deque()
    previous = Timestamp(0)

    def take() -> tuple[LedgerEntry, Timestamp, T]:
        nonlocal previous
        entry, received_ms, value = waiting.popleft()
        time = agreed_timestamp(reports.pop(entry.sequence_number, {}), genesis)
        if time is None and previous.is_observed and _is_bookkeeping(entry):
            time = previous._replace(step_ms=0)
        previous = time or Timestamp(received_ms)
        return entry, previous, value

    for item in stored:
        collect(reports, item[0], genesis)
        waiting.append(item)
        if len(waiting) > HORIZON:
            yield take()
    while waiting:
        yield take()
