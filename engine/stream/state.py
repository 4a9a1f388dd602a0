"""What a screen shows: rows keyed by name, plus two growing lists (pure values).

The engine projects the council's fold, its own collector and the trace into these rows; screens
know nothing else. Rates and shares are floats here: nothing folds over them.

Texts are for people, and may be worded anew at any time: what a program must know has a column of its
own. New columns go to the end of a row, with a default (``engine.stream.later``).
"""

from enum import StrEnum

import msgspec

PROMISE_SOURCE = "promise to users"
"""The source, of those in ``ScreenState.sources``, that asks what users ask; it is there where one is set."""


class Health(StrEnum):
    """How a service, link or agent is; a screen shows it by glyph, word and colour."""

    OK = "ok"
    WARN = "warn"
    BROKEN = "broken"
    UNKNOWN = "unknown"


class Row(msgspec.Struct, frozen=True):
    """A plain row."""


class ServiceRow(Row, frozen=True):
    """One service of the fleet."""

    name: str
    health: Health
    release: str
    pid: int
    rate: float
    """Requests a second that arrive."""
    errors: float
    """Share of them that fail, 0 to 1."""
    p95_ms: float
    """0 where the source gives no percentiles."""
    note: str = ""
    """For instance ``exited: signal 9``."""
    mean_ms: float = 0.0
    """How long a request took on average; 0 where nobody says."""
    seen_by: str | None = None
    """What tells of it now, ``status, calls``; empty for nothing, null where the engine does not say."""
    mended_by: str | None = None
    """What can restart it, ``supervisord``; empty for nothing: it is watched only."""
    worked_on: str = ""
    """What somebody does to it now, ``restarted by somebody, is starting``; empty for nothing."""
    place: str = ""
    """The machine where it stands; empty for the engine's own."""


class LinkRow(Row, frozen=True):
    """One call: what the proxy on it counts."""

    caller: str
    callee: str
    rate: float
    errors: float
    p95_ms: float
    """0 where the source gives no percentiles."""
    mean_ms: float = 0.0
    """How long a request took on average; 0 where nobody says."""
    health: Health | None = None
    """How the engine found it that makes this call itself, as a user; null where calls are counted."""
    note: str = ""
    """The same in a word or two: ``found well``, ``slow``, ``failing``, ``hanging``."""
    since_ms: int = 0
    """Unix milliseconds since when that is so; 0 where calls are counted."""


class AgentRow(Row, frozen=True):
    """One agent and its replica."""

    id: str
    role: str
    health: Health
    primary: bool
    view: int
    executed: int
    """Sequence number up to which it has executed."""
    phase: str
    """Where its replica is: idle, pre-prepared, prepared, committed, view-change."""
    vote: str
    """Its Assessment of the live proposal: accept, reject, abstain, or empty."""
    restarts: int
    age_s: float
    """Since it was last heard."""
    key: str = ""
    """Its public Ed25519 key in hexadecimal, by the constitution that holds now."""
    convicted: bool | None = None
    """Whether the log proves that it lied; null from an engine that does not say."""
    place: str = ""
    """The machine where it stands; empty for the engine's own."""


class TimelineEntry(Row, frozen=True):
    """One thing that happened in an incident, in words made from typed values."""

    at_ms: int
    """Unix milliseconds when the engine received the batch."""
    sequence_number: int
    kind: str
    """The operation's tag, or decided, closed."""
    who: str
    text: str
    outcome: str = ""
    """What came of it, in one word; else empty.

    Of an action or its undo ``done``, ``not-done`` or ``unknown``; of an assessment its verdict; of an
    incident that is closed its last status.
    """
    about: tuple[str, ...] = ()
    """The services and agents that it is about, the most important first."""


class IncidentRow(Row, frozen=True):
    """The incident that the screen is about."""

    key: str
    title: str
    status: str
    """claimed, open, diagnosed, proposed, decided, certified, acted, recovered, handed over, ..."""
    version: int
    attempt: int
    opened_ms: int
    closed_ms: int
    """0 while it is open."""
    hypotheses: tuple[str, ...]
    """Best first, with probability: ``payments crash 0.97``."""
    plan: str
    """The live proposal in words; empty when there is none."""
    plan_digest: str
    """Hexadecimal; what an approval names."""
    risk: str
    blast_radius: tuple[str, ...]
    not_after_ms: int
    needs_approval: bool
    accepts: int
    rejects: int
    threshold: int
    certificate: str
    """Hexadecimal digest once a quorum has signed; empty before."""
    suspect: str | None = None
    """The service that most probably is the cause; empty for none, null where the engine does not say."""
    target: str | None = None
    """The service that the plan changes first; empty for none, null where the engine does not say."""
    runbook: str | None = None
    """The user's own that is about it, with its path; empty for none, null where nobody looks."""
    held: str | None = None
    """What keeps the swarm from going on with it; empty for nothing, null where the engine does not say."""
    hurts_users: bool | None = None
    """Whether users fail now where its trouble shows; null where the engine does not say."""
    log_line: str | None = None
    """The redacted log line that supports the diagnosis; null if the engine has none."""
    log_trace: tuple[str, ...] | None = None
    """The stack trace of that line."""
    log_ms: int | None = None
    """When the engine read that line."""


class LedgerRow(Row, frozen=True):
    """One ordered batch."""

    sequence_number: int
    view: int
    at_ms: int
    operations: tuple[str, ...]
    """``author: tag`` of each."""
    chain: str
    """First 12 hexadecimal digits of the chain digest."""


class SwarmRow(Row, frozen=True):
    """The swarm as a whole."""

    cluster: str
    epoch: int
    n: int
    f: int
    quorum: int
    view: int
    primary: str
    executed: int
    budget: int
    """Faults that may still happen before consensus stops."""
    frozen: bool
    policy: str
    """``low auto, medium ask, high ask``."""
    bus_dropped: int
    trace_dropped: int
    ready: bool


class SloRow(Row, frozen=True):
    """What the independent probe says."""

    subject: str
    green: bool
    held_ms: int
    success: float
    """Share of the probe's requests that were good in the last ten seconds."""
    history: tuple[int, ...]
    """Per mille good in each of the last 120 seconds, oldest first."""


class DrillRow(Row, frozen=True):
    """A drill that runs, as far as the responders may know: that one runs."""

    running: bool
    text: str = ""
    offers: tuple[str, ...] = ()
    """What may be ordered, a name and what it does: ``quiet nothing is broken``; empty for nothing."""
    last: str = ""
    """What came of the drill that was ordered last, once it is over."""
    passed: bool | None = None
    """Whether that is good news; null where the engine does not say."""


class DeployRow(Row, frozen=True):
    """One environment that can be deployed to, and the newest run there.

    Lines of the lists begin with a ``Health`` word, so that a screen can show them by glyph and colour.
    """

    environment: str
    target: str
    """Where it lies: emulator or AWS, account, region; or why it cannot be deployed to."""
    health: Health
    """The worst of the checks; what proves nothing does not make it worse."""
    phase: str
    """Of the newest run: pre-flight, synthesis, plan, approval, apply, ...; empty without a run."""
    busy: bool
    """Whether a process works on it now."""
    run: int
    build: str
    """What the newest run deployed, or went back to."""
    began_ms: int
    good: int
    """The run that is good now; 0: none."""
    plan: str
    """Hexadecimal digest of the plan that waits for approval; empty when none does."""
    needs_name: bool
    """Whether whoever approves has to type the environment's name."""
    reason: str
    """Why the run is not what it was meant to be, and what can be done about it."""
    said: str
    """The last words of who was ordered to work on it from here; empty once a run tells more."""
    checked_ms: int
    """When the checks were asked; 0: never."""
    drift: str
    hazards: tuple[str, ...] = ()
    """The plan's hazards, the worst first."""
    stacks: tuple[str, ...] = ()
    """``ok Ic-local-Api 3/19 UPDATE_IN_PROGRESS, about 4 s left``."""
    checks: tuple[str, ...] = ()
    """``ok http: 200, build 4f3efd4``."""
    history: tuple[str, ...] = ()
    """Runs, the newest first."""
    back: int = 0
    """The run that a rollback by hand goes back to; 0: none was ever good."""
    drifted: bool | None = None
    """Whether anything is not as it was deployed; null where nobody looked, or does not say."""


class SourceRow(Row, frozen=True):
    """One source of telemetry, as the engine hears it."""

    name: str
    health: Health
    """Unknown for one that never spoke and need not."""
    spoke_ms: int
    """Unix milliseconds, to a few seconds; 0 for never."""
    taken: int
    """Records, answers or lines so far."""
    left_out: int
    """Of what came, what could not be used."""
    why: str
    """Why it is silent, or why something was left out last; empty when all is well."""
    unread: str = ""
    """Which of its lines were understood least, with one masked example."""
    setting: str = ""
    """The setting that would read them."""


class QuestionRow(Row, frozen=True):
    """Telemetry under a name that no service has: whose is it?"""

    name: str
    """As its sender gives it: somebody else's text."""
    text: str
    """The question: ``3,464 spans of bookings-api: is that api?``."""
    service: str
    """The one that it most probably is; empty where nobody can tell."""
    order: str
    """The command that says so, ready to paste; ``SERVICE`` stands in it where nobody can tell."""
    why: str
    """What speaks for that service beside its name; empty for nothing."""


class NodeRole(StrEnum):
    """What a host does for the swarm."""

    ENGINE = "engine"
    NODE = "node"
    MONITOR = "monitor"
    """An external monitor, which has no services and no actuator."""


class NodeRow(Row, frozen=True):
    """One host: the engine's own, a node or an external monitor."""

    name: str
    role: NodeRole
    reachable: bool
    last_contact_ms: int
    """Unix milliseconds, rounded down to five seconds; 0 if the engine knows of no contact."""
    version: str
    """The package version and a digest of the source; empty if the host has not reported it."""
    frozen: bool | None
    """The last state that its actuator reported; null if it has reported none."""
    bus_server: bool
    services: tuple[str, ...]
    duplicates: tuple[str, ...]
    """Services that were moved to another node and still run here."""


class ScreenState(msgspec.Struct, frozen=True):
    """Everything a screen shows. ``engine.stream.fold`` changes it by deltas."""

    at_ms: int = 0
    swarm: SwarmRow | None = None
    slo: SloRow | None = None
    drill: DrillRow | None = None
    incident: IncidentRow | None = None
    services: dict[str, ServiceRow] = {}
    links: dict[str, LinkRow] = {}
    """Keyed ``caller>callee``."""
    agents: dict[str, AgentRow] = {}
    deploys: dict[str, DeployRow] = {}
    """Keyed by environment; empty where the engine cannot deploy."""
    timeline: tuple[TimelineEntry, ...] = ()
    """Of the incident shown; the newest 200."""
    ledger: tuple[LedgerRow, ...] = ()
    """The newest 50."""
    notices: tuple[str, ...] = ()
    """What a person must know now: frozen, quorum lost, stale telemetry. At most 8."""
    sources: dict[str, SourceRow] = {}
    """Where a fleet of one's own is heard from, by name; empty for the demonstration shop."""
    questions: dict[str, QuestionRow] = {}
    """What waits for a person's answer, by the name that it is about; the first one first."""
    beside: dict[str, IncidentRow] = {}
    """Other incidents that are open, by key: each may have a plan of its own to approve. At most 8."""
    nodes: dict[str, NodeRow] = {}
    """The hosts of the swarm by name; ``engine`` is the engine's own."""
