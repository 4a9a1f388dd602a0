"""Incidents of the past as lists have them, and how one is looked for (pure)."""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from engine.stream.recording import Progress, Recording
from engine.stream.state import Row
from engine.vocabulary import FaultKind

NOTHING_DONE = "the swarm did nothing"
"""Said where no repair is known: people may have done much, and not have written it down."""


class PastIncident(Row, frozen=True):
    """One incident of a ledger, open ones included."""

    key: str
    title: str
    """What was wrong, in a few words."""
    status: str
    opened_ms: int
    """Unix milliseconds of the first agent's word."""
    closed_ms: int = 0
    """0 while it is open."""
    service: str = ""
    """The suspected one; empty where nothing was found."""
    kind: str = ""
    """What kind of fault was suspected."""
    services: tuple[str, ...] = ()
    """All that had to do with it."""
    repair: str = ""
    """What was done, in words; empty for nothing."""
    words: tuple[str, ...] = ()
    """What people said of it, and log lines that spoke against the suspect."""
    told: str = ""
    """What its log said is wrong, where that is more exact than ``kind``."""
    noted: str = ""
    """What people wrote last."""
    is_sure: bool = False
    """Whether its cause may be told as a fact."""
    times_observed: bool = False
    """Whether the agents recorded its times. Otherwise they are the engine's times of receipt."""

    @property
    def done(self) -> str:
        """What was done, or what people wrote where no deed is known."""
        return self.repair or (f"people wrote: “{self.noted}”" if self.noted else NOTHING_DONE)

    @property
    def is_vague(self) -> bool:
        """Whether it names no cause, only that requests fail."""
        return not self.service or self.kind == FaultKind.ERRORS

    @property
    def number(self) -> str:
        """What is unique in its key."""
        return self.key.rpartition("#")[2]


class Wanted(msgspec.Struct, frozen=True):
    """What somebody looks for; all of it has to fit."""

    words: tuple[str, ...] = ()
    """Each stands somewhere in it, in upper or lower case."""
    service: str = ""
    kind: str = ""
    since_ms: int = 0
    """It was open then, or opened later."""

    def fits(self, it: PastIncident) -> bool:
        """Whether ``it`` is one that is looked for."""
        if self.service and self.service not in it.services:
            return False
        if self.kind and self.kind != it.kind:
            return False
        if it.closed_ms and it.closed_ms < self.since_ms:
            return False
        if not self.words:
            return True
        said = "\n".join(
            (it.key, it.title, it.status, it.kind, it.repair, *it.services, *it.words)
        ).casefold()
        return all(word.casefold() in said for word in self.words)


class PastIncidents(Protocol):
    """The incidents of one ledger, for a screen; each call reads files and may take seconds."""

    def all(self, progress: Progress) -> Sequence[PastIncident]:
        """Every one up to now, the newest first.

        Raises:
            Malformed: the ledger cannot be used; names file and remedy.
        """
        ...

    def replay(self, key: str) -> Recording:
        """What screens showed of one, moment by moment.

        Raises:
            Malformed: the ledger cannot be used.
        """
        ...

    def story(self, key: str, width: int) -> str:
        """Its postmortem as plain text, in lines of ``width``.

        Raises:
            Malformed: the ledger cannot be used.
        """
        ...

    def close(self) -> None:
        """Let go of the files."""
        ...
