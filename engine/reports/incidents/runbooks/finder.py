"""The common interface of the runbook search implementations. No I/O."""

from typing import Protocol

from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchMatch


class Finder(Protocol):
    """A runbook search implementation, either keyword-based or semantic."""

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, best first."""
        ...
