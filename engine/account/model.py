"""What is known of one incident, as values. Times are Unix milliseconds, 0 where nobody knows."""

import msgspec

from engine.vocabulary import Doer, FaultKind


class Part(msgspec.Struct, frozen=True):
    """A plain part."""


class Felt(Part, frozen=True):
    """What users felt."""

    subject: str = ""
    """What is promised to them and was broken; empty where nothing was, or nobody knows."""
    permille: int = 0
    """Share of requests that fail now, or that failed while it was broken."""
    failed: int = 0
    """Requests of users that failed, about."""
    asked: int = 0
    """Of so many; 0 where nobody counted as ``permille`` was measured."""
    lasted_ms: int = 0
    is_kept: bool = False
    """Whether the promise was kept all the time, as whoever measured it knows."""
    well_since_ms: int = 0
    """Since when users are served again; 0 while they are not."""
    since_ms: int = 0
    """When they got the first bad answer, where somebody asks as one of them."""
    evidence: str = ""
    """With ``is_kept``, the measurements that show it: ``3 probes succeeded``."""


class Cause(Part, frozen=True):
    """What is suspected, and why."""

    service: str
    kind: FaultKind
    permille: int = 0
    is_sure: bool = False
    """Whether it may be told as a fact."""
    told: str = ""
    """What a log line says is wrong: an id in ``engine.telemetry.known_causes``."""
    line: str = ""
    """That line, or another that speaks for it, with placeholders for what varies."""
    complaint: str = ""
    """What its orchestrator names as being at fault."""
    check: str = ""
    """Which of its checks fails, and why: ``health check: HTTP status 503``."""


class Alert(Part, frozen=True):
    """Another system's alert that told of it."""

    name: str
    """As whoever wrote its rule calls it."""
    service: str


class Commits(Part, frozen=True):
    """By which commits two releases differ."""

    service: str
    old: str
    new: str
    count: int = 0
    newest: tuple[str, ...] = ()
    """Each with its first line, which is text of others."""
    is_back: bool = False
    """Whether the old release had them, and the new one has not."""
    why_not: str = ""
    """Why nobody knows."""


class Beside(Part, frozen=True):
    """What the engine heard of an incident and the log does not have."""

    alerts: tuple[Alert, ...] = ()
    lines: tuple[tuple[str, str], ...] = ()
    """Log lines without what varies in them, and what each said is wrong: an id in ``known_causes``."""
    commits: tuple[Commits, ...] = ()
    felt: Felt | None = None
    """What users felt of it in all; None while it is open, or where no engine has counted."""


class Deed(Part, frozen=True):
    """Something that was done about it."""

    by: Doer
    service: str
    text: str
    """In words that come after its doer: ``restarted payments``."""
    at_ms: int = 0
    helped: bool | None = None
    """None where nobody can tell, or not yet."""
    why: str = ""
    """How one knows."""
    attempt: int = 0
    """In which the swarm did it."""


class Change(Part, frozen=True):
    """What was altered shortly before it began."""

    service: str
    text: str
    at_ms: int
    is_release: bool = False
    old: str = ""
    """What it was before, where there is a value."""
    new: str = ""
    commits: Commits | None = None
    """Where the settings name a repository."""


class Said(Part, frozen=True):
    """What a person wrote about it."""

    text: str
    at_ms: int = 0


CALLED = "called"
"""As which kind of ``Told`` the log has that somebody was called."""


class Called(Part, frozen=True):
    """Who was called, or answered."""

    at_ms: int
    way: str
    person: str = ""
    answered: bool = False


class Account(Part, frozen=True):
    """One incident."""

    incident: str
    status: str
    subject: str
    """Where it was seen first."""
    is_over: bool = False
    since_ms: int = 0
    ended_ms: int = 0
    felt: Felt = Felt()
    signs: tuple[str, ...] = ()
    """What the agents saw, the surest first."""
    alerts: tuple[Alert, ...] = ()
    suspects: tuple[Cause, ...] = ()
    """The likeliest first."""
    changes: tuple[Change, ...] = ()
    called: tuple[Called, ...] = ()
    deeds: tuple[Deed, ...] = ()
    said: tuple[Said, ...] = ()
    approved_by: str = ""
    looked_after_by: tuple[str, ...] = ()
    """People who had it in hand, whatever they did."""
    ended_as: str = ""
    """How people ended it, where they did."""
    was_handed_over: bool = False
    """Whether the swarm once gave it to people."""
    has_calls: bool = True
    """Whether the log would tell who was called: operators have let the teller write there."""
    is_frozen: bool = False
    """Whether a freeze keeps the swarm from repairing it now."""
    frozen_ms: int = 0
    """For how long one did."""
    thawed_by: str = ""
    """Who ended that."""

    @property
    def cause(self) -> Cause | None:
        """Why it happened; None while nobody is sure."""
        best = self.suspects[0] if self.suspects else None
        return best if best is not None and best.is_sure else None
