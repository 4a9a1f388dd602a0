"""A postmortem as values: what ``main.py incident export --format json`` writes.

Times are Unix milliseconds, spans are milliseconds; null stands where nobody can say. Texts are for people.
"""

import msgspec

from engine.account.model import Account
from engine.stream.state import TimelineEntry
from engine.telemetry.log_examples import LogExample
from engine.vocabulary import Certificate

FORMAT = 1
"""Rises when a field comes to mean something else; new fields come without it."""


class Part(msgspec.Struct, frozen=True):
    """A plain part."""


class Times(Part, frozen=True, kw_only=True):
    """How long each stage took."""

    notice_ms: int | None = None
    """From the first request that failed to the first agent's word."""
    decide_ms: int | None = None
    """From that word to the decision for a repair that was done in the end."""
    mend_ms: int | None = None
    """From that decision until users were served again."""
    total_ms: int | None = None
    """From the first sign until users were served again, or until the incident was closed."""


class Impact(Part, frozen=True, kw_only=True):
    """What users felt, as the SLO probe measured it; it shares no request with anybody."""

    subject: str = ""
    """What the fleet promises; empty if there is no data for the incident, or only for a part."""
    bad: tuple[tuple[int, int], ...] = ()
    """From when to when the promise was broken; the last ends with 0 while it still is."""
    bad_ms: int = 0
    """For how long in all, up to the newest entry of the ledger."""
    worst_permille: int | None = None
    """The share of good requests in the worst second."""
    shared_with: tuple[str, ...] = ()
    """Other incidents that were open: part of it may be theirs."""
    signs: tuple[str, ...] = ()
    """What the agents saw."""
    by_page: bool = False
    """Whether the agents measured it, which ask the promised page as users do."""
    evidence: str = ""
    """If nothing failed, the measurements that cover the incident: ``3 probes succeeded``."""
    failed_probes: int = 0
    """How many of the agents' probes failed, also if they were too few to mark a period as bad."""


class Reason(Part, frozen=True, kw_only=True):
    """One piece of evidence."""

    text: str
    weight: float
    """In natural-log odds: how far it moved the agent that judged; negative speaks against."""


class Suspect(Part, frozen=True, kw_only=True):
    """One suspected cause."""

    text: str
    service: str
    kind: str
    probability: float
    reasons: tuple[Reason, ...] = ()
    told: str = ""
    """What its log says is wrong, where that is more exact than ``kind``; ids as ``certificate-expired``."""


class Cause(Part, frozen=True, kw_only=True):
    """Why it happened, as far as the agents found out."""

    suspect: Suspect | None = None
    found_by: tuple[str, ...] = ()
    """Who put it first."""
    less_likely: tuple[Suspect, ...] = ()
    ruled_out: tuple[Suspect, ...] = ()
    is_sure: bool = True
    """Whether the suspect may be told as the cause."""


class Try(Part, frozen=True, kw_only=True):
    """One attempt at mending it."""

    number: int
    plan: str
    """In words; empty where there was none."""
    risk: str = ""
    accepted_by: tuple[str, ...] = ()
    rejected_by: tuple[str, ...] = ()
    approved_by: str = ""
    """The person whose yes it needed."""
    certificate: str = ""
    """Digest in hexadecimal; empty where none was complete."""
    outcome: str = ""
    """What came of it."""


class Proof(Part, frozen=True, kw_only=True):
    """A certificate, which ``main.py verify`` checks."""

    digest: str
    signed_by: tuple[str, ...]
    entry: int
    """The entry whose fold decided."""
    certificate: Certificate


class Moment(Part, frozen=True, kw_only=True):
    """One step of the story; voices that said the same are one."""

    at_ms: int
    who: tuple[str, ...]
    text: str
    entry: int
    """The first entry of the ledger that holds it; 0 for what the probe measured."""


class Alike(Part, frozen=True, kw_only=True):
    """An earlier incident with the same suspect."""

    key: str
    status: str
    repair: str
    helped: bool


class Task(Part, frozen=True, kw_only=True):
    """Something to do afterwards."""

    text: str
    command: str = ""
    """That does it, or helps."""
    owner: str = ""
    """Who might do it: whoever looked after the incident; empty where nobody did."""
    due_ms: int = 0
    """Until when that would be well; 0 for now."""


class Graph(Part, frozen=True, kw_only=True):
    """What was measured second by second: time and per mille."""

    name: str
    points: tuple[tuple[int, int], ...]


class Postmortem(Part, frozen=True, kw_only=True):
    """One incident, told to whoever was not there."""

    format: int = FORMAT
    incident: str
    cluster: str
    """Its id in hexadecimal: whose keys have signed."""
    title: str
    status: str
    summary: str
    """In two sentences."""
    began_ms: int
    """The first sign: a failed request, or an agent's word."""
    ended_ms: int
    """When it was closed; 0 while it is open."""
    entries: tuple[int, int]
    """The first and the last entry of the ledger that are about it."""
    times: Times
    impact: Impact
    cause: Cause
    tries: tuple[Try, ...]
    timeline: tuple[Moment, ...]
    alike: tuple[Alike, ...]
    tasks: tuple[Task, ...]
    certificates: tuple[Proof, ...]
    record: tuple[TimelineEntry, ...]
    """Everything that was said, voice by voice."""
    left_out: int = 0
    """Entries of the record that there was no room for."""
    served: tuple[Graph, ...] = ()
    """Good requests of the probe."""
    failing: tuple[Graph, ...] = ()
    """Failed requests, by the service that was asked."""
    runbook: str = ""
    """Of the user's own, the one that is about it: title and path."""
    doubts: tuple[str, ...] = ()
    """What could not be read, and what is missing for it."""
    account: Account | None = None
    """The same as messages tell it: who was called, what others did, what changed before."""
    meanwhile: tuple[str, ...] = ()
    """What was wrong elsewhere while it was open, with the incident's key, as far as its cause is known."""
    log_ends_ms: int = 0
    """When a copy of the log ends in which it is open; 0 where the log goes on, or has its end."""
    log_examples: tuple[LogExample, ...] = ()
    """The real lines behind the cause, with their stack traces. Empty in what a model receives."""
    times_observed: bool = False
    """Whether the agents recorded its times. Otherwise they are the engine's times of receipt."""
    clock_step_ms: int = 0
    """How far the clocks were stepped while it was open. Times are by the clock after the step."""
