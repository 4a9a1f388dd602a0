"""Operations with which agents record times and user impact (log format 4). They affect no decision."""

from engine.core.types.names import Grown, IncidentKey


class EntryTime(Grown, frozen=True):
    """The time of one ledger entry by one agent's clock."""

    SINCE = 4
    entry: int
    """The entry's sequence number."""
    at_ms: int
    """Unix milliseconds."""
    step_ms: int = 0
    """How far the wall clock was stepped since the agent's previous ``EntryTime``; negative is back."""


class EntryTimes(Grown, frozen=True, tag="entry-times"):
    """An agent's times for recent entries. Readers take the median over the agents."""

    SINCE = 4
    times: tuple[EntryTime, ...]


class ProbeRun(Grown, frozen=True):
    """Consecutive probes of a user-facing URL that had the same result.

    Ages are measured with a monotonic clock, back from the entry that closed the incident.
    """

    SINCE = 4
    succeeded: bool
    count: int
    first_age_ms: int
    last_age_ms: int


class ProbeSummary(Grown, frozen=True, tag="probe-summary"):
    """The results of one agent's probes of the user-facing URLs, up to the end of an incident."""

    SINCE = 4
    incident: IncidentKey
    runs: tuple[ProbeRun, ...]
