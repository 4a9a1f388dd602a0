"""The common interface of the runbook search implementations. No I/O."""

from typing import Protocol

from engine.incidents.runbooks.entry import Found, Question


class Finder(Protocol):
    """A runbook search implementation, either keyword-based or semantic."""

    def find(self, question: Question, most: int = 5) -> list[Found]:
        """Return the best matches for ``question``, best first."""
        ...
