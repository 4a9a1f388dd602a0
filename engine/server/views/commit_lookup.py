"""Looks up the git commits between the releases that may have caused an incident."""

import asyncio
from collections.abc import Iterable
from pathlib import Path

from engine.core.process.scheduler import next_tick
from engine.outputs.summary.model import CommitRange, IncidentSummary
from engine.reports.incidents.git_changes import commits_between

POLL_INTERVAL_S = 1.0
RETRY_AFTER_S = 60.0
"""Delay before a failed lookup is retried, since the commits may have been fetched meanwhile."""
ReleasePair = tuple[str, str, str]
"""A service name, its old release and its new release."""


class CommitLookup:
    """A background lookup of the git commits between a service's old and new release, with a cache."""

    def __init__(self, repository: Path | None) -> None:
        """Use the git checkout ``repository``. If it is None, nothing is looked up."""
        self._repository = repository
        self._wanted: dict[ReleasePair, None] = {}
        self._known: dict[ReleasePair, tuple[CommitRange, float]] = {}

    def of(self, accounts: Iterable[IncidentSummary]) -> tuple[CommitRange, ...]:
        """Return the git commits found so far for the release changes in the given incident summaries.

        Release changes that have not been looked up yet are queued for lookup.
        """
        changes = [it for summary in accounts for it in summary.changes if it.old and it.new]
        self._wanted = {(it.service, it.old, it.new): None for it in changes if it.is_release}
        self._known = {key: it for key, it in self._known.items() if key in self._wanted}
        return tuple(commits for commits, _ in self._known.values())

    async def run(self) -> None:
        """Look up the git commits for each queued release change, until cancelled."""
        while self._repository is not None:
            now_s = asyncio.get_running_loop().time()
            for lookup_key in tuple(self._wanted):
                known = self._known.get(lookup_key)
                if known is None or (known[0].why_not and now_s - known[1] > RETRY_AFTER_S):
                    found = await asyncio.to_thread(commits_between, self._repository, *lookup_key)
                    self._known[lookup_key] = found, now_s
            await next_tick(POLL_INTERVAL_S)
