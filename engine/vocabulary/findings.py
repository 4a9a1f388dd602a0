"""What agents, the actuator and the probe have ordered: what they saw, judged and did."""

from engine.vocabulary.kinds import Alteration, Doer, OutcomeKind, Step, Verdict
from engine.vocabulary.names import (
    AgentId,
    AuthorId,
    CommandId,
    Digest,
    Grown,
    IncidentKey,
    ServiceName,
    Value,
)
from engine.vocabulary.repairs import Plan
from engine.vocabulary.seen import (
    Anomaly,
    Evidence,
    Fact,
    Generation,
    Hypothesis,
    Signal,
    Source,
)


class Opened(Value, frozen=True, tag="opened"):
    """Detection claims that something is wrong."""

    incident: IncidentKey
    anomalies: tuple[Anomaly, ...]


class Corroborated(Value, frozen=True, tag="corroborated"):
    """An agent sees it too, in its own window."""

    incident: IncidentKey
    anomalies: tuple[Anomaly, ...]


class Diagnosed(Value, frozen=True, tag="diagnosed"):
    """A ranking of hypotheses; empty says "inconclusive"."""

    incident: IncidentKey
    attempt: int
    hypotheses: tuple[Hypothesis, ...]
    ruled_out: tuple[Hypothesis, ...] = ()


class Warned(Value, frozen=True, tag="warned"):
    """A forecast that a limit will be crossed."""

    incident: IncidentKey
    """Of the form ``fleet/subject#number``, like an incident's; a warning may become one."""
    signal: Signal
    crosses_at_ms: int
    earliest_ms: int
    latest_ms: int


class Proposed(Value, frozen=True, tag="proposed"):
    """A plan put to the council."""

    incident: IncidentKey
    attempt: int
    plan: Plan


class Assessed(Value, frozen=True, tag="assessed"):
    """One agent's accept, reject or abstention on a proposal, for reasons of its own."""

    incident: IncidentKey
    proposal: Digest
    """``digest_of`` the ``Proposed`` operation with its author: see ``engine.council``."""
    verdict: Verdict
    score_permille: int
    evidence: tuple[Evidence, ...] = ()


class Certified(Value, frozen=True, tag="certified"):
    """An agent's signature over the ``CertificateBody`` that its own fold arrived at."""

    incident: IncidentKey
    proposal: Digest
    body: Digest
    """SHA-256 of the encoded ``CertificateBody``."""
    signature: bytes
    """Ed25519 (RFC 8032) over the encoded body, in the domain of certificates."""


class Probed(Value, frozen=True, tag="probed"):
    """The SLO probe's word: green or red, and for how long."""

    subject: str
    counter: int
    green: bool
    held_ms: int


class Acted(Value, frozen=True, tag="acted"):
    """The actuator reports what came of one step of a certified plan."""

    certificate: Digest
    """SHA-256 of the encoded ``CertificateBody``."""
    step: int
    outcome: OutcomeKind
    generation: Generation | None = None
    """The run that the step left behind, where it is known."""


class Undone(Value, frozen=True, tag="undone"):
    """The actuator reports what came of one step of a certified plan's undo."""

    certificate: Digest
    step: int
    outcome: OutcomeKind


class Worse(Value, frozen=True, tag="worse"):
    """An agent's window, begun after the action, looks worse than before it."""

    incident: IncidentKey
    attempt: int


class Recovered(Value, frozen=True, tag="recovered"):
    """An agent's window, begun after the action, is back to habit."""

    incident: IncidentKey
    attempt: int


class Elapsed(Value, frozen=True, tag="elapsed"):
    """An agent's own monotonic clock says that a step has had its time."""

    incident: IncidentKey
    attempt: int
    step: Step


class Convicted(Value, frozen=True, tag="convicted"):
    """Proof against an agent: two conflicting messages that it signed."""

    culprit: AgentId
    kind: str
    first: bytes
    second: bytes


# --- from format 2 on ------------------------------------------------------------------------------


class Sighted(Grown, frozen=True, tag="sighted"):
    """An agent has seen a service at its orchestrator that the fleet in force does not have."""

    service: ServiceName
    """As the fleet would call it."""
    kind: str = "http"
    release: str = ""
    shown: str = ""
    """Its name as people write it, where that is another."""


class Lapsed(Grown, frozen=True, tag="lapsed"):
    """An agent's own clock says that planned work, or an acknowledgement, has had its time."""

    operator: AuthorId
    command: CommandId
    """Of the ``Paused`` or ``Acknowledged`` that is over."""


class Summed(Grown, frozen=True, tag="summed"):
    """An agent's digest of the council's whole state after an entry: a quorum of them proves it."""

    number: int
    state: Digest


class Explained(Grown, frozen=True, tag="explained"):
    """The actuator says in words of its own why a step was not done; it comes before the report."""

    certificate: Digest
    step: int
    why: str
    undo: bool = False


# --- from format 3 on ------------------------------------------------------------------------------


class Cited(Grown, frozen=True, tag="cited"):
    """An agent names what shows it the trouble; the incident is not over before that says so."""

    SINCE = 3
    incident: IncidentKey
    sources: tuple[Source, ...]


class Cleared(Grown, frozen=True, tag="cleared"):
    """An agent has heard good of these, after the last bad: they show it no trouble any more."""

    SINCE = 3
    incident: IncidentKey
    sources: tuple[Source, ...]


class Eased(Grown, frozen=True, tag="eased"):
    """An agent saw the trouble going before anything was done: what was done then did not end it."""

    SINCE = 3
    incident: IncidentKey
    attempt: int


class Outdated(Grown, frozen=True, tag="outdated"):
    """An agent sees that what a plan would act on is gone, or that a freeze has outlasted the plan."""

    SINCE = 3
    incident: IncidentKey
    proposal: Digest


class Altered(Grown, frozen=True, tag="altered"):
    """An agent has read from a service's orchestrator what became of its runs, and by whom."""

    SINCE = 3
    service: ServiceName
    what: Alteration
    by: Doer
    at_ms: int
    """Unix milliseconds, as the orchestrator recorded it: the same for all who read it."""
    old: str = ""
    """What it was before, where there is a value: a release, a number of runs, a configuration."""
    new: str = ""


class ActedAlone(Grown, frozen=True, tag="acted-alone"):
    """Hands tell what they did by a standing permission, while nobody else could be reached."""

    SINCE = 3
    service: ServiceName
    repair: str
    """As the catalogue calls it."""
    at_ms: int
    outcome: OutcomeKind


class Expired(Grown, frozen=True, tag="expired"):
    """An agent's own clock says that an invitation has had its time."""

    SINCE = 3
    name: AuthorId


class Told(Grown, frozen=True, tag="told"):
    """What is only told, and decides nothing: what users felt, who was called, who answered.

    The kinds are open: who does not know one shows its facts as they are.
    """

    SINCE = 3
    kind: str
    at_ms: int
    incident: IncidentKey = IncidentKey("")
    """Empty where it is about none."""
    facts: tuple[Fact, ...] = ()
