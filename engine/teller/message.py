"""One message as it should stand now, whatever way it takes (pure)."""

import unicodedata
from datetime import datetime, tzinfo

import msgspec

from engine.account.words import span as exactly
from engine.codec import digest_of, encode
from engine.telemetry.shortening import in_the_middle
from engine.teller.situation import TRACE, Alarm, Fact, Stage

MOST_WORDS = 300
"""Characters of one piece of text that is not our own."""
MAX_TRACE_LINE = 160


class Message(msgspec.Struct, frozen=True, omit_defaults=True):
    """What somebody shall read now of one incident, or of several that came together."""

    name: str
    """The same for as long as it lives, and never used again."""
    fleet: str
    stage: Stage
    title: str
    facts: tuple[Fact, ...] = ()
    keys: tuple[str, ...] = ()
    """The incidents and alarms in it that are open."""
    since_ms: int = 0
    ended_ms: int = 0
    """Unix milliseconds; 0 while it is open."""
    settled: bool = False
    """Whether it has been over for so long that it may be said aloud."""
    acknowledged: str = ""
    """Who looks after it."""
    is_test: bool = False
    asked: int = 0
    """How often something in it has begun to wait for somebody's word."""
    do: str = ""
    """What its reader has to do first, or what is left to do when it is over."""
    url: str = ""
    """Of its page; empty where none can be opened from elsewhere."""
    well_since_ms: int = 0
    """Since when users are served again, though it is open; 0 while they are not."""
    waits_until_ms: int = 0
    """How long its plan waits for somebody's word; 0 where none does."""
    alarm: Alarm | None = None
    """All that it says to a way that is told once, …"""
    cluster: str = ""
    """… and whose alarm that is."""
    revision: int = 0
    """Rises with each new incident or new cause in the message, but not with a repeat."""
    is_storm: bool = False
    """Whether the message covers so many incidents that its updates are rate-limited."""
    ongoing: str = ""
    """What else is failing when the end is announced. A change of it alone is never sent."""

    @property
    def is_over(self) -> bool:
        """Whether nothing in it is open."""
        return self.stage is Stage.OVER

    @property
    def is_open_page(self) -> bool:
        """Whether somebody is to be woken for it now."""
        return self.stage.is_urgent and not self.acknowledged

    @property
    def digest(self) -> str:
        """Another one for everything that reads otherwise."""
        lasting = msgspec.structs.replace(self, settled=False, ongoing="")
        return digest_of("message", encode(lasting)).hex()[:16]

    def subject(self) -> str:
        """What it is about, however it stands: ``[shop] Payments crashed``."""
        mark = "TEST, ignore this: " if self.is_test else ""
        return plain(f"{mark}[{self.fleet}] {self.title}")

    def headline(self) -> str:
        """One line that says all: ``[shop] Payments crashed. Restart it.``."""
        return plain(f"{self.subject().rstrip('.')}. {self.status.rstrip('.')}.")

    @property
    def status(self) -> str:
        """What to do now, or how it stands."""
        if self.acknowledged and not self.is_over:
            return f"{self.acknowledged} looks after it"
        if self.is_over and self.do:
            advice = f"If nobody has fixed the cause: {self.do[:1].lower()}{self.do[1:]}"
            if self.ongoing:
                return f"This incident is over. {advice.rstrip('.')}. Note that {self.ongoing}"
            return f"It is over. {advice}"
        if self.is_over and self.ongoing:
            return f"This incident is over, but {self.ongoing}"
        return (self.do if self.stage.is_urgent else "") or _STATUS[self.stage]


_STATUS = {
    Stage.OVER: "It is over",
    Stage.MENDING: "The swarm is on it",
    Stage.ASKS: "It waits for your word",
    Stage.PEOPLE: "It needs you",
}


def message_of(alarm: Alarm, fleet: str, cluster: str) -> Message:
    """``alarm`` for a way that is told once."""
    name = f"{cluster[:12]} {alarm.id}"
    return Message(name, fleet, Stage.PEOPLE, alarm.why, alarm=alarm, cluster=cluster)


def plain(text: str, most: int = MOST_WORDS) -> str:
    """``text`` as one line without anything that does not show, at most so long."""
    seen = "".join(" " if unicodedata.category(it)[0] in "CZ" else it for it in text)
    return in_the_middle(" ".join(seen.split()), most)


def text_lines(fact: Fact, most: int = MOST_WORDS) -> list[str]:
    """Return the printable lines of ``fact``, each of at most ``most`` characters.

    Only a stack trace has more than one.
    """
    if fact.label != TRACE:
        return [plain(fact.words, most)]
    return [plain(it, min(most, MAX_TRACE_LINE)) for it in fact.words.splitlines()]


def as_text(fact: Fact) -> str:
    """Return ``fact`` for a plain-text message. A stack trace is indented below its label."""
    if fact.label != TRACE:
        return f"{fact.label}: {fact.words}"
    return "\n    ".join([f"{fact.label}:", *text_lines(fact)])


def clock(at_ms: int, zone: tzinfo | None) -> str:
    """The time of day with its zone: ``02:14 CET``."""
    return f"{datetime.fromtimestamp(at_ms / 1_000, zone).astimezone(zone):%H:%M %Z}"


def lines_of(message: Message, zone: tzinfo | None) -> list[Fact]:
    """Everything below the headline, times included."""
    began = [Fact("Since", clock(message.since_ms, zone))] if message.since_ms else []
    lasted = exactly(message.ended_ms - message.since_ms)
    ended = f"{clock(message.ended_ms, zone)}, after {lasted}" if message.ended_ms else ""
    # First: a long message is cut off at its end.
    page = [Fact("Its page", message.url)] if message.url else []
    asked = clock(message.waits_until_ms, zone) if message.waits_until_ms else ""
    return [
        *page,
        *well_again(message, zone),
        *(it for it in message.facts if it.label != TRACE),
        *([Fact("The plan waits until", asked)] if asked else []),
        *began,
        *([Fact("Over", ended)] if ended else []),
        *(it for it in message.facts if it.label == TRACE),
    ]


def well_again(message: Message, zone: tzinfo | None) -> list[Fact]:
    """Since when users are served again, and what is still awaited; nothing while they are not."""
    if not message.well_since_ms or message.is_over:
        return []
    since = f"served again since {clock(message.well_since_ms, zone)}"
    return [Fact("Users", f"{since}; it is over once all agents see everything as usual")]


def span(seconds: int) -> str:
    """``40 s``, ``12 min`` or ``3 h 5 min``."""
    if seconds < 120:
        return f"{max(0, seconds)} s"
    minutes = seconds // 60
    return f"{minutes} min" if minutes < 120 else f"{minutes // 60} h {minutes % 60} min"
