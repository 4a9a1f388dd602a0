"""Ledger records of timestamps and user impact, added in log format 4. They affect no decision."""

from engine.core.types.names import Grown, IncidentKey


class EntryTime(Grown, frozen=True):
    """The timestamp that one agent's clock gives to one ledger entry."""

    SINCE = 4
    entry: int
    """The entry's sequence number."""
    at_ms: int
    """Unix milliseconds."""
    step_ms: int = 0
    """How far the wall clock was stepped since the agent's previous ``EntryTime``; negative is back."""


class EntryTimes(Grown, frozen=True, tag="entry-times"):
    """An agent's timestamps for recent ledger entries. Readers use the median of all agents."""

    SINCE = 4
    times: tuple[EntryTime, ...]


class ProbeRun(Grown, frozen=True):
    """Consecutive probes of a user-facing URL that had the same result.

    The two ages are the times from the first and the last probe until the incident was closed, by a
    monotonic clock.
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
