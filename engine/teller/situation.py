"""What the engine tells the teller, again and again: all that is wrong now, as typed values and our words.

The teller knows no log and no telemetry. What stands here was seen by f+1 agents, or by the engine itself.
"""

from enum import StrEnum
from typing import Literal

import msgspec

from engine.vocabulary import FaultKind, ServiceName


class Stage(StrEnum):
    """How much people are needed, the least first."""

    OVER = "over"
    MENDING = "mending"
    """The swarm works on it."""
    ASKS = "asks"
    """The swarm waits for somebody's word."""
    PEOPLE = "people"
    """Nobody mends it but people."""

    @property
    def is_urgent(self) -> bool:
        """Whether somebody is to be woken for it."""
        return self in (Stage.ASKS, Stage.PEOPLE)

    @property
    def rank(self) -> int:
        """The higher, the more people are needed."""
        return list(Stage).index(self)


class Alarm(msgspec.Struct, frozen=True):
    """What people are told, as JSON: typed values, and of telemetry at most one redacted log line."""

    id: str
    """Names this alarm for ever: whoever hears it twice can know."""
    kind: Literal["handed-over", "asks", "dead-man", "violated", "disk", "ledger"]
    why: str
    incident: str = ""
    attempts: int = 0
    service: ServiceName = ServiceName("")
    """What the last diagnosis suspected most; empty when it suspected nothing."""
    fault: FaultKind | None = None
    probability_permille: int = 0
    remedy: str = ""
    """What people have to do, where the service's log says what is wrong."""
    line: str = ""
    """That line's template, which the engine replaces with a redacted example for the notifier."""

    @property
    def in_words(self) -> str:
        """The alarm as one line for a screen."""
        remedy = f"; {self.remedy}" if self.remedy else ""
        line = f" (“{self.line}”)" if self.line else ""
        return f"{self.service or self.incident}: {self.why}{remedy}{line}"


LOG_LINE, OLD_LOG_LINE, TRACE = "Its log says", "Its log said earlier", "Stack trace"
"""Labels of the facts that quote a log."""


class Fact(msgspec.Struct, frozen=True, array_like=True):
    """One line of a message."""

    label: str
    words: str

    @property
    def is_log_text(self) -> bool:
        """Whether ``words`` is quoted from a log: it may have several lines and any characters."""
        return self.label in (LOG_LINE, OLD_LOG_LINE, TRACE)


class Failure(msgspec.Struct, frozen=True, omit_defaults=True):
    """A failure that the engine sees while an incident is open, whatever the diagnosis is."""

    text: str
    """Identifies the failure and names it: ``nginx probe: TLS certificate expired``."""
    service: str = ""
    is_confirmed: bool = False
    """False while the failure may be chance or the effect of a repair."""
    is_initial: bool = False
    """Whether the failure was there when the incident opened."""
    is_explained: bool = False
    """Whether the failure is left to another incident."""


class Trouble(msgspec.Struct, frozen=True, omit_defaults=True):
    """One thing that is wrong: an incident, or something about the swarm itself."""

    key: str
    """The incident's key, or the alarm's id."""
    subject: str
    """What it is about: trouble with one subject, again and again, is one message."""
    title: str
    stage: Stage
    facts: tuple[Fact, ...] = ()
    since_ms: int = 0
    """Unix milliseconds; 0 where the engine does not know any more."""
    acknowledged: str = ""
    """Who looks after it, by the log."""
    is_planned: bool = False
    """People work on it anyway: nobody is woken."""
    is_own: bool = False
    """About the swarm itself: it always has a message of its own."""
    do: str = ""
    """What its reader has to do first; empty where the swarm is on it, or nobody knows."""
    fault: str = ""
    """Names the fault whenever it comes, as its title does not: that says how many users suffer, for instance."""
    acknowledged_until_ms: int = 0
    """How long the log takes somebody's word for it: it tells one word from the next."""
    well_since_ms: int = 0
    """Since when users are served again; 0 while they are not, or where nobody measures it."""
    waits_until_ms: int = 0
    """How long a plan waits for somebody's word; 0 where none does."""
    approved: int = 0
    """How many of its plans somebody has said yes to."""
    is_undiagnosed: bool = False
    """Whether ``fault`` is only a stand-in because no cause is suspected yet."""
    template: str = ""
    """Template of the log line that supports the diagnosis. Empty if there is none."""
    failures: tuple[Failure, ...] = ()


class Ended(msgspec.Struct, frozen=True, array_like=True):
    """How an incident ended, in our words."""

    key: str
    how: str
    title: str = ""
    """What was wrong, as one tells it afterwards."""
    do: str = ""
    """What is left to do."""
    ended_ms: int = 0
    """Unix milliseconds; 0 where the engine does not know any more."""


class Users(msgspec.Struct, frozen=True, array_like=True):
    """How those who use what is promised fare at the moment."""

    subject: str
    failing: int
    """Per mille of their requests that fail."""


class Away(msgspec.Struct, frozen=True):
    """A machine that has fallen silent, and what is not watched meanwhile."""

    place: str
    since_ms: int
    services: tuple[str, ...]


class Situation(msgspec.Struct, frozen=True, omit_defaults=True):
    """Everything at one moment."""

    at_ms: int
    fleet: str
    cluster: str
    """The cluster's id, hexadecimal."""
    epoch: int
    ready: bool = True
    """Whether a quorum of agents is well."""
    blind: bool = False
    """Whether telemetry is stale."""
    disk: str = ""
    """What is wrong with the run's disk, …"""
    make_room: str = ""
    """… and what to do."""
    troubles: tuple[Trouble, ...] = ()
    ended: tuple[Ended, ...] = ()
    """The incidents that ended last."""
    alarms: tuple[Alarm, ...] = ()
    """The same in the form of ``[handover]``."""
    speaker: str = ""
    """The key by which the teller may speak for people, hexadecimal; empty until operators appoint it."""
    ordered: tuple[int, ...] = ()
    """The numbers of what it said lately and what stands in the log."""
    format: int = 0
    """By which the log is counted: what a format does not know is not said."""
    users: Users | None = None
    """None where nobody measures it."""
    away: tuple[Away, ...] = ()
    ledger: str = ""
    """Why the engine cannot write or follow the ledger. Empty if it can."""
    ledger_remedy: str = ""
    entries_missing: bool = False
    """Whether the engine's ledger may lack entries. Disk and ledger alarms do not end while it does."""


class Word(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the teller answers."""

    notices: tuple[str, ...] = ()
    """What every screen must say: who was not reached, and who is told instead."""
    submissions: tuple[bytes, ...] = ()
    """What people said, signed by the teller, to be brought into the log."""
